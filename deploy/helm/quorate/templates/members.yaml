# A container reads this at each start. So scaling restarts no pod, and no member starts with an outdated list.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "quorate.name" . }}-members
  labels: {{ include "quorate.labels" . }}
  annotations: { quorate/chart: {{ quote .Chart.Name }} }
data:
  QUORATE_INITIAL_CLUSTER: {{ include "quorate.peers" . }}
  {{- if .Values.hooks }}
  MEMBERS: {{ include "quorate.podNames" . }}
  {{- end }}
  {{- if .Values.bootstrap }}
  QUORATE_BOOTSTRAP: "true"
  {{- end }}
  {{- with .Values.restore.from }}
  # Only `quorate init` begins the restore.
  QUORATE_RESTORE_FROM: {{ hasPrefix "s3://" . | ternary . (regexReplaceAll "^[^/]+" . "/backups") | quote }}
  {{- with $.Values.restore.at }}
  QUORATE_RESTORE_AT: {{ quote . }}
  {{- end }}
  {{- with int64 $.Values.restore.revision }}
  QUORATE_RESTORE_REVISION: {{ quote . }}
  {{- end }}
  {{- with $.Values.restore.branch }}
  QUORATE_RESTORE_BRANCH: {{ quote . }}
  {{- end }}
  {{- if not (kindIs "invalid" $.Values.restore.bumpRevision) }}
  QUORATE_RESTORE_BUMP_REVISION: {{ int64 $.Values.restore.bumpRevision | quote }}
  {{- end }}
  {{- end }}
