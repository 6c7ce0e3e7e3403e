/**
 * One stream to a replica for many clients. All requests of an event loop turn are sent in one
 * message, and the replica batches its replies too. Replies are delivered by session, and each
 * client claims its own. The reply to a request that opens a session goes to all clients, and is
 * recognized by its nonce.
 */
import { latin1Decode, latin1Encode } from '../../base/latin1.js'
import { PRINCIPAL_BYTES, principalOf } from '../../consensus/auth.js'
import type {
  Command,
  Result,
  SubmitCommandsRequest,
  SubmitCommandsResponse,
  VouchedAnswer,
} from '../../gen/quorate/v1/quorate.js'
import type { RpcError } from '../../rpc/status.js'
import { takeMessage } from '../stream.js'
import {
  type CommandEvents,
  type CommandStream,
  keyDeniedError,
  omitRepeatedManifests,
  type RawCommandStream,
  SESSIONS_MAX,
} from './command-stream.js'
import { SignedReplyBatch } from './signed-reply-batch.js'

/**
 * Maximum number of subscriptions in one message. When the stream is reopened, all clients
 * subscribe again, and a replica rejects messages with too many signatures.
 */
const MESSAGE_SUBSCRIPTIONS_MAX = 256

export interface SharedStreamEvents {
  /** Opens the stream when the first client needs it, and again after it was lost. */
  open(): RawCommandStream
  /** The stream was lost, or its last client has left. */
  ended(): void
}

export class SharedStream {
  readonly #events: SharedStreamEvents
  readonly #shares = new Set<Share>()
  readonly #bySession = new Map<number, Share>()
  /** The clients by subscribed key (latin1). Several clients may use one key. */
  readonly #byKey = new Map<string, Set<Share>>()
  #stream: RawCommandStream | null = null
  #commands: Command[] = []
  #subscriptions: Uint8Array[] = []
  #flushDue = false
  #held = false

  constructor(events: SharedStreamEvents) {
    this.#events = events
  }

  share(events: CommandEvents): CommandStream {
    this.#stream ??= this.#opened()
    const share = new Share(this, events)
    this.#shares.add(share)
    return share
  }

  write(share: Share, message: SubmitCommandsRequest): boolean {
    if (this.#held) share.unsent.push(message)
    else this.#add(share, message)
    return !this.#held
  }

  claim(share: Share, session: number): void {
    const { sessions } = share
    if (sessions.push(session) > SESSIONS_MAX) this.#bySession.delete(sessions.shift() ?? 0)
    this.#bySession.set(session, share)
  }

  /** Removes a client, and closes the stream if it was the last. */
  leave(share: Share): void {
    if (!this.#shares.delete(share)) return
    for (const session of share.sessions) this.#bySession.delete(session)
    for (const [key, shares] of this.#byKey) if (shares.has(share)) this.#unsubscribe(share, key)
    if (this.#shares.size > 0) return
    this.#stream?.cancel()
    this.#forget()
  }

  #opened(): RawCommandStream {
    const stream = this.#events.open()
    stream.onMessage((message) => this.#receive(message))
    stream.onDrain(() => {
      this.#held = false
      for (const share of this.#shares)
        for (const message of share.unsent.splice(0)) this.#add(share, message)
      this.#flush()
      // Flushing the queued messages may have filled the stream again.
      if (!this.#held) for (const share of [...this.#shares]) share.drained()
    })
    stream.onEnd(() => stream.end())
    stream.onClose((error) => {
      if (this.#stream === stream) this.#lost(error)
    })
    return stream
  }

  #add(share: Share, { commands, listen }: SubmitCommandsRequest): void {
    for (const subscription of listen) this.#subscribe(share, subscription)
    for (const command of commands) this.#commands.push(command)
    this.#flushSoon()
  }

  #subscribe(share: Share, subscription: Uint8Array): void {
    const key = latin1Decode(principalOf(subscription))
    if (subscription.length === PRINCIPAL_BYTES) {
      this.#unsubscribe(share, key)
      return
    }
    const shares = this.#byKey.get(key) ?? new Set()
    this.#byKey.set(key, shares.add(share))
    this.#subscriptions.push(subscription)
  }

  /** Unsubscribes the key if no client needs it any more. */
  #unsubscribe(share: Share, key: string): void {
    const shares = this.#byKey.get(key)
    if (shares?.delete(share) !== true || shares.size > 0) return
    this.#byKey.delete(key)
    this.#subscriptions.push(latin1Encode(key))
    this.#flushSoon()
  }

  #flushSoon(): void {
    if (this.#flushDue) return
    this.#flushDue = true
    setImmediate(() => {
      this.#flushDue = false
      this.#flush()
    })
  }

  #flush(): void {
    while (this.#stream !== null && !this.#held) {
      const commands = takeMessage(this.#commands)
      const listen = this.#subscriptions.splice(0, MESSAGE_SUBSCRIPTIONS_MAX)
      if (commands.length + listen.length === 0) return
      if (!this.#stream.write(omitRepeatedManifests({ commands, listen }))) this.#held = true
    }
  }

  #receive({ results, refused, vouched }: SubmitCommandsResponse): void {
    // Report denied keys before the rejections that they caused.
    for (const key of refused)
      for (const share of [...(this.#byKey.get(latin1Decode(key)) ?? [])]) {
        share.lost(keyDeniedError())
        this.leave(share)
      }
    for (const result of results) this.#tell(result.session, (share) => share.refused(result))
    for (const batch of vouched.map((one) => new SignedReplyBatch(one)))
      for (const answer of batch.answers)
        this.#tell(answer.session, (share) => share.answered(batch, answer))
  }

  /** Calls the session's client. Session 0 (a request to open a session) goes to all clients. */
  #tell(session: number, tell: (share: Share) => void): void {
    if (session === 0) for (const share of [...this.#shares]) tell(share)
    else {
      const share = this.#bySession.get(session)
      if (share !== undefined) tell(share)
    }
  }

  #lost(error: RpcError | null): void {
    const shares = [...this.#shares]
    this.#forget()
    for (const share of shares) share.lost(error)
  }

  #forget(): void {
    this.#stream = null
    this.#held = false
    this.#commands = []
    this.#subscriptions = []
    this.#shares.clear()
    this.#bySession.clear()
    this.#byKey.clear()
    this.#events.ended()
  }
}

class Share implements CommandStream {
  /** The sessions whose replies go to this client, newest last. */
  readonly sessions: number[] = []
  /**
   * Messages that wait while the stream is full. They are kept per client, so that closing the
   * client frees them even if a faulty replica never reads.
   */
  readonly unsent: SubmitCommandsRequest[] = []
  readonly #of: SharedStream
  readonly #events: CommandEvents
  #closed = false

  constructor(of: SharedStream, events: CommandEvents) {
    this.#of = of
    this.#events = events
  }

  write(message: SubmitCommandsRequest): boolean {
    return this.#closed || this.#of.write(this, message)
  }

  claim(session: number): void {
    if (!this.#closed) this.#of.claim(this, session)
  }

  cancel(): void {
    if (this.#closed) return
    this.#closed = true
    this.#of.leave(this)
  }

  answered(batch: SignedReplyBatch, answer: VouchedAnswer): void {
    if (!this.#closed) this.#events.answered(batch, answer)
  }

  refused(result: Result): void {
    if (!this.#closed) this.#events.refused(result)
  }

  drained(): void {
    if (!this.#closed) this.#events.drained()
  }

  lost(error: RpcError | null): void {
    if (this.#closed) return
    this.#closed = true
    this.#events.closed(error)
  }
}
