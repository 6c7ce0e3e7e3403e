{{- /* Refuses what the schema cannot see. `lookup` finds nothing under `helm template`. */}}
{{- $name := include "quorate.name" . }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,44}$" $name) }}
{{- fail (printf "the name %q must begin with a letter, and have at most 45 characters and no dot: set fullnameOverride" $name) }}
{{- end }}
{{- if and .Values.hooks .Values.bootstrap }}
{{- fail "bootstrap is only for hooks=false: `helm install` forms the cluster without it" }}
{{- end }}
{{- if not (or .Values.hooks .Values.clusterSecret) }}
{{- fail "hooks=false needs clusterSecret: a generated secret would change each time that the chart is rendered" }}
{{- end }}
{{- if and (eq .Values.compaction.mode "revision") (regexMatch "[hms]|^$" (toString .Values.compaction.retention)) }}
{{- fail "compaction.retention must be a number of revisions with compaction.mode=revision" }}
{{- end }}
{{- if and (eq .Values.peerAuth "optional") (or (include "quorate.tlsSecret" .) .Values.restore.from) }}
{{- fail "peerAuth=optional takes over a running cluster, so it cannot go with tls or restore.from" }}
{{- end }}

{{- if .Release.IsInstall }}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- fail (printf "the StatefulSet %s exists already: docs/helm.md has the steps to take it over" $name) }}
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
