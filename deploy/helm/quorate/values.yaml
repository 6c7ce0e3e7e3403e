# docs/helm.md explains these values.

# The name of the StatefulSet and the Service. Default: the name of the release, or as a dependency RELEASE-quorate.
fullnameOverride: ''
replicas: 3

image:
  repository: quorate
  # Default: the chart's appVersion.
  tag: ''
  # Such as sha256:9f86d0…, with all 64 digits. It takes precedence over the tag.
  digest: ''
  pullPolicy: IfNotPresent
  pullSecrets: []

# The volume of each member. Kubernetes does not let an upgrade change these.
storage:
  size: 10Gi
  className: ''

# The memory limit also sets the store's quota.
resources:
  requests: { cpu: 250m, memory: 1Gi }
  limits: { memory: 1Gi }

compaction:
  # periodic or revision
  mode: periodic
  # The history to keep: a duration, or a number of revisions. 0 keeps all of it.
  # Default: an installed release keeps its own. A new one gets 5m, or 1h with hooks=false.
  retention: ''
  # Compacts all history before a write is refused. Default: on for a release that was installed without a retention.
  # whenFull: true

# A Secret whose key `secret` the members share. Default: NAME-cluster, which `helm install` and
# `helm upgrade` generate. With `helm template` you create it.
clusterSecret: ''
# `optional` takes over a running cluster that has no secret yet.
peerAuth: required
# A Secret with the key `password`. It turns users on.
rootPasswordSecret: ''

tls:
  # A Secret with tls.crt, tls.key and ca.crt.
  secret: ''
  # Or an issuer of cert-manager, such as { name: my-ca, kind: ClusterIssuer }.
  issuerRef: {}
  # Whether clients need a certificate of the same authority. Otherwise set rootPasswordSecret.
  clientAuth: true
# Accepts a client port without TLS or without authentication. The chart needs this or tls.
insecure: false

backup:
  # In the format of cron, such as '0 3 * * *'. Default: no backups.
  schedule: ''
  keep: 7
  # With a schedule, the members warn if no backup was saved for so long.
  # Default: 26h for a daily schedule, and two hours more than a week, two months or a year for rarer ones.
  maxAge: ''
  # Default: the chart creates the claim NAME-backups, and never deletes it.
  existingClaim: ''
  size: 20Gi
  className: ''
  accessMode: ReadWriteMany

archive:
  # s3://BUCKET/PREFIX, which gets backups and the changes of each second. Default: no archive.
  # Another server or region: s3://BUCKET/PREFIX?endpoint=https://HOST&region=REGION
  to: ''
  keep: 7d
  # Default: 24h.
  backupInterval: ''
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, also for restore.from.
  credentialsSecret: ''

restore:
  # A new cluster starts from the newest backup in CLAIM, from CLAIM/FILE, or from s3://BUCKET/PREFIX.
  from: ''
  # Of an archive: a time such as 2030-01-01T12:00Z, or a revision, and the branch of a fork. Default: the newest state.
  at: ''
  revision: 0
  branch: ''
  # The revision is raised to the clock, and at least by this number. 0 keeps the revisions and the history.
  bumpRevision: null

# Whether members run on different nodes and evenly over zones: required, preferred or none.
spread:
  nodes: preferred
  zones: preferred
disruptionBudget: true

# A PodMonitor and a PrometheusRule for the Prometheus Operator, with the labels by which it selects them.
monitoring:
  enabled: false
  labels: {}

# Further variables of `quorate serve`, such as QUORATE_LOG_FORMAT: json.
env: {}
# For all pods. The label `app` is the chart's.
podLabels: {}
# For the pods of members.
podAnnotations: {}
# For the Jobs that form, scale and back up the cluster, and for their pods.
jobs:
  annotations: {}
  podAnnotations: {}
  podLabels: {}

# No pod calls the Kubernetes API, and none mounts the account's token.
serviceAccount:
  create: false
  # Default: NAME if the chart creates it, otherwise the namespace's default.
  name: ''
  annotations: {}

# Only the chart's pods reach the peer port, and they reach only the members and DNS.
networkPolicy:
  enabled: false
  # Who reaches the client port, as the `from` of a rule. Default: the pods of this namespace.
  clients: []
  # Who reaches the port of metrics and probes. Default: everybody.
  metrics: []
  # Further rules for connections from the chart's pods, such as those of a service mesh.
  egress: []

nodeSelector: {}
tolerations: []
priorityClassName: ''
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
clusterDomain: cluster.local

# Whether `helm install` forms the cluster. Otherwise you run `quorate init`.
initOnInstall: true
# Without hooks, you run `quorate init` and `quorate scale`. Give a rendered dependency a fullnameOverride first.
hooks: true
# Only without hooks: lets empty members form or restore a cluster at any time. Use `quorate init` instead.
bootstrap: false
