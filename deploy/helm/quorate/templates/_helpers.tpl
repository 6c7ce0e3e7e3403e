{{/*
What `lookup` finds is kept in the context, since each call asks the API server. `helm upgrade --reuse-values` brings
the defaults of the installed chart, so a value that an older chart lacks may be missing.
*/}}

{{/* Empty under `helm template`, which renders each time as an installation. Only an API server returns a list. */}}
{{- define "quorate.seesCluster" -}}
{{- if not (hasKey . "seesCluster") }}
{{- $_ := set . "seesCluster" (lookup "apps/v1" "StatefulSet" .Release.Namespace "" | empty | not) }}
{{- end }}
{{- if .seesCluster }}true{{ end }}
{{- end }}

{{- define "quorate.name" -}}
{{- if not (hasKey . "name") }}
{{- $_ := set . "name" (.Values.fullnameOverride | default "") }}
{{- if not .name }}{{ $_ := set . "name" (include "quorate.defaultName" .) }}{{ end }}
{{- end }}
{{- .name }}
{{- end }}

{{/*
A dependency leaves the release's name to the application. An older chart took that name, and another one would give it
empty volumes. Such a release shows by its objects, or under `helm template` by the two values that it needed.
*/}}
{{- define "quorate.defaultName" -}}
{{- $isBare := or .Chart.IsRoot (and (not (include "quorate.seesCluster" .)) (not .Values.hooks) (not (empty .Values.clusterSecret))) }}
{{- range $kind, $suffix := ternary dict (dict "ConfigMap" "-members" "Secret" "-cluster") $isBare }}
{{- $found := lookup "v1" $kind $.Release.Namespace (print $.Release.Name $suffix) }}
{{- $isOurs := eq (dig "metadata" "labels" "app.kubernetes.io/name" "" $found) "quorate" }}
{{- $alias := dig "metadata" "annotations" "quorate/chart" $.Chart.Name $found }}
{{- if and $isOurs (eq $alias $.Chart.Name) }}{{ $isBare = true }}{{ end }}
{{- end }}
{{- .Release.Name }}{{ if not $isBare }}-{{ .Chart.Name | lower | replace "_" "-" }}{{ end }}
{{- end }}

{{/* The StatefulSet as it runs, as JSON. */}}
{{- define "quorate.installed" -}}
{{- if not (hasKey . "installed") }}
{{- $_ := set . "installed" (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.name" .)) }}
{{- end }}
{{- toJson .installed }}
{{- end }}

{{/* Not empty if this is a `helm install` that is to end with a cluster that serves. */}}
{{- define "quorate.installs" -}}
{{- $isWanted := and .Values.hooks (ne (toString .Values.initOnInstall) "false") (eq .Values.peerAuth "required") }}
{{- if and $isWanted .Release.IsInstall (include "quorate.seesCluster" .) }}true{{ end }}
{{- end }}

{{/* Not empty if it may form one. A volume beyond the replicas may have a cluster's data, and no pod would say so. */}}
{{- define "quorate.inits" -}}
{{- if include "quorate.installs" . }}
{{- if le (int (include "quorate.keptVolumes" .)) (int .Values.replicas) }}true{{ end }}
{{- end }}
{{- end }}

{{/* Changes with everything but the number of replicas. */}}
{{- define "quorate.checksum" -}}
{{ list .Chart.Version (omit .Values "replicas") | toJson | sha256sum }}
{{- end }}

{{/*
The number of pods. Members have to leave before their pods end, but not for an upgrade that then fails. So an upgrade
that lowers the replicas and could fail for another reason keeps the pods, and its last hook removes their members.
That makes them unready, and the next upgrade ends them.
*/}}
{{- define "quorate.pods" -}}
{{- if not (hasKey . "pods") }}
{{- $set := include "quorate.installed" . | fromJson }}
{{- $running := dig "spec" "replicas" 0 $set | int }}
{{- $isSame := eq (dig "metadata" "annotations" "quorate/checksum" "" $set) (include "quorate.checksum" .) }}
{{- $isSettled := eq $running (min (dig "status" "readyReplicas" 0 $set) (dig "status" "updatedReplicas" 0 $set) | int) }}
{{- $_ := set . "pods" (int .Values.replicas) }}
{{- if and .Values.hooks (not (and .Chart.IsRoot $isSame $isSettled)) }}
{{- range $i := untilStep .pods $running 1 }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" (include "quorate.name" $) $i) }}
{{- range dig "status" "conditions" list $pod }}
{{- if and (eq .type "Ready") (eq .status "True") }}{{ $_ := set $ "pods" $running }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- .pods }}
{{- end }}

{{/* Without `app`, which selects members and their volumes: deleting those by label must spare the backups. */}}
{{- define "quorate.labels" -}}
{ app.kubernetes.io/name: quorate, app.kubernetes.io/instance: {{ .Release.Name | quote }} }
{{- end }}

{{/* The annotations that keep Helm, Argo CD and Flux from deleting an object. */}}
{{- define "quorate.keep" -}}
helm.sh/resource-policy: keep
argocd.argoproj.io/sync-options: Prune=false,Delete=false
argocd.argoproj.io/compare-options: IgnoreExtraneous
kustomize.toolkit.fluxcd.io/prune: disabled
{{- end }}

{{- define "quorate.clusterSecret" -}}
{{ .Values.clusterSecret | default (print (include "quorate.name" .) "-cluster") }}
{{- end }}

{{/* Empty for the namespace's default. */}}
{{- define "quorate.serviceAccount" -}}
{{ with .Values.serviceAccount }}{{ if .name }}{{ .name }}{{ else if .create }}{{ include "quorate.name" $ }}{{ end }}{{ end }}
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

{{- define "quorate.podNames" -}}
{{ range $i := until (int (include "quorate.pods" .)) }}{{ if $i }},{{ end }}{{ include "quorate.name" $ }}-{{ $i }}{{ end }}
{{- end }}

{{- define "quorate.peers" -}}
{{ range $i, $pod := splitList "," (include "quorate.podNames" .) }}{{ if $i }},{{ end -}}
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
{{- $set := include "quorate.installed" . | fromJson }}
{{- $isNew := and (not $set) (or .Release.IsInstall (include "quorate.seesCluster" .)) }}
{{- range dig "spec" "template" "spec" "containers" list $set }}
{{- range .env }}{{ $_ := set $installed .name .value }}{{ end }}
{{- end }}
{{- if eq (get $installed "QUORATE_AUTO_COMPACTION_MODE") "periodic" }}
{{- $retention = get $installed "QUORATE_AUTO_COMPACTION_RETENTION" }}
{{- $whenFull = get $installed "QUORATE_COMPACT_WHEN_FULL" }}
{{- else if and $isNew .Values.hooks (not (int (include "quorate.keptVolumes" .))) }}
{{- $retention = "5m" }}
{{- $whenFull = "true" }}
{{- end }}
{{- end }}
{{- if kindIs "bool" $given.whenFull }}{{ $whenFull = toString $given.whenFull }}{{ end }}
{{- $env := dict "QUORATE_AUTO_COMPACTION_MODE" $given.mode "QUORATE_AUTO_COMPACTION_RETENTION" ($retention | default "1h") }}
{{- if $whenFull }}{{ $_ := set $env "QUORATE_COMPACT_WHEN_FULL" $whenFull }}{{ end }}
{{- toJson $env }}
{{- end }}

{{/* Two hours more than the longest pause of a daily, weekly, monthly or yearly schedule. Some months lack a day. */}}
{{- define "quorate.backupMaxAge" -}}
{{- $schedule := .Values.backup.schedule }}
{{- if .Values.backup.maxAge }}{{ .Values.backup.maxAge }}
{{- else if regexMatch `^@(hourly|daily|midnight|every .*)$|( +[*?]){3}$` $schedule }}26h
{{- else if regexMatch `^@weekly$|( +[*?]){2} +\S+$` $schedule }}170h
{{- else if regexMatch `^@monthly$| [*?] +\S+$` $schedule }}1466h
{{- else }}8786h
{{- end }}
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
{{- $tag := .Values.image.tag | default (empty .Values.image.digest | ternary .Chart.AppVersion "") -}}
image: {{ .Values.image.repository }}{{ with $tag }}:{{ . }}{{ end }}{{ with .Values.image.digest }}@{{ . }}{{ end }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{/* The labels and annotations of a Job. It takes the chart's context and the Job's own annotations. */}}
{{- define "quorate.jobMetadata" -}}
{{- $chart := first . -}}
labels: {{ include "quorate.labels" $chart }}
{{- with merge (last .) ($chart.Values.jobs | default dict | dig "annotations" dict) }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "quorate.jobPodMetadata" -}}
{{- $jobs := .Values.jobs | default dict }}
{{- $labels := merge (include "quorate.labels" . | fromYaml) ($jobs.podLabels | default dict) (.Values.podLabels | default dict) -}}
labels: {{- toYaml $labels | nindent 2 }}
{{- with $jobs.podAnnotations }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "quorate.jobContainer" -}}
{{ include "quorate.container" . }}
resources:
  requests: { cpu: 100m, memory: 128Mi }
  limits: { memory: {{ dig "limits" "memory" "1Gi" (.Values.resources | default dict) }} }
{{- end }}

{{/*
The variables of the `quorate` commands. It takes the chart's context, the endpoints, and "optional" if the
password's Secret may be missing.
*/}}
{{- define "quorate.clientEnv" -}}
{{- $chart := first . -}}
- { name: QUORATE_ENDPOINTS, value: {{ index . 1 | quote }} }
{{- if include "quorate.tlsSecret" $chart }}
- { name: QUORATE_CACERT, value: /etc/quorate/tls/ca.crt }
- { name: QUORATE_CERT, value: /etc/quorate/tls/tls.crt }
- { name: QUORATE_KEY, value: /etc/quorate/tls/tls.key }
{{- end }}
{{- with $chart.Values.rootPasswordSecret }}
- { name: QUORATE_USER, value: root }
- name: QUORATE_PASSWORD
  valueFrom: { secretKeyRef: { name: {{ quote . }}, key: password{{ if eq (last $) "optional" }}, optional: true{{ end }} } }
{{- end }}
{{- end }}

{{/* The mode is 0440: a node refuses keys that everybody can read. */}}
{{- define "quorate.secretVolume" -}}
secret: { secretName: {{ quote . }}, defaultMode: 288 }
{{- end }}
