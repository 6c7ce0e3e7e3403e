{{- /*
The permission to begin a cluster is a hook, and no part of a revision, so no upgrade or rollback brings it back:
1. Before the installation, the ConfigMap NAME-setup is created.
2. After it, `quorate scale` waits for the cluster and records its members.
3. An empty hook of the same name replaces the ConfigMap, and Helm deletes that.
If the installation fails, the upgrade that repairs it takes steps 2 and 3.
*/}}
{{- if .Values.hooks }}
{{- $name := include "quorate.name" . }}
{{- $tls := include "quorate.tlsSecret" . }}
{{- $after := "" }}
{{- if and .Release.IsInstall (eq .Values.peerAuth "required") }}
{{- $after = "post-install" }}
{{- /* A volume beyond the replicas may have a cluster's data, and no pod would say so. */}}
{{- if le (int (include "quorate.keptVolumes" .)) (int .Values.replicas) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-setup
  labels: {{ include "quorate.labels" . }}
  annotations: { helm.sh/hook: pre-install }
data: {{- include "quorate.bootstrap" . | nindent 2 }}
{{- end }}
{{- else if lookup "v1" "ConfigMap" .Release.Namespace (print $name "-setup") }}
{{- $after = "post-upgrade" }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-setup
  annotations:
    helm.sh/hook: {{ list $after "post-delete" | compact | join "," }}
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded

{{- /* Both jobs have one name, so that a new one ends an earlier one that still waits with other members. */}}
{{- range $hook := list $after "pre-upgrade,pre-rollback" | compact }}
{{- $waits := eq $hook $after }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-scale
  labels: {{ include "quorate.labels" $ }}
  annotations:
    helm.sh/hook: {{ $hook }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: {{ $waits | ternary 6 1 }}
  activeDeadlineSeconds: {{ $waits | ternary 1800 240 }}
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels: {{ include "quorate.labels" $ }}
    spec:
      restartPolicy: Never
      {{- include "quorate.pod" $ | nindent 6 }}
      containers:
        - name: scale
          {{- include "quorate.jobContainer" $ | nindent 10 }}
          args: [scale, {{ include "quorate.members" $ | quote }}, --command-timeout, {{ $waits | ternary "5m" "30s" }}]
          env:
            {{- include "quorate.clientEnv" (list $ (include "quorate.endpoints" $)) | nindent 12 }}
            {{- if not $waits }}
            # If the members stay the same, a cluster that is down does not block its own repair.
            - name: QUORATE_SCALE_FROM
              valueFrom: { configMapKeyRef: { name: {{ $name }}-members, key: MEMBERS, optional: true } }
            {{- end }}
          {{- if $tls }}
          volumeMounts:
            - { name: tls, mountPath: /etc/quorate/tls, readOnly: true }
      volumes:
        - name: tls
          {{ include "quorate.secretVolume" $tls }}
          {{- end }}
{{- end }}
{{- end }}
