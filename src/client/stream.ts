/**
 * A stream of commands to one node. The commands of one turn of the event loop are sent in one
 * message, and each gets its own result. When the stream ends, the outcome of the commands on it is
 * unknown, and the next command opens a new one.
 */

import type { Request } from '../consensus/contract.js'
import type {
  Command,
  SubmitCommandsRequest,
  SubmitCommandsResponse,
} from '../gen/quorate/v1/quorate.js'
import type { RpcError } from '../rpc/status.js'
import type { CallObserver, Channel, ClientStream } from '../rpc/types.js'
import { keyValueFlagOf } from './key-value-mark.js'
import { SUBMIT_COMMANDS } from './methods.js'
import { now } from './runner.js'
import { StreamActivity } from './stream-activity.js'
import { type Verdict, verdictOfError, verdictOfResult } from './verdict.js'

type Settle = (verdict: Verdict) => void

interface Pending {
  readonly settle: Settle
  readonly observer: CallObserver | undefined
}

/** Limits of one stream message. A node accepts up to 2 MiB, and one command may have 1.5 MiB. */
const MESSAGE_COMMANDS_MAX = 256
export const MESSAGE_BYTES_MAX: number = 256 * 1024
/** The interval at which the pending commands are notified that a long response is arriving. */
const PROGRESS_INTERVAL_MS = 100

type SubmitStream = ClientStream<SubmitCommandsResponse, SubmitCommandsRequest>

interface Queued extends Command {
  readonly queuedAt: number
}

export class CommandStream {
  readonly #channel: Channel
  #stream: SubmitStream | null = null
  /** Pending commands by session, then seq. Bounded by the client's `inflightMax`. */
  readonly #waiting = new Map<number, Map<number, Pending>>()
  #outgoing: Queued[] = []
  #flushing = false
  #held = false
  /** Whether the node has sent any response on this stream. */
  #heard = false
  readonly #activity = new StreamActivity()
  /** When the incomplete response is next reported as progress. Null between two responses. */
  #progressAt: number | null = null

  constructor(channel: Channel) {
    this.#channel = channel
  }

  send(request: Request, timeoutMs: number, settle: Settle, observer?: CallObserver): void {
    const { session, seq, ackedThrough, command } = request
    let ofSession = this.#waiting.get(session)
    if (ofSession === undefined) {
      ofSession = new Map()
      this.#waiting.set(session, ofSession)
    }
    const earlier = ofSession.get(seq)
    ofSession.set(seq, { settle, observer })
    // If this is a resend, end the earlier attempt. Only the newest one gets the result.
    earlier?.settle({ type: 'Indeterminate', reason: 'sent again', code: null })
    this.#outgoing.push({
      session,
      seq,
      ackedThrough,
      command,
      timeoutMs,
      keyValue: keyValueFlagOf(command),
      queuedAt: now(),
    })
    observer?.began(() => this.#withdraw(request, settle), command.length)
    if (this.#flushing || this.#held) return
    this.#flushing = true
    setImmediate(() => {
      this.#flushing = false
      this.#flush()
    })
  }

  close(): void {
    // Drop the queued commands, or flushing them would open another stream.
    this.#outgoing = []
    this.#stream?.cancel()
  }

  /** Closes the stream once it transfers nothing. Its pending commands are then retried. */
  retire(): void {
    this.#activity.whenQuiet(() => this.close())
  }

  /** Removes a cancelled command from the send queue, if the stream is congested. */
  #withdraw({ session, seq }: Request, settle: Settle): void {
    const ofSession = this.#waiting.get(session)
    if (!this.#held || ofSession?.get(seq)?.settle !== settle) return
    this.#outgoing = this.#outgoing.filter((one) => one.seq !== seq || one.session !== session)
    ofSession.delete(seq)
    if (ofSession.size === 0) this.#waiting.delete(session)
  }

  #flush(): void {
    while (this.#outgoing.length > 0 && !this.#held) {
      this.#stream ??= this.#open()
      const commands = takeMessage(this.#outgoing)
      const sentAt = now()
      // Deduct the queueing time, or an overloaded node would commit abandoned commands.
      for (const one of commands)
        one.timeoutMs = Math.max(1, one.timeoutMs - (sentAt - one.queuedAt))
      if (!this.#stream.write({ commands, listen: [] })) this.#held = true
    }
  }

  #open(): SubmitStream {
    const observer = {
      began: () => {},
      received: () => this.#onBytes(),
      uploaded: () => this.#onUploaded(),
    }
    const stream = this.#channel.stream(SUBMIT_COMMANDS, { observer })
    this.#heard = false
    this.#progressAt = null
    stream.onMessage((message) => {
      this.#heard = true
      this.#progressAt = null
      for (const result of message.results) {
        const ofSession = this.#waiting.get(result.session)
        const settle = ofSession?.get(result.seq)?.settle
        if (settle === undefined) continue
        ofSession?.delete(result.seq)
        if (ofSession?.size === 0) this.#waiting.delete(result.session)
        settle(verdictOfResult(result))
      }
    })
    stream.onDrain(() => {
      this.#held = false
      this.#flush()
    })
    stream.onEnd(() => stream.end())
    stream.onClose((error) => {
      if (this.#stream === stream) this.#onClosed(error)
    })
    return stream
  }

  /**
   * Reports a long response as progress of all pending commands, whose results are in it or behind
   * it. Short responses do not count: results of later commands must not delay a lost one's retry.
   */
  #onBytes(): void {
    this.#activity.note()
    const at = now()
    this.#progressAt ??= at + PROGRESS_INTERVAL_MS
    if (at < this.#progressAt) return
    this.#progressAt = at + PROGRESS_INTERVAL_MS
    for (const ofSession of this.#waiting.values())
      for (const { observer } of ofSession.values()) observer?.received()
  }

  /**
   * Reports an upload on a replaced connection as progress, since the failure detector sees only the
   * new one. Not before: a stream in use may upload later commands forever.
   */
  #onUploaded(): void {
    this.#activity.note()
    if (!this.#activity.isAwaited) return
    for (const ofSession of this.#waiting.values())
      for (const { observer } of ofSession.values()) observer?.uploaded?.()
  }

  #onClosed(error: RpcError | null): void {
    this.#stream = null
    this.#held = false
    const unsent = new Set(this.#outgoing)
    this.#outgoing = []
    const waiting = [...this.#waiting]
    this.#waiting.clear()
    const lost = verdictOfClosed(error, this.#heard)
    for (const { session, seq } of unsent)
      settleOf(waiting, session, seq)?.({ type: 'Unreachable', reason: 'the stream closed' })
    for (const [, ofSession] of waiting) for (const { settle } of ofSession.values()) settle(lost)
  }
}

function settleOf(
  waiting: readonly (readonly [number, Map<number, Pending>])[],
  session: number,
  seq: number,
): Settle | undefined {
  for (const [id, ofSession] of waiting) {
    if (id !== session) continue
    const settle = ofSession.get(seq)?.settle
    ofSession.delete(seq)
    return settle
  }
  return undefined
}

/**
 * Classifies the commands that were pending when their stream closed. They count as not executed
 * only if the node never accepted the stream. A proxy that ends a stream may have passed them on.
 */
function verdictOfClosed(error: RpcError | null, heard: boolean): Verdict {
  if (error === null) return { type: 'Indeterminate', reason: 'the stream ended', code: null }
  const verdict = verdictOfError(error)
  const isOutright = verdict.type === 'Rejected' && verdict.error.kind === 'NotPermitted'
  if (!heard && (error.undelivered !== undefined || isOutright)) return verdict
  return { type: 'Indeterminate', reason: error.message, code: error.code }
}

/** Takes one message's worth of commands from the front of the queue, and at least one if any. */
export function takeMessage<T extends { readonly command: Uint8Array }>(outgoing: T[]): T[] {
  let count = 0
  let bytes = 0
  for (const { command } of outgoing) {
    bytes += command.length
    if (count > 0 && bytes > MESSAGE_BYTES_MAX) break
    if (++count === MESSAGE_COMMANDS_MAX) break
  }
  return outgoing.splice(0, count)
}
