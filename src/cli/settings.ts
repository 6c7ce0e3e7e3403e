/**
 * The settings of `serve`, one row each. The help, the variables, the keys of the YAML file,
 * docs/flags.md and the checks of `createNode`'s options follow from it.
 * They have etcd's names where they mean the same.
 */
import { isNodeId } from '../consensus/ids.js'
import {
  DEFAULT_CLUSTER_TOKEN,
  DEFAULT_DASHBOARD,
  DEFAULT_LIMITS,
  DEFAULT_SLOW,
  DEFAULT_TIMING,
  DEFAULT_USERS,
  LEADER_PRIORITY_MAX,
  type NodeConfig,
  RECORDER_BYTES,
  RECORDER_BYTES_MAX,
  STATE_CHECK_MS,
} from '../node/config.js'
import { DEFAULT_LOG, parseRotation } from './log/settings.js'
import { parseAdvertised, parseInitialCluster, parseListenUrl } from './parse/urls.js'
import {
  checkTime,
  choice,
  cipherSuites,
  file,
  flag,
  interval,
  level,
  list,
  listed,
  orDefault,
  parsedBy,
  quota,
  type Reader,
  retention,
  slowAfter,
  text,
  tlsVersion,
  whole,
} from './parse/values.js'

/** The parts of a node's configuration that settings fill field by field. */
export type Section = 'timing' | 'limits' | 'users' | 'slow'

export interface Setting {
  readonly read: Reader<unknown>
  /** Absent for a switch. */
  readonly argument?: string
  readonly help: string
  /** As `read` would return it. */
  readonly default?: unknown
  /** The default in words, if it depends on something else. */
  readonly shown?: string
  /** The field of the configuration that gets the value as it is. Others are set in serve-config.ts. */
  readonly key?: { [S in Section]: `${S}.${keyof NonNullable<NodeConfig[S]> & string}` }[Section]
  /** The option of `createNode`, unless that is `key`. It is read in node/node-options.ts. */
  readonly option?: string
  /** The page in `docs` that says more. */
  readonly page?: string
  /** Heading of this row and the following ones. */
  readonly heading?: string
}

export const SETTINGS = {
  name: {
    read: text('1 to 253 letters, digits, dots, underscores, dashes or single spaces', isNodeId),
    argument: 'name',
    option: 'name',
    help: 'name of this node: up to 253 characters, with PBFT 63',
    default: 'default',
  },
  'data-dir': {
    read: text('a folder'),
    argument: 'dir',
    option: 'dataDir',
    help: 'data directory',
    shown: 'NAME.quorate',
    page: 'configuration.md#the-data-directory',
  },
  'listen-client-urls': {
    read: listed((text) => parseListenUrl(text, { portZero: true })),
    argument: 'urls',
    option: 'listenClient',
    help: 'where clients connect, comma-separated',
    default: [{ host: '127.0.0.1', port: 2379 }],
    page: 'etcd-compatibility.md#unix-sockets',
  },
  'listen-peer-urls': {
    read: listed((text) => parseListenUrl(text, { portZero: true })),
    argument: 'urls',
    option: 'listenPeer',
    help: 'where other nodes connect, comma-separated',
    default: [{ host: '127.0.0.1', port: 2380 }],
  },
  'listen-metrics-urls': {
    read: listed((text) => parseListenUrl(text, { portZero: true })),
    argument: 'urls',
    option: 'listenMetrics',
    help: 'separate addresses with only /metrics and health checks',
    shown: 'none; the client port also has them',
  },
  'listen-client-http-urls': {
    read: listed((text) => parseListenUrl(text, { portZero: true })),
    argument: 'urls',
    help: 'further addresses for clients, as in etcd',
    shown: 'none',
  },
  'advertise-client-urls': {
    read: listed(parseAdvertised),
    argument: 'urls',
    option: 'advertiseClient',
    help: 'client URLs that this node announces',
    shown: 'same as --listen-client-urls',
  },
  'initial-advertise-peer-urls': {
    read: listed((text) => parseListenUrl(text)),
    argument: 'urls',
    help: 'peer URLs that this node announces',
    shown: 'as in --initial-cluster, or same as --listen-peer-urls',
  },
  'initial-cluster': {
    read: parsedBy(parseInitialCluster),
    argument: 'members',
    option: 'peers',
    help: 'name=url of every initial member, comma-separated',
    shown: 'only this node',
  },
  'initial-cluster-state': {
    read: choice(['new', 'existing']),
    argument: 'state',
    option: 'clusterState',
    help: 'new or existing: whether a node without data forms a cluster or joins one',
    default: 'new',
    page: 'members.md',
  },
  'initial-cluster-token': {
    read: text('1 to 255 characters', ({ length }) => length >= 1 && length <= 255),
    argument: 'token',
    option: 'clusterToken',
    help: 'name of the cluster; nodes with another one are refused',
    default: DEFAULT_CLUSTER_TOKEN,
  },
  'first-start': {
    read: choice(['all', 'majority']),
    argument: 'all|majority',
    option: 'firstStart',
    help: 'whether a new Raft cluster waits for all initial members or for a majority',
    shown: 'all; majority in bin/etcd',
    page: 'first-start.md',
  },
  'join-token-file': {
    read: file,
    argument: 'file',
    option: 'joinToken',
    help: 'for a new member: file with the token that `quorate member add` printed; or set QUORATE_JOIN_TOKEN',
    page: 'members.md#join-tokens',
  },
  'force-new-cluster': {
    read: flag,
    option: 'forceNewCluster',
    help: 'continue alone with the data of this node, if the majority is lost permanently',
    page: 'members.md#the-majority-is-lost-for-good',
  },
  'discovery-srv': {
    heading: 'Discovery, in place of --initial-cluster:',
    read: text('a domain'),
    argument: 'domain',
    help: 'domain whose SRV records list the initial members',
    page: 'first-start.md#discovery',
  },
  'discovery-srv-name': {
    read: text('a name'),
    argument: 'suffix',
    help: 'suffix of the name of the SRV records, as in _etcd-server-SUFFIX',
  },
  'discovery-token': {
    read: text('a token'),
    argument: 'token',
    help: 'name of this cluster in a discovery service',
  },
  'discovery-endpoints': {
    read: list,
    argument: 'urls',
    help: 'client URLs of the discovery service, comma-separated',
  },
  'discovery-cacert': {
    read: file,
    argument: 'file',
    help: "authorities of the service's certificate",
  },
  'discovery-cert': { read: file, argument: 'file', help: 'client certificate for the service' },
  'discovery-key': { read: file, argument: 'file', help: 'private key for --discovery-cert' },
  'discovery-insecure-skip-tls-verify': {
    read: flag,
    help: 'accept any certificate of the service',
  },
  'discovery-user': { read: text('a name'), argument: 'name', help: 'user in the service' },
  'discovery-password': {
    read: text('a password'),
    argument: 'password',
    help: 'password of --discovery-user; ETCD_DISCOVERY_PASSWORD keeps it out of the process list',
  },
  'cert-file': {
    heading: 'TLS:',
    read: file,
    argument: 'file',
    option: 'tls.certFile',
    help: 'certificate of the client port, for https:// URLs',
    page: 'tls.md',
  },
  'key-file': {
    read: file,
    argument: 'file',
    option: 'tls.keyFile',
    help: 'private key for --cert-file',
  },
  'trusted-ca-file': {
    read: file,
    argument: 'file',
    option: 'tls.caFile',
    help: 'require client certificates signed by these authorities',
  },
  'client-cert-auth': {
    read: flag,
    help: "require client certificates; without --trusted-ca-file, signed by the system's authorities",
  },
  'client-cert-allowed-hostname': {
    read: list,
    argument: 'names',
    help: 'accept only client certificates for these hosts, comma-separated',
    shown: 'any',
  },
  'client-cert-allowed-cn': {
    read: list,
    argument: 'names',
    help: 'accept only client certificates with these common names, comma-separated',
    shown: 'any',
  },
  'client-crl-file': {
    read: file,
    argument: 'file',
    help: 'list of revoked client certificates (CRL)',
  },
  'client-cert-file': {
    read: file,
    argument: 'file',
    help: 'separate certificate to connect to the client port of other members',
  },
  'client-key-file': { read: file, argument: 'file', help: 'private key for --client-cert-file' },
  'auto-tls': {
    read: flag,
    help: 'use a self-signed certificate for clients: it encrypts, but does not authenticate',
  },
  'peer-cert-file': {
    read: file,
    argument: 'file',
    option: 'tls.certFile',
    help: 'certificate of the peer port, also used to connect to peers',
  },
  'peer-key-file': {
    read: file,
    argument: 'file',
    option: 'tls.keyFile',
    help: 'private key for --peer-cert-file',
  },
  'peer-trusted-ca-file': {
    read: file,
    argument: 'file',
    option: 'tls.caFile',
    help: 'require peer certificates signed by these authorities',
  },
  'peer-client-cert-auth': {
    read: flag,
    help: "require peer certificates; without --peer-trusted-ca-file, signed by the system's authorities",
  },
  'peer-client-cert-file': {
    read: file,
    argument: 'file',
    help: 'separate certificate to connect to peers',
  },
  'peer-client-key-file': {
    read: file,
    argument: 'file',
    help: 'private key for --peer-client-cert-file',
  },
  'peer-cert-allowed-hostname': {
    read: list,
    argument: 'names',
    help: 'accept only peer certificates for these hosts, comma-separated',
    shown: 'any',
  },
  'peer-cert-allowed-cn': {
    read: list,
    argument: 'names',
    help: 'accept only peer certificates with these common names, comma-separated',
    shown: 'any',
  },
  'peer-crl-file': {
    read: file,
    argument: 'file',
    help: 'list of revoked peer certificates (CRL)',
  },
  'peer-skip-client-san-verification': {
    read: flag,
    help: 'accept peers from addresses that are not in their certificate',
  },
  'peer-auto-tls': {
    read: flag,
    help: 'use a self-signed certificate for peers: it encrypts, but does not authenticate',
  },
  'self-signed-cert-validity': {
    read: whole(1, 100, 'years'),
    argument: 'years',
    help: 'years for which a new self-signed certificate is valid',
    default: 1,
  },
  'tls-min-version': {
    read: tlsVersion,
    argument: 'version',
    help: 'oldest TLS version: TLS1.2 or TLS1.3',
    default: 'TLS1.2',
  },
  'tls-max-version': {
    read: tlsVersion,
    argument: 'version',
    help: 'newest TLS version: TLS1.2 or TLS1.3',
    default: 'TLS1.3',
  },
  'cipher-suites': {
    read: cipherSuites,
    argument: 'names',
    help: "cipher suites for TLS 1.2, with Go's names, comma-separated",
    shown: "Node's",
  },
  protocol: {
    heading: 'Protocol and authentication:',
    read: choice(['raft', 'pbft']),
    argument: 'name',
    option: 'protocol',
    help: 'consensus protocol: raft or pbft',
    default: 'raft',
    page: 'operating.md#a-pbft-cluster',
  },
  'cluster-file': {
    read: file,
    argument: 'file',
    option: 'pbft.clusterFile',
    help: 'PBFT: public keys of the replicas and clients',
  },
  'signing-key-file': {
    read: file,
    argument: 'file',
    option: 'pbft.keyFile',
    help: "PBFT: this replica's private key",
  },
  'client-signing-key-file': {
    read: file,
    argument: 'file',
    option: 'pbft.clientKeyFile',
    help: "PBFT: private key of a client, which signs the requests of this node's etcd API",
    shown: 'none; there is no etcd API',
  },
  'cluster-secret-file': {
    read: file,
    argument: 'file',
    option: 'clusterSecretFile',
    help: 'Raft: shared secret by which members authenticate each other',
    shown: 'none',
    page: 'tls.md#a-shared-secret',
  },
  'peer-auth': {
    read: choice(['required', 'optional']),
    argument: 'mode',
    option: 'peerAuth',
    help: 'required, or optional to accept members without the secret while you introduce it',
    shown: 'required with --cluster-secret-file',
  },
  'initial-root-password-file': {
    heading: 'Users:',
    read: file,
    argument: 'file',
    help: 'Raft: file with the password of root; a new cluster then starts with users turned on',
    shown: 'none',
    page: 'users.md',
  },
  'auth-token': {
    read: text('simple or jwt,...'),
    argument: 'kind',
    help: 'kind of login token: simple, or jwt,priv-key=FILE,pub-key=FILE,sign-method=RS256,ttl=10m',
    default: 'simple',
  },
  'auth-token-ttl': {
    read: whole(1, 10_000_000, 's'),
    argument: 's',
    help: 'seconds for which a simple token stays valid after its last use',
    default: DEFAULT_USERS.tokenTtlMs / 1_000,
  },
  'bcrypt-cost': {
    read: whole(4, 31, 'rounds as a power of 2'),
    argument: 'n',
    help: 'cost of hashing a password, 4 to 31; each step doubles the time',
    default: DEFAULT_USERS.bcryptCost,
    key: 'users.bcryptCost',
  },
  'election-timeout': {
    heading: 'Timing and limits:',
    read: whole(10, 50_000, 'ms'),
    argument: 'ms',
    help: 'milliseconds without word from a leader before an election; the same on all nodes',
    default: DEFAULT_TIMING.electionTimeoutMs,
    key: 'timing.electionTimeoutMs',
    page: 'raft.md#timeouts',
  },
  'heartbeat-interval': {
    read: whole(1, 10_000, 'ms'),
    argument: 'ms',
    help: "milliseconds between the leader's heartbeats",
    default: DEFAULT_TIMING.heartbeatMs,
    key: 'timing.heartbeatMs',
  },
  'leader-priority': {
    read: whole(0, LEADER_PRIORITY_MAX, 'points'),
    argument: 'n',
    option: 'leaderPriority',
    help: 'Raft: a leader hands over to a healthy voter with a higher priority, 0 to 1000',
    default: 0,
    page: 'failover.md#leader-priorities',
  },
  'snapshot-count': {
    read: whole(1, 100_000_000, 'entries'),
    argument: 'entries',
    help: 'log entries between snapshots; with PBFT the same on all replicas',
    default: DEFAULT_LIMITS.snapshotEntries,
    key: 'limits.snapshotEntries',
  },
  'snapshot-catchup-entries': {
    read: orDefault(whole(0, 100_000_000, 'entries')),
    argument: 'entries',
    help: 'entries kept after a snapshot for slow followers, up to half of --snapshot-count',
    default: DEFAULT_LIMITS.keepEntries,
    key: 'limits.keepEntries',
  },
  'quota-backend-bytes': {
    read: quota,
    argument: 'bytes',
    option: 'limits.quotaBytes',
    help: 'writes are rejected when the store is larger; negative: unlimited',
    shown: 'depends on the memory, at most 2 GiB',
    page: 'sizing.md#memory',
  },
  'max-client-connections': {
    read: whole(1, 1_000_000, 'connections'),
    argument: 'count',
    help: 'maximum number of client connections; probes are still answered',
    shown: 'what the limit on open files allows, such as 704 with 1,024 files; at most 65,536',
    key: 'limits.connectionsMax',
  },
  'max-concurrent-streams': {
    read: orDefault(whole(0, 2 ** 32 - 1, 'streams')),
    argument: 'count',
    help: 'maximum number of concurrent calls per connection; clients queue more',
    default: DEFAULT_LIMITS.streamsPerConnectionMax,
    key: 'limits.streamsPerConnectionMax',
  },
  'auto-compaction-mode': {
    read: choice(['periodic', 'revision']),
    argument: 'mode',
    help: 'periodic (by time) or revision (by number)',
    default: 'periodic',
  },
  'auto-compaction-retention': {
    read: retention,
    argument: 'what',
    option: 'limits.autoCompaction',
    help: 'history to keep: a duration such as 5m, whole hours, or in revision mode a number of revisions; 0: all',
    default: '0',
  },
  'watch-progress-notify-interval': {
    read: interval,
    argument: 'duration',
    help: 'interval of progress notifications for idle watches',
    default: DEFAULT_LIMITS.watchProgressMs,
    key: 'limits.watchProgressMs',
  },
  'corrupt-check-time': {
    read: checkTime,
    argument: 'duration',
    option: 'stateCheckMs',
    help: 'Raft: time between comparisons of the states of all members; 0: never',
    default: STATE_CHECK_MS,
    page: 'members.md#a-member-with-another-state',
  },
  'recorder-bytes': {
    read: whole(0, RECORDER_BYTES_MAX, 'bytes'),
    argument: 'bytes',
    help: 'memory for the recording of incidents; 0: none are recorded',
    default: RECORDER_BYTES,
    key: 'limits.recorderBytes',
    page: 'incidents.md',
  },
  'log-format': {
    heading: 'Log:',
    read: choice(['quorate', 'json', 'console']),
    argument: 'format',
    help: "quorate, or etcd's formats json and console",
    default: DEFAULT_LOG.format,
    shown: 'quorate; json in bin/etcd',
    page: 'logs.md',
  },
  'log-level': {
    read: level,
    argument: 'level',
    help: 'lowest level that is logged: debug, info, warn, error, panic or fatal',
    default: DEFAULT_LOG.level,
  },
  'log-outputs': {
    read: list,
    argument: 'outputs',
    help: 'stderr, stdout, systemd/journal or files, comma-separated',
    shown: 'stderr',
  },
  'enable-log-rotation': {
    read: flag,
    help: 'rename the files of --log-outputs when they are full',
  },
  'log-rotation-config-json': {
    read: parseRotation,
    argument: 'json',
    help: 'maxsize (MiB), maxage (days), maxbackups, localtime and compress, as in etcd',
    shown: '{"maxsize":100}',
  },
  'warning-apply-duration': {
    read: orDefault(slowAfter),
    argument: 'duration',
    help: 'warn of an entry that takes longer to apply',
    default: DEFAULT_SLOW.applyMs,
    key: 'slow.applyMs',
  },
  'warning-unary-request-duration': {
    read: orDefault(slowAfter),
    argument: 'duration',
    help: 'warn of a request that takes longer to answer',
    default: DEFAULT_SLOW.requestMs,
    key: 'slow.requestMs',
  },
  'host-whitelist': {
    heading: 'HTTP/1.1 and other options:',
    read: list,
    argument: 'names',
    option: 'http.hosts',
    help: 'further host names accepted in HTTP/1.1 requests without TLS, comma-separated; *: any',
    shown: 'those in the URLs of this node',
  },
  cors: {
    read: list,
    argument: 'origins',
    option: 'http.origins',
    help: 'origins of web pages that may send requests, as https://host:port, comma-separated; *: any',
    shown: 'none',
    page: 'etcd-compatibility.md#json-over-http11',
  },
  dashboard: {
    read: choice(['off', 'read', 'write']),
    argument: 'off|read|write',
    option: 'dashboard',
    help: 'what the web page at the client port may do: off, read or write',
    default: DEFAULT_DASHBOARD,
    page: 'dashboard.md',
  },
  'enable-fault-injection': {
    read: flag,
    option: 'enableFaultInjection',
    help: 'let clients inject faults, for tests only',
    page: 'faults.md',
  },
  insecure: {
    read: flag,
    help: 'let other machines use the client and peer ports without authentication',
  },
} as const satisfies Record<string, Setting>
