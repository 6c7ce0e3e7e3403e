{{- define "quorate.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{/* Without `app`, which selects members and their volumes: deleting those by label must spare the backups. */}}
{{- define "quorate.labels" -}}
{ app.kubernetes.io/name: quorate, app.kubernetes.io/instance: {{ .Release.Name | quote }} }
{{- end }}

{{/* Empty without TLS. */}}
{{- define "quorate.tlsSecret" -}}
{{ if .Values.tls.secret }}{{ .Values.tls.secret }}{{ else if .Values.tls.issuerRef }}{{ include "quorate.name" . }}-tls{{ end }}
{{- end }}

{{- define "quorate.scheme" -}}
http{{ if include "quorate.tlsSecret" . }}s{{ end }}
{{- end }}

{{/* What follows a pod's name. A wildcard in a certificate needs the long form; the short one fits any namespace. */}}
{{- define "quorate.domain" -}}
{{ include "quorate.name" . }}-peers{{ if include "quorate.tlsSecret" . }}.{{ .Release.Namespace }}.svc{{ end }}
{{- end }}

{{- define "quorate.members" -}}
{{ range $i := until (int .Values.replicas) }}{{ if $i }},{{ end }}{{ include "quorate.name" $ }}-{{ $i }}{{ end }}
{{- end }}

{{- define "quorate.peers" -}}
{{ range $i, $pod := splitList "," (include "quorate.members" .) }}{{ if $i }},{{ end -}}
{{ $pod }}={{ include "quorate.scheme" $ }}://{{ $pod }}.{{ include "quorate.domain" $ }}:2380{{ end }}
{{- end }}

{{- define "quorate.endpoints" -}}
{{ range $i, $pod := splitList "," (include "quorate.members" .) }}{{ if $i }},{{ end -}}
{{ $pod }}.{{ include "quorate.domain" $ }}:2379{{ end }}
{{- end }}

{{/*
The variables of compaction, as JSON. A shorter retention deletes history, so only a release that is known to be new
gets the short default.
*/}}
{{- define "quorate.compaction" -}}
{{- $given := .Values.compaction }}
{{- $retention := kindIs "string" $given.retention | ternary $given.retention (toString (int64 $given.retention)) }}
{{- $whenFull := "" }}
{{- if not $retention }}
{{- $installed := dict }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.name" .) }}
{{- range dig "spec" "template" "spec" "containers" list $set }}
{{- range .env }}{{ $_ := set $installed .name .value }}{{ end }}
{{- end }}
{{- if eq (get $installed "QUORATE_AUTO_COMPACTION_MODE") "periodic" }}
{{- $retention = get $installed "QUORATE_AUTO_COMPACTION_RETENTION" }}
{{- $whenFull = get $installed "QUORATE_COMPACT_WHEN_FULL" }}
{{- else if and .Release.IsInstall .Values.hooks (not (int (include "quorate.keptVolumes" .))) }}
{{- $retention = "5m" }}
{{- $whenFull = "true" }}
{{- end }}
{{- end }}
{{- if kindIs "bool" $given.whenFull }}{{ $whenFull = toString $given.whenFull }}{{ end }}
{{- $env := dict "QUORATE_AUTO_COMPACTION_MODE" $given.mode "QUORATE_AUTO_COMPACTION_RETENTION" ($retention | default "1h") }}
{{- if $whenFull }}{{ $_ := set $env "QUORATE_COMPACT_WHEN_FULL" $whenFull }}{{ end }}
{{- toJson $env }}
{{- end }}

{{/* One more than the highest number of a member's volume that exists, or 0. The schema allows 9 members. */}}
{{- define "quorate.keptVolumes" -}}
{{- $count := 0 }}
{{- range $i := until 9 }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" (include "quorate.name" $) $i) }}
{{- $count = add1 $i }}
{{- end }}
{{- end }}
{{- $count }}
{{- end }}

{{/* The variables that let empty members begin a cluster. */}}
{{- define "quorate.bootstrap" -}}
QUORATE_BOOTSTRAP: "true"
{{- with .Values.restore.from }}
QUORATE_RESTORE_FROM: {{ regexReplaceAll "^[^/]+" . "/backups" | quote }}
{{- with int64 $.Values.restore.bumpRevision }}
QUORATE_RESTORE_BUMP_REVISION: {{ quote . }}
{{- end }}
{{- end }}
{{- end }}

{{/* What the pods of members and jobs share. Service links would set variables that begin with QUORATE_ or ETCD_. */}}
{{- define "quorate.pod" -}}
enableServiceLinks: false
automountServiceAccountToken: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $key, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ toYaml (dict $key $value) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "quorate.container" -}}
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{- define "quorate.jobContainer" -}}
{{ include "quorate.container" . }}
resources:
  requests: { cpu: 100m, memory: 128Mi }
  limits: { memory: {{ dig "limits" "memory" "1Gi" (.Values.resources | default dict) }} }
{{- end }}

{{/* The variables of the `quorate` commands. It takes the chart's context and the endpoints. */}}
{{- define "quorate.clientEnv" -}}
{{- $chart := first . -}}
- { name: QUORATE_ENDPOINTS, value: {{ last . | quote }} }
{{- if include "quorate.tlsSecret" $chart }}
- { name: QUORATE_CACERT, value: /etc/quorate/tls/ca.crt }
- { name: QUORATE_CERT, value: /etc/quorate/tls/tls.crt }
- { name: QUORATE_KEY, value: /etc/quorate/tls/tls.key }
{{- end }}
{{- with $chart.Values.rootPasswordSecret }}
- { name: QUORATE_USER, value: root }
- name: QUORATE_PASSWORD
  valueFrom: { secretKeyRef: { name: {{ quote . }}, key: password } }
{{- end }}
{{- end }}

{{/* The mode is 0440: a node refuses keys that everybody can read. */}}
{{- define "quorate.secretVolume" -}}
secret: { secretName: {{ quote . }}, defaultMode: 288 }
{{- end }}
