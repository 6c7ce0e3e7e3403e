/**
 * Runs one node of a cluster inside the caller's process. It can replicate a state machine of the
 * caller's own.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { TIMER_MS_MAX } from '../base/timers.js'
import { READABLE } from '../consensus/features.js'
import type { StateMachine } from '../machine/state-machine.js'
import { NodeError } from '../replica/errors.js'
import type { CommandOutcome } from '../server/etcd/backend.js'
import type { Node } from './node.js'
import { type NodeOptions, toConfig } from './node-options.js'
import { SessionClient } from './requests/session-client.js'
import { startNode } from './start-node.js'

/** Pause between learning of a new leader and the next attempt. */
const AGAIN_MS = 5

export interface QuorateNodeStatus {
  readonly role: string
  readonly term: number
  readonly leader: string | null
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly stateHash: string
  readonly formed: boolean
}

export interface QuorateNode {
  /** `host:port`, with `https://` if it uses TLS, or null if the node has no client port. */
  readonly clientEndpoint: string | null
  /**
   * Resolves with the name of the leader once it is known. Rejects with a SubmitError (NotLeader)
   * after `timeoutMs`, if given, and when the node stops.
   */
  leaderKnown(options?: { readonly timeoutMs?: number }): Promise<string>
  /**
   * Replicates a command, executes it exactly once and resolves with the machine's result once this
   * node has applied it. Waits for a leader if none is known; `timeoutMs` limits the total time.
   * Rejects with a SubmitError, whose `outcome` tells whether the command may have been executed.
   */
  submit(command: Uint8Array, options?: { readonly timeoutMs?: number }): Promise<Uint8Array>
  /**
   * Queries the machine. The answer is linearizable unless `consistency` is `stale`: then it is
   * this node's current state, which needs no leader. Right after a start, both can wait: until a
   * leader is known, or until the node has applied what it knew to be committed.
   */
  query(
    query: Uint8Array,
    options?: { readonly consistency?: 'linearizable' | 'stale'; readonly timeoutMs?: number },
  ): Promise<Uint8Array>
  status(): QuorateNodeStatus
  /**
   * Enables all features of this release, once every member runs it. Afterwards no member can
   * return to an earlier release. Rejects with a SubmitError that names a member which still runs
   * an earlier release.
   */
  finishUpgrade(options?: { readonly timeoutMs?: number }): Promise<void>
  /** `failed` is emitted when the node had to stop because of an error. */
  on(event: 'failed', listener: (error: Error) => void): void
  close(): Promise<void>
}

/** The error of a command or query that did not succeed. */
export class SubmitError extends Error {
  override readonly name = 'SubmitError'
  /**
   * NotLeader and Overloaded: not executed. Indeterminate: it may have been executed, or may still
   * be.
   */
  readonly outcome: 'NotLeader' | 'Overloaded' | 'Indeterminate'
  /** With NotLeader: the leader, if known. */
  readonly leader: string | null

  constructor(outcome: SubmitError['outcome'], message: string, leader: string | null = null) {
    super(message)
    this.outcome = outcome
    this.leader = leader
  }
}

/**
 * Starts a node. Resolves once it listens; commands wait until the cluster has formed. Throws
 * NodeError.
 */
export async function createNode(options: NodeOptions): Promise<QuorateNode> {
  const config = toConfig(options)
  const { machine, log } = options
  if (machine !== undefined) take(machine)
  const parts = {
    ...(machine === undefined ? {} : { machine }),
    ...(log === undefined ? {} : { log }),
  }
  const node = await startNode(config, parts).catch((error: unknown) => {
    // The node never ran, so the machine is still unused and can be passed to the next attempt.
    if (machine !== undefined) taken.delete(machine)
    throw error
  })
  const client = new SessionClient(node, {
    ...node.protocol.submitting,
    forward: node.requests.signed !== null,
  })
  let isClosed = false
  const requireOpen = (): void => {
    if (isClosed) throw new NodeError(2, 'this node is closed')
  }
  const ended = () => {
    isClosed = true
  }
  node.closed.then(ended, ended)
  return {
    clientEndpoint: node.clientEndpoint,
    async submit(command, { timeoutMs = node.requests.commandTimeoutMs } = {}) {
      requireOpen()
      requireBytes('command', command)
      requireTime(timeoutMs)
      if (command.length > node.requests.commandBytesMax)
        throw new RangeError(`a command has at most ${node.requests.commandBytesMax} bytes`)
      // Copied because the command can still be in use after a timeout, when the caller may
      // reuse its buffer.
      const copy = new Uint8Array(command)
      const send = (leftMs: number) => client.submit(node.requests.ownCommand(copy), leftMs)
      return resultOf(await onceLed(node, timeoutMs, send))
    },
    async query(
      query,
      { consistency = 'linearizable', timeoutMs = node.requests.commandTimeoutMs } = {},
    ) {
      requireOpen()
      requireBytes('query', query)
      requireTime(timeoutMs)
      if (consistency === 'stale') {
        await untilCaughtUp(node, timeoutMs)
        return node.requests.query(node.requests.ownCommand(query))
      }
      if (node.requests.signed !== null) {
        // With PBFT a single replica cannot be trusted, so the query is ordered like a command.
        const copy = new Uint8Array(query)
        const ask = (leftMs: number) => client.submit(copy, leftMs, true)
        return resultOf(await onceLed(node, timeoutMs, ask))
      }
      const ask = (leftMs: number) => read(node, () => node.requests.ownCommand(query), leftMs)
      const outcome = await onceLed(node, timeoutMs, ask)
      if (outcome.type !== 'Result') throw errorOf(outcome)
      return outcome.result
    },
    async leaderKnown({ timeoutMs = Number.POSITIVE_INFINITY } = {}) {
      requireOpen()
      requireTime(timeoutMs)
      const leader = await node.status.leaderWithin(timeoutMs)
      if (leader === null) throw errorOf({ type: 'NotLeader', leader })
      return leader
    },
    status() {
      const { role, term, leader, commitIndex, appliedIndex, stateHash, formed } =
        node.status.report()
      return {
        role,
        term,
        leader: leader === '' ? null : leader,
        commitIndex,
        appliedIndex,
        stateHash,
        formed,
      }
    },
    async finishUpgrade({ timeoutMs = node.requests.commandTimeoutMs } = {}) {
      requireOpen()
      requireTime(timeoutMs)
      resultOf(await onceLed(node, timeoutMs, (leftMs) => client.enable(READABLE, leftMs)))
    },
    on(_event, listener) {
      node.closed.catch(listener)
    },
    close() {
      isClosed = true
      return node.close()
    },
  }
}

async function untilCaughtUp(node: Node, timeoutMs: number): Promise<void> {
  if (node.status.catchingUp() === null) return
  const late = new AbortController()
  const tooLate = sleep(Math.min(timeoutMs, TIMER_MS_MAX), null, { signal: late.signal })
  await Promise.race([node.status.readiness.caughtUp, tooLate.catch(() => {})])
  late.abort()
  const why = node.status.catchingUp()
  if (why !== null) throw new SubmitError('NotLeader', why, node.replica.leader)
}

/** Repeats a request that was not executed because no leader was known, as soon as there is one. */
async function onceLed(
  node: Node,
  timeoutMs: number,
  ask: (leftMs: number) => Promise<CommandOutcome>,
): Promise<CommandOutcome> {
  const end = performance.now() + timeoutMs
  for (let leftMs = timeoutMs; ; leftMs = end - performance.now()) {
    const outcome = await ask(leftMs)
    if (outcome.type !== 'NotLeader' || outcome.leader !== null) return outcome
    if ((await node.status.leaderWithin(end - performance.now())) === null) return outcome
    // The new leader may already be gone again.
    await sleep(AGAIN_MS)
    if (performance.now() >= end) return outcome
  }
}

function read(node: Node, query: () => Uint8Array, timeoutMs: number): Promise<CommandOutcome> {
  return new Promise((resolve) => {
    node.requests.read(timeoutMs, (outcome) => {
      // The query runs inside a promise, so that an error of the machine reaches the caller
      // instead of ending the process.
      if (outcome.type === 'Ready')
        resolve(
          new Promise<Uint8Array>((answer) => answer(node.requests.query(query()))).then(
            (result) => ({
              type: 'Result',
              result,
            }),
          ),
        )
      else if (outcome.type === 'Unsupported')
        resolve({ type: 'Overloaded', reason: 'this protocol has no such reads' })
      else resolve(outcome)
    })
  })
}

const taken = new WeakSet<StateMachine>()

/** Those that each machine needs. */
const METHODS = ['apply', 'query', 'snapshot', 'restore', 'hash'] as const

/**
 * Refuses a machine that another node has already used. Otherwise a program that restarts a node
 * with the same machine would have the log applied a second time to a state that already contains
 * it.
 */
function take(machine: StateMachine): void {
  const missing = METHODS.filter((name) => typeof machine[name] !== 'function')
  if (missing.length > 0) throw new NodeError(2, `machine: it has no method ${missing.join(', ')}`)
  if (taken.has(machine))
    throw new NodeError(
      2,
      'machine: another node has filled it; each start of a node needs a new one',
    )
  taken.add(machine)
}

/**
 * Checked at run time for callers in JavaScript: a command that is not bytes would fail on every
 * node.
 */
function requireBytes(what: string, bytes: unknown): void {
  if (!(bytes instanceof Uint8Array)) throw new TypeError(`a ${what} is a Uint8Array`)
}

/**
 * Checked at run time: with NaN, for example from `Number(undefined)`, a deadline would never pass
 * or would pass at once.
 */
function requireTime(timeoutMs: unknown): void {
  if (typeof timeoutMs !== 'number' || Number.isNaN(timeoutMs))
    throw new TypeError(`timeoutMs is a number, not ${JSON.stringify(String(timeoutMs))}`)
}

/** Returns the result for the caller, who may change it. Throws SubmitError. */
export function resultOf(submitted: CommandOutcome): Uint8Array {
  // Copied because the session keeps these bytes for repeated requests and for snapshots.
  if (submitted.type === 'Result') return new Uint8Array(submitted.result)
  throw errorOf(submitted)
}

function errorOf(outcome: Exclude<CommandOutcome, { type: 'Result' }>): SubmitError {
  if (outcome.type === 'NotLeader') {
    const hint = outcome.leader === null ? 'no leader is known' : `${outcome.leader} leads`
    return new SubmitError('NotLeader', `not leader: ${hint}`, outcome.leader)
  }
  return new SubmitError(outcome.type, outcome.reason)
}
