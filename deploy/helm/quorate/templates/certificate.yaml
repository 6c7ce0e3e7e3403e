{{- if .Values.tls.issuerRef }}
{{- $name := include "quorate.name" . -}}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  labels: {{ include "quorate.labels" . }}
spec:
  secretName: {{ include "quorate.tlsSecret" . }}
  issuerRef: {{- toYaml .Values.tls.issuerRef | nindent 4 }}
  commonName: {{ $name }}
  dnsNames:
    - {{ $name }}
    - {{ $name }}.{{ .Release.Namespace }}
    - {{ $name }}.{{ .Release.Namespace }}.svc
    - {{ $name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
    - "*.{{ include "quorate.domain" . }}"
    - "*.{{ include "quorate.domain" . }}.{{ .Values.clusterDomain }}"
  usages: [digital signature, server auth, client auth]
  privateKey: { algorithm: ECDSA, size: 256 }
  # 35 days, since members warn from 30 days before the end.
  renewBefore: 840h
{{- end }}
