/** The options of an embedded node: what a caller may pass, and the checked configuration made of it. */
import { resolve as absolute } from 'node:path'
import type { Log } from '../base/log.js'
import { isNodeId } from '../consensus/ids.js'
import type { ProtocolName } from '../consensus/protocols.js'
import type { StateMachine } from '../machine/state-machine.js'
import { NodeError } from '../replica/errors.js'
import {
  type Address,
  checkConfig,
  DEFAULT_CLUSTER_TOKEN,
  DEFAULT_DASHBOARD,
  DEFAULT_HTTP,
  DEFAULT_LIMITS,
  DEFAULT_TIMING,
  LEADER_PRIORITY_MAX,
  type NodeConfig,
  type NodeLimits,
  type Timing,
  tickOf,
} from './config.js'
import { type PbftFiles, readKeys } from './protocols/key-files.js'
import { readPeerAuth } from './protocols/stream-proof.js'

export interface NodeOptions {
  /**
   * 1 to 253 letters, digits, `.`, `_`, `-` and single spaces; with PBFT up to 63, without spaces.
   */
  readonly name: string
  /** Created if it does not exist. Only one process can use it at a time. */
  readonly dataDir: string
  /**
   * `host:port` on which the other members reach this node. Port 0 is refused because the others
   * must know the port.
   */
  readonly listenPeer: string
  /** Name and `host:port` of every initial member, including this node. */
  readonly peers: Readonly<Record<string, string>>
  /** Default: raft. */
  readonly protocol?: ProtocolName
  /** Required for PBFT: the cluster file and this node's keys. */
  readonly pbft?: PbftFiles
  /** Default: the built-in key-value store. */
  readonly machine?: StateMachine
  /** `host:port` for gRPC clients. Without it the node has no client port. */
  readonly listenClient?: string
  readonly clusterToken?: string
  /**
   * Raft only: a file with a secret that all members share, created by `quorate pki`. A node
   * without the secret cannot take part. If this is not set, everyone who can reach `listenPeer` is
   * trusted.
   */
  readonly clusterSecretFile?: string
  /**
   * `optional` also admits members that do not prove that they have the secret. Use it only while
   * the secret is being introduced.
   */
  readonly peerAuth?: 'required' | 'optional'
  /** TLS on both ports and for connections to the other members, which all need it too. */
  readonly tls?: NodeTlsFiles
  /**
   * Raft only: a leader hands over to a healthy voter with a higher priority, once that has kept up
   * for five election timeouts. A whole number from 0 (the default) to 1,000.
   */
  readonly leaderPriority?: number
  /** Whether `submit` works on any member. By default Raft's followers reject it with `NotLeader`. */
  readonly forward?: boolean
  readonly timing?: Partial<Timing>
  readonly limits?: Partial<NodeLimits>
  readonly log?: Log
}

/**
 * Files in PEM, such as those of `quorate pki`. They are read again when they change.
 *
 *     const tls = { certFile: 'n1.crt', keyFile: 'n1.tls.key', caFile: 'ca.crt' }
 */
export interface NodeTlsFiles {
  /** This node's certificate, as a server and as a client. It names the node's hosts. */
  readonly certFile: string
  readonly keyFile: string
  /** Members and clients can connect only with a certificate of these authorities. */
  readonly caFile: string
  /**
   * For a cluster that goes over from plaintext, member by member: `prefer` on all of them, then
   * `accept`, then neither. With both, the ports also take plaintext connections, from anybody; with
   * `prefer`, the node itself connects to the other members in plaintext.
   */
  readonly plaintext?: 'prefer' | 'accept'
}

/** Throws NodeError for options that no node could run with. */
export function toConfig(options: NodeOptions): NodeConfig {
  const names = Object.keys(options.peers)
  for (const name of names)
    if (!isNodeId(name)) throw usage(`${JSON.stringify(name)} is no node name`)
  if (!names.includes(options.name))
    throw usage(`name: expected a key of peers (${names.join(', ')}), got ${options.name}`)
  const { tls } = options
  const listenPeer = parse(options.listenPeer, 'listenPeer')
  if (listenPeer.port === 0)
    throw usage('listenPeer: port 0 is refused, for the peers must know it')
  const { heartbeatMs, electionTimeoutMs } = withDefaults(DEFAULT_TIMING, options.timing)
  const timing = {
    tickMs: options.timing?.tickMs ?? tickOf(heartbeatMs),
    heartbeatMs,
    electionTimeoutMs,
  }
  const protocol = protocolOf(options)
  const pbft = options.pbft === undefined ? null : readKeys(options.pbft, names)
  const config: NodeConfig = {
    name: options.name,
    protocol,
    pbft: pbft === null ? null : pbft.keys,
    peerAuth: readPeerAuth(protocol, options.clusterSecretFile, options.peerAuth),
    // Resolved now because the program may change its working directory later.
    dataDir: absolute(options.dataDir),
    listenPeers: listenedAs(listenPeer, tls),
    listenClients:
      options.listenClient === undefined
        ? []
        : listenedAs(parse(options.listenClient, 'listenClient'), tls),
    listenMetrics: [],
    advertiseClients: [],
    initialCluster: Object.entries(options.peers).map(([name, text]) => ({
      name,
      address: {
        ...parse(text, `peers.${name}`),
        ...(tls === undefined || tls.plaintext === 'prefer' ? {} : { secure: true }),
      },
    })),
    clusterToken: pbft?.token ?? options.clusterToken ?? DEFAULT_CLUSTER_TOKEN,
    enableFaultInjection: false,
    ...(tls === undefined ? {} : tlsOf(tls)),
    http: DEFAULT_HTTP,
    dashboard: DEFAULT_DASHBOARD,
    timing,
    leaderPriority: priorityOf(options),
    limits: withDefaults(DEFAULT_LIMITS, options.limits),
  }
  checkConfig(config)
  return config
}

/** One port speaks plaintext and TLS if it is listed as both. */
function listenedAs(address: Address, tls: NodeTlsFiles | undefined): Address[] {
  if (tls === undefined) return [address]
  const secure: Address = { ...address, secure: true }
  // No client knows a free port from before.
  return tls.plaintext === undefined || address.port === 0 ? [secure] : [address, secure]
}

function tlsOf({
  certFile,
  keyFile,
  caFile,
  plaintext = 'accept',
}: NodeTlsFiles): Pick<NodeConfig, 'tls' | 'peerTls'> {
  if (plaintext !== 'prefer' && plaintext !== 'accept')
    throw usage(`tls.plaintext: expected prefer or accept, got ${JSON.stringify(plaintext)}`)
  for (const [name, file] of Object.entries({ certFile, keyFile, caFile }))
    if (typeof file !== 'string' || file === '') throw usage(`tls.${name}: expected a file`)
  const tls = {
    certFile: absolute(certFile),
    keyFile: absolute(keyFile),
    trustedCaFile: absolute(caFile),
    clientAuth: true,
    allowedNames: [],
    allowedHosts: [],
    rules: {},
  }
  return { tls, peerTls: { ...tls, skipVerify: false, skipAddressCheck: false } }
}

function protocolOf({ protocol = 'raft', pbft }: NodeOptions): ProtocolName {
  if (protocol !== 'raft' && protocol !== 'pbft')
    throw usage(`protocol: expected raft or pbft, got ${JSON.stringify(protocol)}`)
  if (protocol === 'pbft' && pbft === undefined)
    throw usage('pbft: protocol pbft needs a cluster file and a key file')
  // Someone who passes keys expects Byzantine fault tolerance, which Raft does not have.
  if (protocol === 'raft' && pbft !== undefined)
    throw usage("pbft: Raft has no keys; did you mean protocol: 'pbft'?")
  return protocol
}

function priorityOf({ protocol, leaderPriority = 0 }: NodeOptions): number {
  if (
    !Number.isInteger(leaderPriority) ||
    leaderPriority < 0 ||
    leaderPriority > LEADER_PRIORITY_MAX
  )
    throw usage(
      `leaderPriority: expected a whole number from 0 to ${LEADER_PRIORITY_MAX}, got ${leaderPriority}`,
    )
  if (protocol === 'pbft' && leaderPriority > 0)
    throw usage('leaderPriority: with PBFT the view determines the primary')
  return leaderPriority
}

/** Applies defaults; a property that is set to undefined counts as not given. */
function withDefaults<T extends object>(defaults: T, given: Partial<T> = {}): T {
  const set = Object.entries(given).filter(([, value]) => value !== undefined)
  return { ...defaults, ...Object.fromEntries(set) }
}

function parse(text: string, what: string): Address {
  const match = /^(.+):([0-9]{1,5})$/.exec(text)
  const port = Number(match?.[2])
  if (match?.[1] === undefined || port > 65_535)
    throw usage(`${what}: expected host:port, got ${JSON.stringify(text)}`)
  return { host: match[1].replace(/^\[(.*)\]$/, '$1'), port }
}

function usage(message: string): NodeError {
  return new NodeError(2, message)
}
