{{- if not .Values.clusterSecret }}
{{- $name := print (include "quorate.name" .) "-cluster" -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{ include "quorate.labels" . }}
  annotations: { helm.sh/resource-policy: keep }
# Members with different secrets refuse each other, so applying a newly generated one has to fail.
immutable: true
data:
  secret: {{ lookup "v1" "Secret" .Release.Namespace $name | dig "data" "secret" (randAlphaNum 64 | b64enc) }}
{{- end }}
