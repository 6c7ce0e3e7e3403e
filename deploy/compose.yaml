# docker compose --file deploy/compose.yaml up --detach
# Three nodes on one machine; clients reach the first one at 127.0.0.1:2379. It uses no TLS: keep the ports to yourself.
# Not tested with Docker; a test starts the same nodes without containers.
#
# A node that has lost its volume, such as n3, is refused by the others and restarts. Replace it:
#   docker compose --file deploy/compose.yaml exec n1 quorate member replace n3 --peer-urls http://n3:2380
# and meanwhile, with the join token that this prints:
#   QUORATE_JOIN_TOKEN=TOKEN docker compose --file deploy/compose.yaml up --detach n3
x-node: &node
  # No registry has the image: n1 builds it if it is missing.
  image: quorate:0.10.0
  pull_policy: never
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  restart: unless-stopped
  stop_grace_period: 15s
  healthcheck:
    # This page needs no login when users are on. The image has no curl.
    test: [CMD, node, --eval, "fetch('http://127.0.0.1:2379/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"]
    interval: 10s
    timeout: 5s
    start_period: 30s

x-environment: &environment
  QUORATE_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  QUORATE_LISTEN_PEER_URLS: http://0.0.0.0:2380
  QUORATE_INITIAL_CLUSTER: n1=http://n1:2380,n2=http://n2:2380,n3=http://n3:2380
  QUORATE_INSECURE: 'true'
  # Without compaction the history grows until the store is full.
  QUORATE_AUTO_COMPACTION_RETENTION: 5m
  QUORATE_COMPACT_WHEN_FULL: 'true'
  # From the shell, if it is set there.
  QUORATE_JOIN_TOKEN:

services:
  n1:
    <<: *node
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    environment:
      <<: *environment
      QUORATE_NAME: n1
      QUORATE_ADVERTISE_CLIENT_URLS: http://n1:2379
    ports: ['127.0.0.1:2379:2379']
    volumes: ['n1:/data']
  n2:
    <<: *node
    environment:
      <<: *environment
      QUORATE_NAME: n2
      QUORATE_ADVERTISE_CLIENT_URLS: http://n2:2379
    volumes: ['n2:/data']
  n3:
    <<: *node
    environment:
      <<: *environment
      QUORATE_NAME: n3
      QUORATE_ADVERTISE_CLIENT_URLS: http://n3:2379
    volumes: ['n3:/data']

volumes:
  n1:
  n2:
  n3:
