{{- /* Refuses what the schema cannot see. `lookup` finds nothing under `helm template`. */}}
{{- $name := include "quorate.name" . }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,44}$" $name) }}
{{- fail (printf "the name %q must begin with a letter, and have at most 45 characters and no dot: set fullnameOverride" $name) }}
{{- end }}
{{- if regexMatch "^(y|n|yes|no|on|off|true|false|null)$" $name }}
{{- fail (printf "the name %q is no string in YAML: set fullnameOverride" $name) }}
{{- end }}
{{- range $key, $value := .Values.env }}
{{- $begins := and (regexMatch "^(QUORATE|ETCD)_(BOOTSTRAP|FORCE_NEW_CLUSTER)$" $key) (not (has (lower $value) (list "" "false" "0"))) }}
{{- /* A release that has it already can still be upgraded. */}}
{{- if and $begins $.Values.hooks (not (contains (quote $key) (include "quorate.installed" $))) }}
{{- fail (printf "with env.%s, a pod that restarts may begin another cluster: use `quorate init`, or see \"A lost majority\" in docs/helm.md" $key) }}
{{- end }}
{{- end }}
{{- if and .Values.hooks .Values.bootstrap }}
{{- fail "bootstrap is only for hooks=false, and not needed: `helm install` or `quorate init` forms the cluster" }}
{{- end }}
{{- if or (hasKey (.Values.podLabels | default dict) "app") (hasKey (.Values.jobs | default dict | dig "podLabels" dict) "app") }}
{{- fail "podLabels cannot have the label app, by which the chart selects its members" }}
{{- end }}
{{- if and (eq .Values.compaction.mode "revision") (regexMatch "[hms]|^$" (toString .Values.compaction.retention)) }}
{{- fail "compaction.retention must be a number of revisions with compaction.mode=revision" }}
{{- end }}
{{- if and (eq .Values.peerAuth "optional") (or (include "quorate.tlsSecret" .) .Values.restore.from) }}
{{- fail "peerAuth=optional takes over a running cluster, so it cannot go with tls or restore.from" }}
{{- end }}

{{- if .Release.IsInstall }}
{{- if include "quorate.installed" . | fromJson }}
{{- fail (printf "the StatefulSet %s already exists: see docs/helm.md#an-existing-statefulset" $name) }}
{{- end }}
{{- if not (or .Values.fullnameOverride (eq $name .Release.Name) (int (include "quorate.keptVolumes" .))) }}
{{- $claim := printf "data-%s-0" .Release.Name }}
{{- if eq (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $claim | dig "metadata" "labels" "app" "") .Release.Name }}
{{- fail (printf "the claim %s may be of Quorate 0.4.0: set fullnameOverride to %s to use it, or else to %s" $claim .Release.Name $name) }}
{{- end }}
{{- end }}
{{- if and (.Values.archive).to (.Values.networkPolicy).enabled (not (.Values.networkPolicy).egress) }}
{{- fail "archive.to needs a rule in networkPolicy.egress that lets the members reach the bucket" }}
{{- end }}
{{- if and .Values.restore.from (int (include "quorate.keptVolumes" .)) }}
{{- fail (printf "restore.from needs empty members, but claims data-%s-* exist: restore under another name" $name) }}
{{- end }}
{{- end }}

{{- with lookup "v1" "ConfigMap" .Release.Namespace (print $name "-members") }}
{{- if not (contains (printf "=%s://" (include "quorate.scheme" $)) .data.QUORATE_INITIAL_CLUSTER) }}
{{- fail "an upgrade cannot turn TLS on or off: keep the values of tls, or restore a backup as a new release" }}
{{- end }}
{{- end }}

{{- /* The rule of `quorate serve`, which would otherwise fail in every pod. */}}
{{- if not .Values.insecure }}
{{- if not (include "quorate.tlsSecret" .) }}
{{- $risk := empty .Values.rootPasswordSecret | ternary "every pod that reaches the client port reads and writes everything" "passwords and data cross the network unencrypted" }}
{{- $fix := include "quorate.installed" . | fromJson | empty | ternary "set tls.secret or tls.issuerRef" "restore a backup as a new release with tls.secret or tls.issuerRef" }}
{{- fail (printf "without TLS, %s: %s, or accept the risk with insecure=true" $risk $fix) }}
{{- else if not (or .Values.tls.clientAuth .Values.rootPasswordSecret) }}
{{- fail "every pod that reaches the client port reads and writes everything: set tls.clientAuth=true or rootPasswordSecret, or accept the risk with insecure=true" }}
{{- end }}
{{- end }}
