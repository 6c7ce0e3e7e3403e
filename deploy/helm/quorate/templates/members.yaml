# A container reads this at each start. So scaling restarts no pod, and no member starts with an outdated list.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "quorate.name" . }}-members
  labels: {{ include "quorate.labels" . }}
data:
  QUORATE_INITIAL_CLUSTER: {{ include "quorate.peers" . }}
  {{- if .Values.hooks }}
  MEMBERS: {{ include "quorate.members" . }}
  {{- end }}
  {{- if .Values.bootstrap }}
  {{- include "quorate.bootstrap" . | nindent 2 }}
  {{- end }}
