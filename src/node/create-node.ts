import { setMaxListeners } from 'node:events'
import { inspect, types } from 'node:util'
import { isQuorateError, withKind } from '../base/error-kind.js'
import { MACHINE_LOG } from '../base/log.js'
import type { EtcdClient } from '../client/etcd/client.js'
import { warningOf } from '../diagnostics/problems.js'
import { definedPartsOf } from '../machine/defined.js'
import { identityOf, identityProblem } from '../machine/identity.js'
import type { StateMachine } from '../machine/state-machine.js'
import { NodeError } from '../replica/errors.js'
import type { NodeConfig } from './config.js'
import type { EmbeddedNode, QuorateNodeStatus } from './embedded/api.js'
import { backupOf } from './embedded/backup.js'
import { addOptionChecks } from './embedded/call-options.js'
import { commandsOf } from './embedded/commands.js'
import { reportFailure, withFailure } from './embedded/failure.js'
import { whileLeading } from './embedded/leading.js'
import { localClient } from './embedded/local-client.js'
import { membersOf, whenRemoved } from './embedded/members.js'
import type { Node } from './node.js'
import { type NodeOptions, toConfig } from './node-options.js'
import { replaceFlagNames, warnApplication } from './rules/option-check.js'
import { digestsOf } from './shared/options.js'
import { serveDirectory } from './shared/socket.js'
import { isSole, type SoleNodeOptions, soleConfig } from './sole-node.js'
import { type NodeParts, type RunningNode, startNode } from './start-node.js'

/**
 * How long `close` waits for the lock's release, since an application may reopen the directory at
 * once. Only a hung disk takes this long.
 */
const FILES_MS_MAX = 30_000

/**
 * Starts a node. Resolves once it listens; commands wait until the cluster has bootstrapped.
 * `status().ready` becomes true once the cluster can rely on the node. Throws NodeError.
 *
 * Without `peers` the node is a single-node cluster, and without `machine` it runs the key-value
 * store.
 *
 *     await using node = await createNode({ dataDir: '.data' })
 *     await node.client.put('greeting', 'hello')
 *
 * @example
 * // One of three members, each of which runs this with its own name and its own state machine.
 * const peers = { n1: '10.0.0.1:7001', n2: '10.0.0.2:7001', n3: '10.0.0.3:7001' }
 * const member = { name: 'n1', peers, listenPeer: peers.n1, clusterSecretFile: 'cluster.secret' }
 * const node = await createNode({ ...member, dataDir: '.data', machine, forward: true })
 * const result = await node.submit(Buffer.from('add 1'))
 */
export async function createNode(options: NodeOptions | SoleNodeOptions): Promise<EmbeddedNode> {
  const node = await startEmbeddedNode(options)
  const embedded = embed(node, options)
  await serveDirectory(node, digestsOf(options))
  return embedded
}

/** Wraps a running node, on a real or simulated host, in the public API. */
export function embed(node: RunningNode, options: NodeOptions | SoleNodeOptions): EmbeddedNode {
  let isHeard = options.log !== undefined
  node.closed.catch((error: Error) => isHeard || reportFailure(node, error))
  const closing = new AbortController()
  setMaxListeners(0, closing.signal)
  const end = (): void => closing.abort()
  node.closed.then(end, end)
  const requireOpen = (): void => {
    if (closing.signal.aborted)
      throw withFailure(node, new NodeError(2, 'this node is closed', 'Closed'))
  }
  const close = (): Promise<void> => {
    end()
    return node.close()
  }
  let client: EtcdClient | undefined
  const embedded: EmbeddedNode = {
    clientEndpoint: node.clientEndpoint,
    ...commandsOf(node, options.forward === true, requireOpen),
    get client() {
      client ??= localClient(node)
      return client
    },
    async whileLeading(task, { signal } = {}) {
      requireOpen()
      if (typeof task !== 'function')
        throw withKind('Invalid', new TypeError('whileLeading needs a function'))
      await whileLeading(
        node,
        task,
        signal === undefined ? [closing.signal] : [closing.signal, signal],
      )
    },
    members: membersOf(node, requireOpen),
    backup: backupOf(node, requireOpen),
    status: () => statusOf(node),
    metrics: () => node.status.metrics.ofNode(),
    on(event, listener) {
      if (event === 'removed') void whenRemoved(node, listener)
      else {
        isHeard = true
        node.closed.catch(listener)
      }
    },
    close,
    [Symbol.asyncDispose]: close,
  }
  addOptionChecks(embedded)
  return embedded
}

/** Starts a node whose errors and warnings name options instead of flags. Throws NodeError. */
export async function startEmbeddedNode(
  options: NodeOptions | SoleNodeOptions,
  more: Pick<NodeParts, 'host' | 'signal' | 'onWaiting'> & { config?: Partial<NodeConfig> } = {},
): Promise<RunningNode> {
  const config = { ...(isSole(options) ? soleConfig(options) : toConfig(options)), ...more.config }
  const { machine, log } = options
  const { host, signal = options.signal } = more
  if (machine !== undefined) take(machine)
  if (machine !== undefined && MACHINE_LOG in machine) machine[MACHINE_LOG] = log
  const parts = {
    signal,
    filesMsMax: FILES_MS_MAX,
    onWaiting: (why: string) => {
      more.onWaiting?.(why)
      if (log === undefined) warnApplication(log, `${config.name}: ${why}`)
    },
    ...(machine === undefined ? {} : { machine }),
    ...(log === undefined ? {} : { log }),
    ...(host === undefined ? {} : { host }),
  }
  // Hide the replay from watches, as from stale reads: it passes through states of the past.
  const watches = machine && definedPartsOf(machine)?.watches
  watches?.setPaused(true)
  const node = await startNode(config, parts).catch((error: unknown) => {
    // The node never ran, so the machine is still unused and can be passed to the next attempt.
    if (machine !== undefined) taken.delete(machine)
    replaceFlagNames(error)
    const isKnown = isQuorateError(error) || error === signal?.reason
    throw isKnown || !types.isNativeError(error) ? error : withKind('NodeFailed', error)
  })
  node.closed.catch(replaceFlagNames)
  void node.status.readiness.caughtUp.then(() => watches?.setPaused(false))
  if (node.life.hasEnded) watches?.close()
  else node.life.atEnd('replica', () => watches?.close())
  node.status.notices.isEmbedded = true
  if (log === undefined)
    node.status.problems.follow((warning) => warnApplication(log, `${config.name}: ${warning}`))
  return node
}

function statusOf(node: Node): QuorateNodeStatus {
  const { replica, protocol, requests, members, status, data, life } = node
  const archive = data.archiver?.status()
  const { core, leader } = replica
  const appliedIndex = replica.appliedIndex()
  // Hash a custom state machine only on access, as it may have to read all of its state. The
  // key-value store keeps its hash up to date.
  let stateHash = replica.kv === null ? undefined : (replica.stateHash() ?? '')
  const result = {
    role: core?.role ?? protocol.firstRole,
    term: requests.raise.fencingTerm,
    leader: leader === null ? null : members.nameOf(leader),
    commitIndex: core?.commitIndex ?? 0,
    appliedIndex,
    get stateHash() {
      const isSameState = core !== undefined && replica.appliedIndex() === appliedIndex
      stateHash ??= isSameState ? (replica.stateHash() ?? '') : ''
      return stateHash
    },
    formed: core !== undefined,
    ready: status.notReady() === null,
    time: core === undefined ? 0 : Math.max(replica.machine.time, core.time ?? life.clock.wall()),
    machineVersion: members.machines.version,
    warnings: status.problems.list().map(warningOf),
    ...(archive?.isSending === true && { archiveBehindMs: archive.behindMs }),
  }
  // Make `console.log` print the hash instead of "[Getter]".
  return Object.defineProperty(result, inspect.custom, { value: () => ({ ...result }) })
}

const taken = new WeakSet<StateMachine>()

/** The methods that every state machine must have. */
const METHODS = ['apply', 'query', 'snapshot', 'restore', 'hash'] as const

/**
 * Validates a state machine, and marks it as used. Rejects a machine that another node has used: a
 * restarted node would apply the log a second time to a state that already contains it.
 */
function take(machine: StateMachine): void {
  const missing = METHODS.filter((name) => typeof machine[name] !== 'function')
  if (missing.length > 0 && 'create' in machine && 'connect' in machine)
    throw new NodeError(2, 'machine: pass the result of create(), not the definition itself')
  if (missing.length > 0) throw new NodeError(2, `machine: it has no method ${missing.join(', ')}`)
  const problem = types.isAsyncFunction(machine.check)
    ? 'check cannot be async: it has to throw before the command is sent'
    : identityProblem(identityOf(machine))
  if (problem !== null) throw new NodeError(2, `machine: ${problem}`)
  if (taken.has(machine))
    throw new NodeError(
      2,
      'machine: another node has already used it; each start of a node needs a new one',
    )
  taken.add(machine)
}
