/** An embedded node's commands and queries: validation, waiting for a leader, and errors. */

import { setTimeout as sleep } from 'node:timers/promises'
import { types } from 'node:util'
import { type ErrorKind, withKind } from '../../base/error-kind.js'
import { TIMER_MS_MAX } from '../../base/timers.js'
import { SUPPORTED_FEATURES } from '../../consensus/features.js'
import { encodeVersion } from '../../consensus/machine-version.js'
import { copyForApplication } from '../../rpc/program-bytes.js'
import { RpcError } from '../../rpc/status.js'
import { THIS_NODE } from '../../rpc/work-queue.js'
import type { CommandOutcome } from '../../server/etcd/backend.js'
import type { Node } from '../node.js'
import { SessionClient } from '../requests/session-client.js'
import { type QuorateNode, SubmitError } from './api.js'
import { CommandQueue } from './command-queue.js'
import { withFailure } from './failure.js'

/** Pause between learning of a new leader and the next attempt. */
const AGAIN_MS = 5

/** Implements `submit`, `query` and related calls. `requireOpen` throws once the node is closed. */
export function commandsOf(
  node: Node,
  forwards: boolean,
  requireOpen: () => void,
): Pick<QuorateNode, 'submit' | 'query' | 'leaderKnown' | 'finishUpgrade'> {
  const forward = forwards || node.requests.signed !== null
  const client = new SessionClient(node, {
    ...node.protocol.submitting,
    forward,
    isStore: node.replica.kv !== null,
  })
  const queue = new CommandQueue()
  const enqueue: CommandQueue['run'] = (bytes, timeoutMs, send) =>
    queue.run(bytes, timeoutMs, (leftMs) => retryWithLeader(node, leftMs, send))
  const settled = (outcome: CommandOutcome, isRead = false): Uint8Array => {
    if (outcome.type !== 'Result') throw failed(node, outcome, isRead)
    return resultOf(outcome)
  }
  return {
    async submit(command, { timeoutMs = node.requests.commandTimeoutMs } = {}) {
      requireOpen()
      requireBytes('command', command)
      requireTimeout(timeoutMs)
      if (command.length > node.requests.commandBytesMax)
        throw withKind(
          'TooLarge',
          new RangeError(`a command can have at most ${node.requests.commandBytesMax} bytes`),
        )
      // Copied because the command can still be in use after a timeout, when the caller may
      // reuse its buffer.
      const copy = new Uint8Array(command)
      const send = (leftMs: number) => {
        node.requests.check(copy)
        return client.submit(node.requests.ownCommand(copy), leftMs)
      }
      return settled(
        await enqueue(copy.length, timeoutMs, (leftMs) =>
          node.members.machines.holdsFirstCommand
            ? afterVersionRaise(node, leftMs, send)
            : send(leftMs),
        ),
      )
    },
    async query(
      query,
      { consistency = 'linearizable', timeoutMs = node.requests.commandTimeoutMs } = {},
    ) {
      requireOpen()
      requireBytes('query', query)
      requireTimeout(timeoutMs)
      const copy = new Uint8Array(query)
      const deadline = performance.now() + timeoutMs
      if (consistency === 'stale') {
        await untilCaughtUp(node, timeoutMs)
        return settled(await queryLocally(node, copy, deadline), true)
      }
      if (node.requests.signed !== null) {
        // A single replica is not trusted, so the query is ordered like a command.
        const ask = (leftMs: number) => client.submit(copy, leftMs, true)
        return settled(await enqueue(copy.length, timeoutMs, ask), true)
      }
      const ask = async (leftMs: number): Promise<CommandOutcome> => {
        const read = await client.read(leftMs)
        if (read.type === 'Unsupported')
          return { type: 'Overloaded', reason: 'this protocol does not support this kind of read' }
        return read.type === 'Ready' ? queryLocally(node, copy, deadline) : read
      }
      return settled(await retryWithLeader(node, timeoutMs, ask), true)
    },
    async leaderKnown({ timeoutMs = Number.POSITIVE_INFINITY } = {}) {
      requireOpen()
      requireTimeout(timeoutMs)
      const leader = await node.status.leaderWithin(timeoutMs)
      if (leader === null) throw failed(node, { type: 'NotLeader', leader }, true)
      return node.members.nameOf(leader)
    },
    async finishUpgrade({ timeoutMs = node.requests.commandTimeoutMs } = {}) {
      requireOpen()
      requireTimeout(timeoutMs)
      const end = performance.now() + timeoutMs
      const order = async (ask: (leftMs: number) => Promise<CommandOutcome>) =>
        settled(await retryWithLeader(node, end - performance.now(), ask))
      await node.data.replay?.settled(timeoutMs)
      const { machines } = node.members
      const { version } = machines.own()
      const isRaised = node.config.holdsMachineVersion === true && version > machines.version
      const reason = isRaised ? machines.cannotRaise(version) : null
      if (reason !== null) settled({ type: 'Overloaded', reason })
      await order((leftMs) => client.enable(SUPPORTED_FEATURES, leftMs))
      if (isRaised) await order((leftMs) => client.order(encodeVersion(version), leftMs))
    },
  }
}

/** Runs a query on this node's state. The deadline applies only while it waits in the queue. */
async function queryLocally(
  { requests }: Node,
  query: Uint8Array,
  deadline: number,
): Promise<CommandOutcome> {
  let timer: NodeJS.Timeout | undefined
  const onCancelled = (callback: () => void): void => {
    const cancel = (): void => {
      requester.cancelled = true
      callback()
    }
    clearTimeout(timer)
    timer = setTimeout(cancel, Math.max(0, Math.min(deadline - performance.now(), TIMER_MS_MAX)))
  }
  const requester = { ...THIS_NODE, onCancelled }
  try {
    const result = await requests.query(requests.ownCommand(query), undefined, requester)
    return { type: 'Result', result }
  } catch (error) {
    if (!(error instanceof RpcError)) throw error
    return { type: 'Overloaded', reason: 'too many costly reads are waiting' }
  } finally {
    clearTimeout(timer)
  }
}

export async function untilCaughtUp(node: Node, timeoutMs: number): Promise<void> {
  if (node.status.catchingUp() === null) return
  const late = new AbortController()
  const tooLate = sleep(Math.min(timeoutMs, TIMER_MS_MAX), null, { signal: late.signal })
  await Promise.race([node.status.readiness.caughtUp, tooLate.catch(() => {})])
  late.abort()
  const why = node.status.catchingUp()
  const { leader } = node.replica
  if (why !== null)
    throw new SubmitError(
      'NotLeader',
      why,
      leader && node.members.nameOf(leader),
      unavailableKind(node),
    )
}

/**
 * Raises the state machine version before `send`, so that the first command is checked by the
 * version that will run it.
 */
async function afterVersionRaise(
  node: Node,
  timeoutMs: number,
  send: (leftMs: number) => Promise<CommandOutcome>,
): Promise<CommandOutcome> {
  const notSent = { type: 'NotLeader', leader: null } as const
  if (node.replica.leader === null) return notSent
  const end = performance.now() + timeoutMs
  const late = new AbortController()
  const tooLate = sleep(Math.min(timeoutMs, TIMER_MS_MAX), notSent, { signal: late.signal })
  const refusal = await Promise.race([node.members.machines.raise(), tooLate])
  late.abort()
  return refusal ?? send(end - performance.now())
}

/** Retries a request that was rejected for lack of a leader, as soon as one is known. */
async function retryWithLeader(
  node: Node,
  timeoutMs: number,
  ask: (leftMs: number) => Promise<CommandOutcome>,
): Promise<CommandOutcome> {
  const end = performance.now() + timeoutMs
  for (let leftMs = timeoutMs; ; leftMs = end - performance.now()) {
    const outcome = await ask(leftMs)
    if (outcome.type !== 'NotLeader') return outcome
    if (outcome.leader !== null) return { ...outcome, leader: node.members.nameOf(outcome.leader) }
    if ((await node.status.leaderWithin(end - performance.now())) === null) return outcome
    // Pause, because the new leader may already have lost its leadership.
    await sleep(AGAIN_MS)
    if (performance.now() >= end) return outcome
  }
}

/**
 * Throws unless the value is a Uint8Array. JavaScript callers can pass anything, and such a command
 * would fail on every node.
 */
function requireBytes(what: string, bytes: unknown): void {
  // Avoid `instanceof`: under Jest, a Buffer is not an instance of the test's Uint8Array.
  if (!types.isUint8Array(bytes))
    throw withKind('Invalid', new TypeError(`a ${what} must be a Uint8Array`))
}

/**
 * Throws unless the timeout is a number. With NaN, for example from `Number(undefined)`, a deadline
 * would never pass or would pass at once.
 */
export function requireTimeout(timeoutMs: unknown): void {
  if (typeof timeoutMs !== 'number' || Number.isNaN(timeoutMs))
    throw withKind(
      'Invalid',
      new TypeError(`timeoutMs must be a number, not ${JSON.stringify(String(timeoutMs))}`),
    )
}

/** Returns a copy of the result, which the caller may modify. Throws SubmitError. */
export function resultOf(submitted: CommandOutcome): Uint8Array {
  // Copied because the session keeps these bytes for repeated requests and for snapshots.
  if (submitted.type === 'Result') return copyForApplication(submitted.result)
  throw errorOf(submitted)
}

/** Returns the error kind for a call that had no effect and got no result. */
export function unavailableKind({ replica }: Node): 'Closed' | 'Unavailable' {
  return replica.hasStopped ? 'Closed' : 'Unavailable'
}

type Failure = Exclude<CommandOutcome, { type: 'Result' }>

function failed(node: Node, outcome: Failure, isRead: boolean): Error {
  const keepsKind = outcome.type === 'Indeterminate' ? !isRead : !node.replica.hasStopped
  const { leader, leads } = node.replica
  const isNameless = outcome.type === 'NotLeader' && outcome.leader === null
  const { failure } = node.life
  // Name the failure, such as a rejected replay, which an application may see in no other place.
  if (outcome.type === 'NotLeader' && !keepsKind && failure !== null) {
    const message = `not leader: this node has stopped: ${failure.message}`
    const error = new SubmitError('NotLeader', message, outcome.leader, unavailableKind(node))
    return withFailure(node, error)
  }
  // Name a leader that was elected too late for this call. The kind still says to retry here.
  if (isNameless && keepsKind && node.protocol.electsLeader && leader !== null && !leads)
    return withFailure(
      node,
      errorOf({ ...outcome, leader: node.members.nameOf(leader) }, 'NoLeader'),
    )
  return withFailure(node, errorOf(outcome, keepsKind ? undefined : unavailableKind(node)))
}

function errorOf(outcome: Failure, kind?: ErrorKind): SubmitError {
  if (outcome.type === 'NotLeader') {
    const hint = outcome.leader === null ? 'no leader is known' : `${outcome.leader} leads`
    return new SubmitError('NotLeader', `not leader: ${hint}`, outcome.leader, kind)
  }
  return new SubmitError(outcome.type, outcome.reason, null, kind)
}
