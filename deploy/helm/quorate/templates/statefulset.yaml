{{- $name := include "quorate.name" . }}
{{- $tls := include "quorate.tlsSecret" . }}
{{- $scheme := include "quorate.scheme" . }}
{{- $hosts := list }}
{{- range list $name (print $name "-peers") (print "$(QUORATE_NAME)." $name "-peers") }}
{{- $long := print . ".$(NAMESPACE).svc" }}
{{- $hosts = concat $hosts (list . (print . ".$(NAMESPACE)") $long (print $long "." $.Values.clusterDomain)) }}
{{- end }}
{{- $env := merge (include "quorate.compaction" . | fromJson) (dict
  "QUORATE_DATA_DIR" "/data/quorate"
  "QUORATE_AUTO_JOIN" "true"
  "QUORATE_CLUSTER_SECRET_FILE" "/etc/quorate/cluster/secret"
  "QUORATE_LISTEN_CLIENT_URLS" (print $scheme "://[::]:2379")
  "QUORATE_LISTEN_PEER_URLS" (print $scheme "://[::]:2380")
  "QUORATE_LISTEN_METRICS_URLS" "http://[::]:2381"
  "QUORATE_ADVERTISE_CLIENT_URLS" (print $scheme "://$(QUORATE_NAME)." $name "-peers.$(NAMESPACE).svc:2379")
  "QUORATE_HOST_WHITELIST" (join "," $hosts)
) }}
{{- if $tls }}
{{- /* DNS learns a new pod's address late, so the cluster's secret proves a member instead of that address. */}}
{{- $env = merge $env (dict
  "QUORATE_CERT_FILE" "/etc/quorate/tls/tls.crt"
  "QUORATE_KEY_FILE" "/etc/quorate/tls/tls.key"
  "QUORATE_PEER_CERT_FILE" "/etc/quorate/tls/tls.crt"
  "QUORATE_PEER_KEY_FILE" "/etc/quorate/tls/tls.key"
  "QUORATE_PEER_TRUSTED_CA_FILE" "/etc/quorate/tls/ca.crt"
  "QUORATE_PEER_SKIP_CLIENT_SAN_VERIFICATION" "true"
) }}
{{- if .Values.tls.clientAuth }}
{{- $env = set $env "QUORATE_TRUSTED_CA_FILE" "/etc/quorate/tls/ca.crt" }}
{{- end }}
{{- end }}
{{- if .Values.insecure }}
{{- $env = set $env "QUORATE_INSECURE" "true" }}
{{- end }}
{{- if .Values.rootPasswordSecret }}
{{- $env = set $env "QUORATE_INITIAL_ROOT_PASSWORD_FILE" "/etc/quorate/root/password" }}
{{- end }}
{{- if .Values.backup.schedule }}
{{- $env = set $env "QUORATE_BACKUP_MAX_AGE" (include "quorate.backupMaxAge" .) }}
{{- end }}
{{- with (.Values.archive).to }}
{{- $env = set $env "QUORATE_ARCHIVE" . }}
{{- with $.Values.archive.keep }}
{{- $env = set $env "QUORATE_ARCHIVE_KEEP" . }}
{{- end }}
{{- with $.Values.archive.backupInterval }}
{{- $env = set $env "QUORATE_ARCHIVE_BACKUP_INTERVAL" . }}
{{- end }}
{{- end }}
{{- $backups := .Values.restore.from | default "" }}
{{- if hasPrefix "s3://" $backups }}
{{- $backups = "" }}
{{- end }}
{{- if eq .Values.peerAuth "optional" }}
{{- $env = set $env "QUORATE_PEER_AUTH" "optional" }}
{{- end }}
{{- $secrets := dict
  "cluster" (include "quorate.clusterSecret" .)
  "tls" $tls
  "root" .Values.rootPasswordSecret
-}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{ include "quorate.labels" . }}
  annotations:
    {{- /* Tools that render the chart show no notes. */}}
    kubernetes.io/description: Pods with empty volumes wait. For a new cluster, run `quorate init` once in {{ $name }}-0.
    {{- if include "quorate.seesCluster" . }}
    quorate/checksum: {{ include "quorate.checksum" . | quote }}
    {{- end }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ include "quorate.pods" . }}
  # No member is ready without a majority, so they have to start together.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels: { app: {{ $name }} }
  template:
    metadata:
      labels: {{- merge (dict "app" $name) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: 15
      {{- with include "quorate.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- include "quorate.pod" . | nindent 6 }}
      {{- if ne .Values.spread.nodes "none" }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.spread.nodes "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: { matchLabels: { app: {{ $name }} } }
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: { matchLabels: { app: {{ $name }} } }
          {{- end }}
      {{- end }}
      {{- if ne .Values.spread.zones "none" }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ eq .Values.spread.zones "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector: { matchLabels: { app: {{ $name }} } }
      {{- end }}
      containers:
        - name: quorate
          {{- include "quorate.container" . | nindent 10 }}
          args: [serve]
          envFrom:
            - configMapRef: { name: {{ $name }}-members }
            # For settings of a single start, such as after a lost majority.
            - configMapRef: { name: {{ $name }}-setup, optional: true }
            {{- with (.Values.archive).credentialsSecret }}
            - secretRef: { name: {{ quote . }} }
            {{- end }}
          env:
            - name: QUORATE_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            {{- range $key, $value := mergeOverwrite $env (.Values.env | default dict) }}
            - { name: {{ $key }}, value: {{ quote $value }} }
            {{- end }}
            # For commands in `kubectl exec`.
            {{- include "quorate.clientEnv" (list . (print "$(QUORATE_NAME)." (include "quorate.domain" .) ":2379")) | nindent 12 }}
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 3
          {{- /* Restoring a large backup keeps a member busy for a while. */}}
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: {{ if .Values.restore.from }}90{{ else }}6{{ end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            {{- range $volume, $secret := $secrets }}
            {{- if $secret }}
            - { name: {{ $volume }}, mountPath: /etc/quorate/{{ $volume }}, readOnly: true }
            {{- end }}
            {{- end }}
            {{- if $backups }}
            - { name: backups, mountPath: /backups, readOnly: true }
            {{- end }}
      volumes:
        {{- range $volume, $secret := $secrets }}
        {{- if $secret }}
        - name: {{ $volume }}
          {{ include "quorate.secretVolume" $secret }}
        {{- end }}
        {{- end }}
        {{- with $backups }}
        - name: backups
          persistentVolumeClaim: { claimName: {{ splitList "/" . | first | quote }} }
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ .Values.storage.size }} } }
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
