/**
 * Fetches a certified snapshot part by part from one source at a time. If a source is faulty,
 * silent or slow, the next source continues with the missing parts. Parts that are in this node's
 * own last snapshot are read from there. Every part is verified before it is written, and the whole
 * file is verified again before it is renamed.
 */
import type { SnapshotMeta } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import { FetchPlan } from './plan.js'
import type { Hashing, PartName } from './tree.js'

export interface TargetFile {
  write(content: Uint8Array, done: (ok: boolean) => void): void
  /** Verifies the whole file, syncs it and renames it into place. */
  finish(done: (ok: boolean) => void): void
  abort(): void
}

export interface FetcherPorts {
  /** Reads a part from this node's own last snapshot. `done` gets null if it is not there. */
  own(name: PartName, done: (part: Uint8Array | null) => void): void
  openTarget(target: SnapshotMeta, done: (file: TargetFile | null) => void): void
  /** Requests one part of a snapshot from a peer. The request or its response may be lost. */
  ask(from: NodeId, snapshot: PartName, part: PartName): void
  /** Called when the fetcher stops using this peer as its source. */
  leave(from: NodeId): void
  received(from: NodeId, target: SnapshotMeta): void
  /** Monotonic time (ms). */
  now(): number
  after(ms: number, task: () => void): void
}

export interface FetcherLimits {
  /**
   * The maximum number of parts that are requested but not yet written. A transfer needs at most
   * this many times the largest chunk in memory.
   */
  readonly window: number
  /** Time after which a part is requested again. */
  readonly againMs: number
  /** The longest wait for one snapshot part, not counting this node's own disk work. */
  readonly sourceTimeoutMs: number
  /** The total wait after which a source is replaced, so a faulty peer cannot stall a transfer. */
  readonly turnMs: number
  /** How long the parts of an unfinished snapshot are kept for an attempt with another source. */
  readonly keepMs: number
}

export const FETCHER_LIMITS: FetcherLimits = {
  window: 8,
  againMs: 500,
  sourceTimeoutMs: 2_000,
  turnMs: 30_000,
  keepMs: 60_000,
}

/** Why an attempt to fetch a snapshot from one peer failed. */
export type FetchProblem =
  'wrong content' | 'silent' | 'slow' | 'not available' | 'not written' | 'replaced'

interface SourceAttempt {
  readonly from: NodeId
  readonly failed: (why: FetchProblem) => void
  /** The outstanding parts, oldest first, each with `waitedMs` at the time of its request. */
  readonly asked: Map<PartName, number>
  /** Whether a part has arrived since the last check for lost requests. */
  isDelivering: boolean
  /** Time for which the transfer could do nothing but wait for this source. */
  waitedMs: number
  /** When `waitedMs` was last updated. */
  countedAt: number
}

interface Transfer {
  readonly target: SnapshotMeta
  readonly plan: FetchPlan
  /** The peer that the snapshot was last requested from. */
  from: NodeId
  file: TargetFile | null
  /** Whether files are being opened, read or written. One operation runs at a time. */
  busy: boolean
}

export interface FetchCounts {
  fetched: number
  ours: number
  wrong: number
}

export class Fetcher {
  readonly #ports: FetcherPorts
  readonly #hashing: Hashing
  readonly #limits: FetcherLimits
  readonly counts: FetchCounts = { fetched: 0, ours: 0, wrong: 0 }
  #transfer: Transfer | null = null
  #attempt: SourceAttempt | null = null
  /** Counts abandoned attempts, so that only the latest one's timer discards the received parts. */
  #givenUp = 0
  #closed = false

  constructor(ports: FetcherPorts, hashing: Hashing, limits: FetcherLimits = FETCHER_LIMITS) {
    this.#ports = ports
    this.#hashing = hashing
    this.#limits = limits
  }

  /** Fetches a snapshot from a peer. On failure, calls `failed` once and asynchronously. */
  fetch(from: NodeId, target: SnapshotMeta, failed: (why: FetchProblem) => void): void {
    this.#giveUp('replaced')
    if (this.#transfer !== null && this.#transfer.target.digest !== target.digest) this.#drop()
    const attempt: SourceAttempt = {
      from,
      failed,
      asked: new Map(),
      isDelivering: false,
      waitedMs: 0,
      countedAt: this.#ports.now(),
    }
    this.#attempt = attempt
    if (this.#transfer === null) this.#begin(from, target)
    else {
      this.#transfer.from = from
      this.#advance()
    }
    this.#watch(attempt)
  }

  /** Handles a peer's response. `part` is null if the peer does not have the requested part. */
  answered(from: NodeId, name: PartName, part: Uint8Array | null): void {
    const { file, plan } = this.#transfer ?? {}
    const attempt = this.#attempt
    // Ignore a duplicate, or a response to an earlier attempt.
    if (attempt?.from !== from || !attempt.asked.has(name) || plan === undefined || file === null)
      return
    this.#countWait()
    if (part === null) return this.#giveUp('not available')
    if (!plan.take(name, part)) {
      this.counts.wrong++
      return this.#giveUp('wrong content')
    }
    attempt.asked.delete(name)
    attempt.isDelivering = true
    this.counts.fetched++
    this.#advance()
  }

  /** Stops all requests, writes and callbacks. */
  close(): void {
    this.#closed = true
    this.#attempt = null
    this.#drop()
  }

  #begin(from: NodeId, target: SnapshotMeta): void {
    const plan = new FetchPlan(target, this.#hashing, this.#limits.window)
    const transfer: Transfer = { target, plan, from, file: null, busy: true }
    this.#transfer = transfer
    this.#ports.openTarget(target, (file) => {
      if (this.#transfer !== transfer) return file?.abort()
      if (file === null) return this.#unwritable()
      this.#countWait()
      transfer.file = file
      transfer.busy = false
      this.#advance()
    })
  }

  /** Advances the transfer: writes the next part, or looks for one locally, or requests it. */
  #advance(): void {
    const transfer = this.#transfer
    if (transfer === null || transfer.busy || transfer.file === null) return
    const { plan, file } = transfer
    const content = plan.next()
    if (content !== null)
      return this.#busy(transfer, (then) =>
        file.write(content, (ok) => {
          if (ok) then()
          else if (this.#transfer === transfer) this.#unwritable()
        }),
      )
    if (plan.isDone) return this.#finish(transfer, file)
    const missing = plan.missing()
    const attempt = this.#attempt
    const wanted = missing.find((name) => attempt?.asked.has(name) === false)
    if (wanted === undefined) return
    this.#busy(transfer, (then) =>
      this.#ports.own(wanted, (part) => {
        // `take` verifies a part from the local snapshot just like a part from a peer.
        if (part !== null && plan.take(wanted, part)) this.counts.ours++
        else this.#ask(transfer, wanted)
        then()
      }),
    )
  }

  #busy(transfer: Transfer, act: (then: () => void) => void): void {
    transfer.busy = true
    act(() => {
      if (this.#transfer !== transfer) return
      this.#countWait()
      transfer.busy = false
      this.#advance()
    })
  }

  #ask({ target }: Transfer, name: PartName): void {
    const attempt = this.#attempt
    if (this.#closed || attempt === null || attempt.asked.has(name)) return
    attempt.asked.set(name, attempt.waitedMs)
    this.#ports.ask(attempt.from, target.digest, name)
  }

  /** Requests lost parts again, and abandons a source that delivers too little. */
  #watch(attempt: SourceAttempt): void {
    const { againMs, sourceTimeoutMs, turnMs } = this.#limits
    this.#ports.after(againMs, () => {
      if (this.#closed || this.#attempt !== attempt) return
      this.#countWait()
      const { from, asked, waitedMs } = attempt
      const [oldest = waitedMs] = asked.values()
      if (asked.size > 0 && waitedMs >= turnMs) return this.#giveUp('slow')
      if (waitedMs - oldest >= sourceTimeoutMs) return this.#giveUp('silent')
      const target = this.#transfer?.target
      // Do not repeat requests while parts are arriving: the missing parts are queued behind them.
      if (target !== undefined && !attempt.isDelivering && waitedMs - oldest >= againMs / 2)
        for (const name of asked.keys()) this.#ports.ask(from, target.digest, name)
      attempt.isDelivering = false
      this.#watch(attempt)
    })
  }

  /**
   * Adds the time since the last call to the wait for the source, unless this node was busy with
   * its own files. `#watch` calls this every `againMs`, so a longer gap is a local stall and is
   * capped.
   */
  #countWait(): void {
    const attempt = this.#attempt
    if (attempt === null) return
    const now = this.#ports.now()
    if (this.#transfer?.busy === false)
      attempt.waitedMs += Math.min(now - attempt.countedAt, this.#limits.againMs)
    attempt.countedAt = now
  }

  #finish(transfer: Transfer, file: TargetFile): void {
    transfer.busy = true
    transfer.file = null
    file.finish((ok) => {
      if (this.#transfer !== transfer) return
      if (!ok) return this.#unwritable()
      this.#attempt = null
      this.#drop()
      this.#ports.leave(transfer.from)
      this.#ports.received(transfer.from, transfer.target)
    })
  }

  /** Handles a failure of the local disk. The next attempt starts from the beginning. */
  #unwritable(): void {
    this.#drop()
    this.#giveUp('not written')
  }

  #giveUp(why: FetchProblem): void {
    const attempt = this.#attempt
    if (attempt === null) return
    this.#attempt = null
    this.#ports.leave(attempt.from)
    this.#ports.after(0, () => {
      if (!this.#closed) attempt.failed(why)
    })
    this.#keep(++this.#givenUp)
  }

  #keep(givenUp: number): void {
    this.#ports.after(this.#limits.keepMs, () => {
      if (this.#attempt !== null || this.#givenUp !== givenUp) return
      if (this.#transfer?.busy) this.#keep(givenUp)
      else this.#drop()
    })
  }

  #drop(): void {
    this.#transfer?.file?.abort()
    this.#transfer = null
  }
}
