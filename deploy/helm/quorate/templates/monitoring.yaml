{{- if .Values.monitoring.enabled }}
{{- $name := include "quorate.name" . }}
{{- $labels := merge (include "quorate.labels" . | fromYaml) (.Values.monitoring.labels | default dict) }}
{{- $job := print .Release.Namespace "/" $name -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels: { app: {{ $name }} }
  podMetricsEndpoints:
    - port: metrics
      relabelings:
        - { action: replace, targetLabel: job, replacement: {{ $job }} }
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  groups:
    - name: quorate
      rules:
        {{- range (first (.Files.Get "alerts.yaml" | fromYaml).groups).rules }}
        {{- /* That alert expects a backup each day. The members report one that is overdue with any schedule. */}}
        {{- if or (ne .alert "QuorateNoBackup") (and $.Values.backup.schedule (eq (include "quorate.backupMaxAge" $) "26h")) }}
        {{- /* Other releases, and the etcd of Kubernetes itself, have metrics of the same names. */}}
        {{- $expr := regexReplaceAll `\b((?:etcd|quorate)_\w+)(?:\{([^}]*)\})?` .expr `${1}{job="quorate",${2}}` | replace ",}" "}" | replace `=~"quorate(-etcd)?"` `="quorate"` | replace `"quorate"` (quote $job) }}
        {{- /* The application's pods report these, under a job of their own. */}}
        {{- $expr = regexReplaceAll `(quorate_tables_(?:\w+_total|store_up))\{[^}]*\}` $expr (printf `${1}{namespace=%q}` $.Release.Namespace) }}
        {{- list (merge (dict "expr" $expr "labels" (dict "job" $job "namespace" $.Release.Namespace)) .) | toYaml | nindent 8 }}
        {{- end }}
        {{- end }}
{{- end }}
