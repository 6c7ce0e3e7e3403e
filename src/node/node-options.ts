/** The options of an embedded node: what a caller may pass, and the checked configuration made of it. */
import { existsSync } from 'node:fs'
import { resolve as absolute } from 'node:path'
import type { Log } from '../base/log.js'
import { isNodeId } from '../consensus/ids.js'
import type { ProtocolName } from '../consensus/protocols.js'
import { parseJoinToken } from '../crypto/join-token.js'
import type { StateMachine } from '../machine/state-machine.js'
import { NodeError } from '../replica/errors.js'
import { withAutoJoin } from './auto-join/settings.js'
import {
  type Address,
  checkConfig,
  DEFAULT_CLUSTER_TOKEN,
  DEFAULT_DASHBOARD,
  DEFAULT_HTTP,
  DEFAULT_LIMITS,
  DEFAULT_SLOW,
  DEFAULT_TIMING,
  DEFAULT_USERS,
  type HttpCallers,
  type NodeConfig,
  type NodeLimits,
  type SlowWork,
  type Timing,
  tickOf,
} from './config.js'
import { hasMemberData } from './data/data-dir.js'
import { checkOptions, nameOptionsIn, warnProgram } from './embedded/option-check.js'
import { VOTE_FILE } from './members/first-start.js'
import { endpointOf } from './ports/addresses.js'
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
  /** `host:port` at which clients reach this node, if that is not `listenClient`. */
  readonly advertiseClient?: string
  /** `host:port` with only metrics and health checks. It needs `listenClient`. */
  readonly listenMetrics?: string
  /** Tells clusters with the same members apart. All initial members need the same one. */
  readonly clusterToken?: string
  /**
   * Raft: a node with an empty directory joins as the member that this token was made for. Later
   * starts ignore it. Default: the variable QUORATE_JOIN_TOKEN.
   */
  readonly joinToken?: string | undefined
  /** Raft: with `existing`, a node with an empty directory joins even without a token. */
  readonly clusterState?: 'new' | 'existing'
  /** Raft: the initial members that a new cluster needs. Default: all. */
  readonly firstStart?: 'all' | 'majority'
  /**
   * Raft: continues alone with the data of this node, after the majority is lost permanently. It
   * works once in a directory.
   */
  readonly forceNewCluster?: boolean
  /**
   * A backup with which a new cluster begins. Each initial member needs the same file, and an empty
   * directory. Later starts ignore it. With `autoJoin`, only the first member by name reads it.
   */
  readonly restoreFrom?: string | undefined
  /** The restored store continues so many revisions later, without its history. Default: 0. */
  readonly restoreBumpRevision?: number
  /**
   * Raft: a node without data asks `peers`, and joins as a new member, in place of a lost one of its
   * name. `createNode` waits until it is admitted. It needs `clusterSecretFile` or `tls`.
   */
  readonly autoJoin?: boolean
  /** With `autoJoin`, for the first installation: forms or restores a cluster if no peer knows one. */
  readonly bootstrap?: boolean
  /** Ends the wait of `autoJoin`: `createNode` rejects with its reason. It does not close a node. */
  readonly signal?: AbortSignal
  /** Time between two comparisons of the members' states; 0: never. Default: a minute. */
  readonly stateCheckMs?: number
  /** The node warns if no member has saved a backup for so long. Default 0: it never does. */
  readonly backupMaxAgeMs?: number
  /** What the web page at the client port permits. Default: read. */
  readonly dashboard?: 'off' | 'read' | 'write'
  /** The host names and origins from which HTTP requests are accepted. */
  readonly http?: Partial<HttpCallers>
  /** The durations from which work is logged as slow. */
  readonly slow?: Partial<SlowWork>
  /** The cost of hashing a password. */
  readonly users?: { readonly bcryptCost?: number }
  /** Lets clients inject faults. For tests only. */
  readonly enableFaultInjection?: boolean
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
  /** Heartbeats and timeouts. docs/flags.md has the defaults. */
  readonly timing?: Partial<Timing>
  /** Sizes, quota and compaction. docs/flags.md has the defaults. */
  readonly limits?: Partial<NodeLimits>
  /** Receives the node's log lines. Default: no log. */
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

/** Throws NodeError for options that no node could run with, and warns of unknown ones. */
export function toConfig(options: NodeOptions): NodeConfig {
  for (const warning of checkOptions(options)) warnProgram(options.log, warning)
  for (const option of ['dataDir', 'listenPeer', 'peers'] as const)
    if (options[option] === undefined) throw usage(`${option}: it is missing`)
  const names = Object.keys(options.peers)
  for (const name of names)
    if (!isNodeId(name)) throw usage(`${JSON.stringify(name)} is no node name`)
  const isMember = options.pbft === undefined && hasMemberData(options.dataDir)
  if (!names.includes(options.name) && !(isMember && typeof options.name === 'string'))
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
    ...clientPortsOf(options),
    ...joiningOf(options),
    initialCluster: Object.entries(options.peers).map(([name, text]) => ({
      name,
      address: {
        ...parse(text, `peers.${name}`),
        ...(tls === undefined || tls.plaintext === 'prefer' ? {} : { secure: true }),
      },
    })),
    clusterToken: pbft?.token ?? options.clusterToken ?? DEFAULT_CLUSTER_TOKEN,
    enableFaultInjection: options.enableFaultInjection ?? false,
    ...(tls === undefined ? {} : tlsOf(tls)),
    http: withDefaults(DEFAULT_HTTP, options.http),
    dashboard: options.dashboard ?? DEFAULT_DASHBOARD,
    slow: withDefaults(DEFAULT_SLOW, options.slow),
    users: { ...DEFAULT_USERS, bcryptCost: options.users?.bcryptCost ?? DEFAULT_USERS.bcryptCost },
    ...(options.stateCheckMs === undefined ? {} : { stateCheckMs: options.stateCheckMs }),
    timing,
    backupMaxAgeMs: options.backupMaxAgeMs ?? 0,
    leaderPriority: priorityOf(options),
    limits: withDefaults(DEFAULT_LIMITS, options.limits),
  }
  checkConfig(config)
  try {
    return withAutoJoin(config, options)
  } catch (error) {
    nameOptionsIn(error)
    throw error
  }
}

function clientPortsOf(
  options: NodeOptions,
): Pick<NodeConfig, 'listenClients' | 'listenMetrics' | 'advertiseClients'> {
  const addresses = (option: 'listenClient' | 'listenMetrics' | 'advertiseClient') => {
    const text = options[option]
    if (text === undefined) return []
    if (options.listenClient === undefined) throw usage(`${option}: it needs listenClient`)
    return listenedAs(parse(text, option), options.tls)
  }
  return {
    listenClients: addresses('listenClient'),
    listenMetrics: addresses('listenMetrics'),
    advertiseClients: addresses('advertiseClient').map(endpointOf),
  }
}

function joiningOf(
  options: NodeOptions,
): Pick<NodeConfig, 'joins' | 'joinToken' | 'firstStart' | 'forcesNewCluster'> {
  const { protocol, dataDir, firstStart = 'all', forceNewCluster = false } = options
  const has = (file: string) => existsSync(absolute(dataDir, file))
  const isExisting = options.clusterState === 'existing'
  if (protocol === 'pbft') {
    if (options.joinToken) throw usage('joinToken: a PBFT replica joins with its key instead')
    if (firstStart === 'majority') throw usage('firstStart: PBFT needs all replicas')
    return { forcesNewCluster: forceNewCluster }
  }
  const text = options.joinToken ?? process.env.QUORATE_JOIN_TOKEN ?? ''
  // As with `serve`, a node that is told of an existing cluster helps to form no second one.
  const mayVote = firstStart === 'majority' && (!isExisting || has(VOTE_FILE))
  const start = { forcesNewCluster: forceNewCluster, ...(mayVote ? { firstStart } : {}) }
  if (hasMemberData(dataDir)) return start
  if (text === '') return { ...start, joins: isExisting }
  const joinToken = parseJoinToken(String(text))
  if (joinToken !== null) return { ...start, joins: true, joinToken }
  const from = options.joinToken === undefined ? 'QUORATE_JOIN_TOKEN' : 'joinToken'
  throw usage(`${from}: expected the token of members.add or \`quorate member add\``)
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
