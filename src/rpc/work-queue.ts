/**
 * Limits the costly work that runs for callers, and the memory of its responses
 * (docs/internals/overload.md). A job may need one of a few slots, bytes for its response, or both.
 * It starts at once if they are free. Otherwise it waits until they are, or until its caller
 * disconnects or times out.
 */
import { SMALL_RESPONSE_BYTES_MAX } from '../base/response-size.js'
import { answerNotBuffered, Code, callerDisconnected, RpcError } from './status.js'
import type { CallContext, Reservation } from './types.js'
import { Waiters } from './waiters.js'

/** The caller for which a job runs. */
export type Requester = Pick<
  CallContext,
  'peer' | 'path' | 'cancelled' | 'remainingMs' | 'onCancelled' | 'holdUntilSent'
>

/** The requester of the node's own work, which has no deadline. */
export const THIS_NODE: Requester = {
  peer: 'this node',
  cancelled: false,
  remainingMs: () => Number.POSITIVE_INFINITY,
  onCancelled: () => {},
}

export interface WorkLimits {
  /** The number of slots: how many jobs may run at once. */
  readonly width: number
  readonly waitersMax: number
  readonly responseBytesMax: number
  /** Limits the memory that waiting jobs hold. The job that crosses the limit is still accepted. */
  readonly heldBytesMax: number
}

/** The process's memory accounting, to which the queue reports its reservations. */
export interface ResponseMemory {
  /** Whether new large responses should be held back. */
  readonly isShort: boolean
  reserve(bytes: number): void
  release(bytes: number): void
}

export interface JobNeeds {
  readonly slot: boolean
  readonly responseBytes: number
  /** What the job keeps in memory while it waits, such as its request. */
  readonly heldBytes: number
  /** True if the request was executed and only its response is left to build. It goes first. */
  readonly isExecuted?: boolean
  /** True for a write that has yet to be proposed. It also goes before reads. */
  readonly isWrite?: boolean
}

export interface Job {
  readonly requester: Requester
  /** When the job was created (monotonic ms). */
  readonly openedAt: number
  /** When the job got its slot, or null if it has none. */
  startedAt: number | null
  reservedBytes: number
  /** The number of the head that the job passed when it reserved its bytes, or 0. */
  passedHead: number
}

interface Waiter extends JobNeeds {
  readonly job: Job
  readonly goesFirst: boolean
  resolve(): void
  reject(error: RpcError): void
}

/**
 * The largest fraction of the budget that one response is charged. So a response of any size is
 * served when it is alone, and smaller ones can pass it if its client does not read.
 */
const LARGEST_SHARE = 3 / 4
/** The fraction of the response budget that is available while the process is short of memory. */
const SHORT_SHARE = 1 / 4
/** How long a job stays queued after its client has half-closed its HTTP/1.1 connection. */
const HALF_CLOSED_MS = 1_000
/** The search for a waiter with enough time left ends after this many in each lane. */
const SEARCHED_MAX = 64

export class WorkQueue {
  readonly counts = { abandoned: 0, rejected: 0 }
  reservedBytes = 0
  readonly #limits: WorkLimits
  readonly #memory: ResponseMemory | undefined
  readonly #waiters = new Waiters<Waiter>()
  /**
   * The waiter whose turn it is to get bytes. Jobs that pass it must leave space for it, or smaller
   * responses would starve it. It therefore waits only for the responses that preceded it.
   */
  #head: Waiter | null = null
  #headNumber = 1
  /** The part of `#chargedBytes` that belongs to jobs that have passed the head. */
  #passedBytes = 0
  /** Whether the last head to be served went first. The oldest waiter is then the next head. */
  #isTurnOfOldest = false
  #running = 0
  #chargedBytes = 0
  #heldBytes = 0
  #waitersForBytes = 0
  /** When the queue last became non-empty (monotonic ms). */
  #busySince = 0
  /** An estimate of how long a job holds its slot, from recent jobs. */
  #runMs = 0
  /**
   * The assumed timeout of callers without a deadline: how long the last of them waited before it
   * left.
   */
  #assumedTimeoutMs = Number.POSITIVE_INFINITY

  constructor(limits: WorkLimits, memory?: ResponseMemory) {
    this.#limits = limits
    this.#memory = memory
  }

  get responseBytesMax(): number {
    return this.#limits.responseBytesMax
  }

  get waiting(): number {
    return this.#waiters.all.size
  }

  /** How long the queue has been continuously non-empty. */
  get busyMs(): number {
    return this.waiting === 0 ? 0 : performance.now() - this.#busySince
  }

  requesters(): Requester[] {
    return Array.from(this.#waiters.all, ({ job }) => job.requester)
  }

  /** Runs work whose slot and memory needs are known in advance. Rejects as `wait` does. */
  async run<T>(requester: Requester, need: JobNeeds, work: (job: Job) => Promise<T>): Promise<T> {
    const job = this.open(requester)
    try {
      if (!this.#tryAdmit(job, need)) await this.wait(job, need)
      const result = await work(job)
      this.complete(job)
      return result
    } catch (error) {
      this.abort(job)
      throw error
    }
  }

  /** Creates a job, which must later be ended with `complete` or `abort`. */
  open(requester: Requester): Job {
    const openedAt = performance.now()
    return { requester, openedAt, startedAt: null, reservedBytes: 0, passedHead: 0 }
  }

  /** Takes a slot for the job if one is free. Returns whether the job has a slot. */
  tryStart(job: Job): boolean {
    if (job.startedAt !== null) return true
    if (this.#running >= this.#limits.width) return false
    this.#running++
    job.startedAt = performance.now()
    return true
  }

  /** Raises the job's reservation to `bytes` if they fit. Returns whether it has that many. */
  tryReserve(job: Job, bytes: number): boolean {
    if (bytes <= job.reservedBytes) return true
    if (!this.#fits(job, bytes)) return false
    this.resize(job, bytes)
    return true
  }

  /** Sets the job's reservation, even beyond the budget. */
  resize(job: Job, bytes: number): void {
    const added = bytes - job.reservedBytes
    if (job.reservedBytes === 0) job.passedHead = this.#isPassing(job) ? this.#headNumber : 0
    this.#charge(job, bytes)
    if (added > 0) this.#memory?.reserve(added)
    if (added < 0) this.#memory?.release(-added)
  }

  /**
   * Releases the job's slot and bytes, to prevent deadlock, and resolves when its need is met.
   * Rejects with RpcError if the queue is full or the caller leaves.
   */
  wait(job: Job, need: JobNeeds): Promise<void> {
    this.abort(job)
    return new Promise((resolve, reject) => {
      const { waitersMax, heldBytesMax } = this.#limits
      if (this.waiting >= waitersMax || this.#heldBytes >= heldBytesMax) {
        this.counts.rejected++
        return reject(rejectionOf(need))
      }
      const goesFirst = need.isExecuted === true || need.isWrite === true
      const waiter = { ...need, job, goesFirst, resolve, reject }
      this.#add(waiter)
      job.requester.onCancelled(() => this.#onCancelled(waiter))
      this.#dispatch()
    })
  }

  /** Frees the slot. The bytes stay reserved until the caller's response is sent. */
  complete(job: Job): void {
    if (job.startedAt !== null) this.#runMs = performance.now() - job.startedAt
    const { requester, reservedBytes } = job
    if (reservedBytes === 0 || requester.holdUntilSent === undefined) return this.abort(job)
    this.#freeSlot(job)
    requester.holdUntilSent(this.reservationOf(job))
    this.#dispatch()
  }

  /** Returns the job's bytes as a reservation. Releasing it ends the job. */
  reservationOf(job: Job): Reservation {
    return {
      isContended: () => this.#waitersForBytes > 0,
      release: () => this.abort(job),
      split: (bytes) => {
        if (bytes > job.reservedBytes) return null
        const part = { ...job, requester: THIS_NODE, startedAt: null, reservedBytes: 0 }
        this.#charge(part, bytes)
        this.#charge(job, job.reservedBytes - bytes)
        return this.reservationOf(part)
      },
    }
  }

  abort(job: Job): void {
    if (job.startedAt === null && job.reservedBytes === 0) return
    this.#freeSlot(job)
    this.resize(job, 0)
    this.#dispatch()
  }

  /** Throws RpcError if nobody would receive the job's result. */
  requireWanted(job: Job): void {
    if (isAbandoned(job.requester)) throw this.#abandoned(job)
  }

  #abandoned({ requester }: Job): RpcError {
    this.counts.abandoned++
    if (requester.remainingMs() > 0) return callerDisconnected()
    return new RpcError(Code.DEADLINE_EXCEEDED, 'context deadline exceeded')
  }

  #onCancelled(waiter: Waiter): void {
    const { requester, openedAt } = waiter.job
    if (!this.#waiters.all.has(waiter)) return
    if (requester.remainingMs() === Number.POSITIVE_INFINITY)
      this.#assumedTimeoutMs = performance.now() - openedAt
    const leave = (why: () => RpcError): void => {
      this.#drop(waiter, why)
      // Others may have waited only to leave space for this one.
      this.#dispatch()
    }
    if (isAbandoned(requester)) return leave(() => this.#abandoned(waiter.job))
    // The client has half-closed. It may only have finished sending, so drop its job after a delay.
    const error = (): RpcError => {
      this.counts.abandoned++
      return rejectionOf(waiter)
    }
    setTimeout(() => leave(error), HALF_CLOSED_MS).unref()
  }

  #drop(waiter: Waiter, error: () => RpcError): void {
    if (this.#remove(waiter)) waiter.reject(error())
  }

  #dispatch(): void {
    for (let next = this.#next(); next !== null; next = this.#next()) {
      if (next === this.#head) this.#isTurnOfOldest = next.goesFirst
      this.#tryAdmit(next.job, next)
      this.#remove(next)
      next.resolve()
    }
  }

  /**
   * Returns the oldest waiter that has enough time left, or else the newest. With strict FIFO, an
   * overload would start each job just before its deadline, and none would succeed.
   */
  #next(): Waiter | null {
    if (this.waiting === 0) return null
    if (this.#running >= this.#limits.width && this.#waitersForBytes === 0) return null
    const timely: Waiter[] = []
    const late: Waiter[] = []
    for (const lane of this.#waiters.lanes()) {
      const oldest = this.#oldestWithTime(lane)
      if (oldest !== null) timely.push(oldest)
      else late.push(...lane.slice(-1))
    }
    const forBytes = timely.filter(({ responseBytes }) => responseBytes > 0)
    this.#setHead(firstOf(forBytes, !this.#isTurnOfOldest))
    const fits = (waiter: Waiter): boolean => this.#canAdmit(waiter.job, waiter)
    const newestFirst = (a: Waiter, b: Waiter): number => b.job.openedAt - a.job.openedAt
    return firstOf(timely.filter(fits), true) ?? late.filter(fits).sort(newestFirst)[0] ?? null
  }

  /** Searches the front of a lane. Drops the abandoned waiters that it finds there or at the end. */
  #oldestWithTime(lane: readonly Waiter[]): Waiter | null {
    const now = performance.now()
    const isDropped = (waiter: Waiter | undefined): boolean => {
      if (waiter === undefined || !isAbandoned(waiter.job.requester)) return false
      this.#drop(waiter, () => this.#abandoned(waiter.job))
      return true
    }
    for (let at = 0; at < SEARCHED_MAX; at++) {
      while (isDropped(lane[at])) {}
      const waiter = lane[at]
      if (waiter === undefined) return null
      if (waiter.isExecuted === true || this.#timeLeftMs(waiter.job, now) > 2 * this.#runMs)
        return waiter
    }
    while (isDropped(lane.at(-1))) {}
    return null
  }

  #setHead(head: Waiter | null): void {
    if (head === this.#head) return
    this.#head = head
    this.#headNumber++
    this.#passedBytes = 0
  }

  #isPassing(job: Job): boolean {
    return this.#head !== null && this.#head.job !== job
  }

  #timeLeftMs({ requester, openedAt }: Job, now: number): number {
    const ms = requester.remainingMs()
    const ageMs = now - openedAt
    // Ignore the assumed timeout for a caller that has waited much longer. Otherwise newer jobs
    // would pass it for as long as the queue is busy.
    const isAssumed = ms === Number.POSITIVE_INFINITY && ageMs <= 2 * this.#assumedTimeoutMs
    return isAssumed ? this.#assumedTimeoutMs - ageMs : ms
  }

  #canAdmit(job: Job, { slot, responseBytes }: JobNeeds): boolean {
    if (slot && this.#running >= this.#limits.width) return false
    return responseBytes === 0 || this.#fits(job, responseBytes)
  }

  #tryAdmit(job: Job, need: JobNeeds): boolean {
    if (!this.#canAdmit(job, need)) return false
    if (need.slot) this.tryStart(job)
    this.resize(job, need.responseBytes)
    return true
  }

  #fits(job: Job, bytes: number): boolean {
    const { responseBytesMax } = this.#limits
    const charge = this.#chargeFor(bytes)
    const others = this.#chargedBytes - this.#chargeFor(job.reservedBytes)
    if (this.#head?.job === job && others === this.#passedBytes) return true
    // A job that has bytes may grow. Otherwise a restarted read of a growing range would never end.
    if (job.reservedBytes === 0 && this.#isPassing(job)) {
      const forHead = this.#chargeFor(this.#head?.responseBytes ?? 0)
      if (forHead + this.#passedBytes + charge > responseBytesMax) return false
    }
    const share = this.#memory?.isShort === true ? SHORT_SHARE : 1
    return others === 0 || others + charge <= share * responseBytesMax
  }

  #charge(job: Job, bytes: number): void {
    const added = this.#chargeFor(bytes) - this.#chargeFor(job.reservedBytes)
    this.#chargedBytes += added
    if (job.passedHead === this.#headNumber) this.#passedBytes += added
    this.reservedBytes += bytes - job.reservedBytes
    job.reservedBytes = bytes
  }

  #chargeFor(bytes: number): number {
    return Math.min(bytes, Math.ceil(LARGEST_SHARE * this.#limits.responseBytesMax))
  }

  #freeSlot(job: Job): void {
    if (job.startedAt === null) return
    // Raise the run time estimate, because even an aborted job needed at least this long.
    this.#runMs = Math.max(this.#runMs, performance.now() - job.startedAt)
    job.startedAt = null
    this.#running--
  }

  #add(waiter: Waiter): void {
    if (this.waiting === 0) {
      this.#busySince = performance.now()
      this.#assumedTimeoutMs = Number.POSITIVE_INFINITY
    }
    this.#waiters.add(waiter)
    this.#heldBytes += waiter.heldBytes
    if (waiter.responseBytes > 0) this.#waitersForBytes++
  }

  #remove(waiter: Waiter): boolean {
    if (!this.#waiters.delete(waiter)) return false
    this.#heldBytes -= waiter.heldBytes
    if (waiter.responseBytes > 0) this.#waitersForBytes--
    if (waiter === this.#head) this.#setHead(null)
    return true
  }
}

/**
 * Releases a reservation, except for the `bytes` of the finished response, which it returns as a new
 * one. Returns null if the response is too small to need one, or larger than what was reserved.
 */
export function shrunkTo(reservation: Reservation | null, bytes: number): Reservation | null {
  if (reservation === null) return null
  const part = bytes > SMALL_RESPONSE_BYTES_MAX ? reservation.split(bytes) : null
  reservation.release()
  return part
}

/** Hands the reservation to the call, or releases it if the call does not buffer its response. */
export function holdUntilSent(call: Requester, reservation: Reservation | null): void {
  if (reservation === null) return
  if (call.holdUntilSent === undefined) reservation.release()
  else call.holdUntilSent(reservation)
}

export function isAbandoned(requester: Requester): boolean {
  return requester.cancelled || requester.remainingMs() <= 0
}

/** Returns the oldest waiter. With `byRank`, it prefers those that go first. */
function firstOf(waiters: readonly Waiter[], byRank: boolean): Waiter | null {
  const rankOf = ({ goesFirst }: Waiter): number => Number(byRank && !goesFirst)
  const order = (a: Waiter, b: Waiter): number =>
    rankOf(a) - rankOf(b) || a.job.openedAt - b.job.openedAt
  return waiters.toSorted(order)[0] ?? null
}

function rejectionOf({ isExecuted }: JobNeeds): RpcError {
  if (isExecuted === true) return answerNotBuffered()
  return new RpcError(Code.RESOURCE_EXHAUSTED, 'etcdserver: too many requests')
}
