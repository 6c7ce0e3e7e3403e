/**
 * The flags of `serve`. They have etcd's names where they mean the same, and can also be set in the
 * environment or a file.
 */
import { type Command, Option } from 'commander'
import { ETCD_FLAGS, plainName } from './etcd-flags.js'

export interface ServeFlag {
  /** Also the key in the YAML file. */
  readonly name: string
  /** Null for a switch. */
  readonly argument: string | null
  readonly description: string
  readonly shownDefault?: string
  /** Heading of this flag and the following ones in the help. */
  readonly heading?: string
}

export const SERVE_FLAGS: readonly ServeFlag[] = [
  { name: 'name', argument: 'name', description: 'name of this node', shownDefault: 'default' },
  {
    name: 'data-dir',
    argument: 'dir',
    description: 'data directory',
    shownDefault: 'NAME.quorate',
  },
  {
    name: 'listen-client-urls',
    argument: 'urls',
    description: 'where clients connect, comma-separated',
    shownDefault: 'http://127.0.0.1:2379',
  },
  {
    name: 'listen-peer-urls',
    argument: 'urls',
    description: 'where other nodes connect, comma-separated',
    shownDefault: 'http://127.0.0.1:2380',
  },
  {
    name: 'listen-metrics-urls',
    argument: 'urls',
    description: 'separate addresses with only /metrics and health checks',
    shownDefault: 'none; the client port also has them',
  },
  {
    name: 'listen-client-http-urls',
    argument: 'urls',
    description: 'further addresses for clients, as in etcd',
    shownDefault: 'none',
  },
  {
    name: 'advertise-client-urls',
    argument: 'urls',
    description: 'client URLs that this node announces',
    shownDefault: 'same as --listen-client-urls',
  },
  {
    name: 'initial-advertise-peer-urls',
    argument: 'urls',
    description: 'peer URLs that this node announces',
    shownDefault: 'as in --initial-cluster, or same as --listen-peer-urls',
  },
  {
    name: 'initial-cluster',
    argument: 'members',
    description: 'name=url of every initial member, comma-separated',
    shownDefault: 'only this node',
  },
  {
    name: 'initial-cluster-state',
    argument: 'state',
    description: 'new, or existing to join or restart',
    shownDefault: 'new',
  },
  {
    name: 'initial-cluster-token',
    argument: 'token',
    description: 'name of the cluster; nodes with another one are refused',
    shownDefault: 'quorate-cluster',
  },
  {
    name: 'first-start',
    argument: 'all|majority',
    description: 'the initial members that a new Raft cluster needs',
    shownDefault: 'all; majority in bin/etcd',
  },
  {
    name: 'join-token-file',
    argument: 'file',
    description:
      'for a new member: file with the token that `quorate member add` printed; or set QUORATE_JOIN_TOKEN',
  },
  {
    name: 'force-new-cluster',
    argument: null,
    description: 'continue alone with the data of this node, if the majority is lost permanently',
  },
  {
    name: 'discovery-srv',
    heading: 'Discovery, in place of --initial-cluster:',
    argument: 'domain',
    description: 'domain whose SRV records list the initial members',
  },
  {
    name: 'discovery-srv-name',
    argument: 'suffix',
    description: 'use the records _etcd-server-SUFFIX',
  },
  {
    name: 'discovery-token',
    argument: 'token',
    description: 'name of this cluster in a discovery service',
  },
  {
    name: 'discovery-endpoints',
    argument: 'urls',
    description: 'the discovery service, comma-separated',
  },
  {
    name: 'discovery-cacert',
    argument: 'file',
    description: "authorities of the service's certificate",
  },
  { name: 'discovery-cert', argument: 'file', description: 'client certificate for the service' },
  { name: 'discovery-key', argument: 'file', description: 'private key for --discovery-cert' },
  {
    name: 'discovery-insecure-skip-tls-verify',
    argument: null,
    description: 'accept any certificate of the service',
  },
  { name: 'discovery-user', argument: 'name', description: 'user in the service' },
  {
    name: 'discovery-password',
    argument: 'password',
    description: 'its password; better set ETCD_DISCOVERY_PASSWORD',
  },
  {
    name: 'cert-file',
    heading: 'TLS:',
    argument: 'file',
    description: 'certificate of the client port, for https:// URLs',
  },
  {
    name: 'key-file',
    argument: 'file',
    description: 'private key for --cert-file',
  },
  {
    name: 'trusted-ca-file',
    argument: 'file',
    description: 'require client certificates signed by these authorities',
  },
  {
    name: 'client-cert-auth',
    argument: null,
    description:
      "require client certificates; without --trusted-ca-file, signed by the system's authorities",
  },
  {
    name: 'client-cert-allowed-hostname',
    argument: 'names',
    description: 'accept only client certificates for these hosts, comma-separated',
    shownDefault: 'any',
  },
  {
    name: 'client-cert-allowed-cn',
    argument: 'names',
    description: 'accept only client certificates with these common names, comma-separated',
    shownDefault: 'any',
  },
  {
    name: 'client-crl-file',
    argument: 'file',
    description: 'list of revoked client certificates (CRL)',
  },
  {
    name: 'client-cert-file',
    argument: 'file',
    description: 'separate certificate to connect to the client port of other members',
  },
  {
    name: 'client-key-file',
    argument: 'file',
    description: 'private key for --client-cert-file',
  },
  {
    name: 'auto-tls',
    argument: null,
    description:
      'use a self-signed certificate for clients: it encrypts, but does not authenticate',
  },
  {
    name: 'peer-cert-file',
    argument: 'file',
    description: 'certificate of the peer port, also used to connect to peers',
  },
  { name: 'peer-key-file', argument: 'file', description: 'private key for --peer-cert-file' },
  {
    name: 'peer-trusted-ca-file',
    argument: 'file',
    description: 'require peer certificates signed by these authorities',
  },
  {
    name: 'peer-client-cert-auth',
    argument: null,
    description:
      "require peer certificates; without --peer-trusted-ca-file, signed by the system's authorities",
  },
  {
    name: 'peer-client-cert-file',
    argument: 'file',
    description: 'separate certificate to connect to peers',
  },
  {
    name: 'peer-client-key-file',
    argument: 'file',
    description: 'private key for --peer-client-cert-file',
  },
  {
    name: 'peer-cert-allowed-hostname',
    argument: 'names',
    description: 'accept only peer certificates for these hosts, comma-separated',
    shownDefault: 'any',
  },
  {
    name: 'peer-cert-allowed-cn',
    argument: 'names',
    description: 'accept only peer certificates with these common names, comma-separated',
    shownDefault: 'any',
  },
  {
    name: 'peer-crl-file',
    argument: 'file',
    description: 'list of revoked peer certificates (CRL)',
  },
  {
    name: 'peer-skip-client-san-verification',
    argument: null,
    description: 'accept peers from addresses that are not in their certificate',
  },
  {
    name: 'peer-auto-tls',
    argument: null,
    description: 'use a self-signed certificate for peers: it encrypts, but does not authenticate',
  },
  {
    name: 'self-signed-cert-validity',
    argument: 'years',
    description: 'validity of new self-signed certificates',
    shownDefault: '1',
  },
  {
    name: 'tls-min-version',
    argument: 'version',
    description: 'oldest TLS version: TLS1.2 or TLS1.3',
    shownDefault: 'TLS1.2',
  },
  {
    name: 'tls-max-version',
    argument: 'version',
    description: 'newest TLS version: TLS1.2 or TLS1.3',
    shownDefault: 'TLS1.3',
  },
  {
    name: 'cipher-suites',
    argument: 'names',
    description: "cipher suites for TLS 1.2, with Go's names, comma-separated",
    shownDefault: "Node's",
  },
  {
    name: 'protocol',
    heading: 'Protocol and authentication:',
    argument: 'name',
    description: 'consensus protocol: raft or pbft',
    shownDefault: 'raft',
  },
  {
    name: 'cluster-file',
    argument: 'file',
    description: 'PBFT: public keys of the replicas and clients',
  },
  { name: 'signing-key-file', argument: 'file', description: "PBFT: this replica's private key" },
  {
    name: 'client-signing-key-file',
    argument: 'file',
    description: "PBFT: private key of a client, which signs the requests of this node's etcd API",
    shownDefault: 'none; there is no etcd API',
  },
  {
    name: 'cluster-secret-file',
    argument: 'file',
    description: 'Raft: shared secret by which members authenticate each other',
    shownDefault: 'none',
  },
  {
    name: 'peer-auth',
    argument: 'mode',
    description: 'required, or optional during an upgrade: also accept members without the secret',
    shownDefault: 'required with --cluster-secret-file',
  },
  {
    name: 'initial-root-password-file',
    heading: 'Users:',
    argument: 'file',
    description: 'a new cluster has the user root with this password, and users are on',
    shownDefault: 'none',
  },
  {
    name: 'auth-token',
    argument: 'kind',
    description: 'simple, or jwt,priv-key=FILE,pub-key=FILE,sign-method=RS256,ttl=10m',
    shownDefault: 'simple',
  },
  {
    name: 'auth-token-ttl',
    argument: 's',
    description: 'time that a simple token stays valid after its last use',
    shownDefault: '300',
  },
  {
    name: 'bcrypt-cost',
    argument: 'n',
    description: 'a password takes 2^n rounds of bcrypt, 4 to 31',
    shownDefault: '10',
  },
  {
    name: 'election-timeout',
    heading: 'Timing and limits:',
    argument: 'ms',
    description: 'time without a leader before an election',
    shownDefault: '1000',
  },
  {
    name: 'heartbeat-interval',
    argument: 'ms',
    description: "interval of the leader's heartbeats",
    shownDefault: '100',
  },
  {
    name: 'snapshot-count',
    argument: 'entries',
    description: 'log entries between snapshots; with PBFT the same on all replicas',
    shownDefault: '10000',
  },
  {
    name: 'snapshot-catchup-entries',
    argument: 'entries',
    description: 'entries kept after a snapshot for slow followers, up to half of --snapshot-count',
    shownDefault: '5000',
  },
  {
    name: 'quota-backend-bytes',
    argument: 'bytes',
    description: 'writes are rejected when the store is larger; negative: unlimited',
    shownDefault: 'depends on the memory, at most 2 GiB',
  },
  {
    name: 'max-client-connections',
    argument: 'count',
    description: 'maximum number of client connections',
    shownDefault: 'depends on the limit of open files',
  },
  {
    name: 'max-concurrent-streams',
    argument: 'count',
    description: 'maximum number of concurrent calls per connection; clients queue more',
    shownDefault: '1024',
  },
  {
    name: 'auto-compaction-mode',
    argument: 'mode',
    description: 'periodic (by time) or revision (by number)',
    shownDefault: 'periodic',
  },
  {
    name: 'auto-compaction-retention',
    argument: 'what',
    description: 'history to keep: 5m, 1 (hours), or a number of revisions; 0: all',
    shownDefault: '0',
  },
  {
    name: 'watch-progress-notify-interval',
    argument: 'duration',
    description: 'interval of progress notifications for idle watches',
    shownDefault: '10m',
  },
  {
    name: 'corrupt-check-time',
    argument: 'duration',
    description: 'between comparisons of the state of all members; 0: never',
    shownDefault: '1m',
  },
  {
    name: 'recorder-bytes',
    argument: 'bytes',
    description: 'memory for the recording of incidents; 0: none are recorded',
    shownDefault: '16777216',
  },
  {
    name: 'log-format',
    heading: 'Log:',
    argument: 'format',
    description: "quorate, or etcd's formats json and console",
    shownDefault: 'quorate; json in bin/etcd',
  },
  {
    name: 'log-level',
    argument: 'level',
    description: 'lowest level that is logged: debug, info, warn, error, panic or fatal',
    shownDefault: 'info',
  },
  {
    name: 'log-outputs',
    argument: 'outputs',
    description: 'stderr, stdout, systemd/journal or files, comma-separated',
    shownDefault: 'stderr',
  },
  {
    name: 'enable-log-rotation',
    argument: null,
    description: 'rename the files of --log-outputs when they are full',
  },
  {
    name: 'log-rotation-config-json',
    argument: 'json',
    description: 'maxsize (MiB), maxage (days), maxbackups, localtime and compress, as in etcd',
    shownDefault: '{"maxsize":100}',
  },
  {
    name: 'warning-apply-duration',
    argument: 'duration',
    description: 'warn of an entry that takes longer to apply',
    shownDefault: '100ms',
  },
  {
    name: 'warning-unary-request-duration',
    argument: 'duration',
    description: 'warn of a request that takes longer to answer',
    shownDefault: '300ms',
  },
  {
    name: 'host-whitelist',
    heading: 'HTTP/1.1 and other options:',
    argument: 'names',
    description: 'host names accepted in HTTP/1.1 requests, comma-separated; *: any',
    shownDefault: 'those in the URLs of this node',
  },
  {
    name: 'cors',
    argument: 'origins',
    description:
      'origins of web pages that may send requests, as https://host:port, comma-separated; *: any',
    shownDefault: 'none',
  },
  {
    name: 'dashboard',
    argument: 'off|read|write',
    description: 'what the web page at the client port permits',
    shownDefault: 'read',
  },
  {
    name: 'enable-fault-injection',
    argument: null,
    description: 'let clients inject faults, for tests only',
  },
  {
    name: 'insecure',
    argument: null,
    description: 'accept other machines without client certificates',
  },
]

export function envNameOf(flag: string, prefix = 'QUORATE'): string {
  return `${prefix}_${flag.replaceAll('-', '_').toUpperCase()}`
}

function etcdOption(name: string): Option {
  const today = plainName(name)
  const option = new Option(`--${name} [value]`, `older name of --${today}`)
  if (today !== name) option.env(envNameOf(name))
  return option.hideHelp(today === name || name.startsWith('experimental-'))
}

/** `args` are those of the command line. */
export function addServeOptions(command: Command, args: readonly string[]): Command {
  for (const { name, argument, description, shownDefault, heading } of SERVE_FLAGS) {
    if (heading !== undefined) command.optionsGroup(heading)
    const text = shownDefault === undefined ? description : `${description} (${shownDefault})`
    const flags = argument === null ? `--${name}` : `--${name} <${argument}>`
    command.addOption(new Option(flags, text).env(envNameOf(name)))
  }
  // No help shows the flags without another name, so they are added if they are given.
  const given = new Set(args.map((word) => word.split('=', 1)[0]))
  // etcd's switches accept a value only after `=`, so it is optional.
  for (const name of ETCD_FLAGS)
    if (plainName(name) !== name || given.has(`--${name}`)) command.addOption(etcdOption(name))
  command.addOption(new Option('--etcd-defaults', 'set by bin/etcd').hideHelp())
  command.addHelpText(
    'after',
    '\nOther flags of etcd are accepted. They have no effect or are refused, with a message that says why.',
  )
  return command.addOption(
    new Option(
      '--config-file <file>',
      'YAML file with these names; flags and environment variables take precedence',
    ).env('QUORATE_CONFIG_FILE'),
  )
}
