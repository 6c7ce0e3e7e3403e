{{- if .Values.disruptionBudget -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{ include "quorate.labels" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: {{ include "quorate.name" . }} }
{{- end }}
