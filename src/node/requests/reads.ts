/**
 * Runs queries so that cheap ones never wait for costly ones (docs/internals/overload.md). Every
 * query starts at once. If it turns out to be long, it needs a slot in the work queue. Before it
 * allocates a large response, it must reserve the memory. It waits if either is unavailable.
 */
import { EMPTY } from '../../base/bytes.js'
import { withKind } from '../../base/error-kind.js'
import type { Steps } from '../../base/steps.js'
import type { ApplyContext, QueryMeter } from '../../machine/state-machine.js'
import { isAbandoned, type Job, type Requester, type WorkQueue } from '../../rpc/work-queue.js'
import type { LocalReplica, RunningReplica } from '../local-replica.js'

/** A query with more steps is long, and needs a queue slot. The store visits 20 keys per step. */
export const SHORT_STEPS_MAX = 100
/** The steps between two checks of the caller's deadline. A check costs as much as a small step. */
const STEPS_PER_CHECK = 16
/** An upper bound on the bytes that a query has packed after SHORT_STEPS_MAX steps. */
export const SHORT_QUERY_BYTES: number = 1024 * 1024

type Signer = Pick<ApplyContext, 'principal'>
/** A result, or the remaining steps of a query that has pinned its revision. */
type Begun = Uint8Array | Steps<Uint8Array>

interface Read {
  readonly job: Job
  readonly meter: QueryMeter
  readonly query: Uint8Array
  /**
   * The client's identity, which is needed to restart the query on a later state after a wait. Null
   * for a query from the log: it must finish at the revision at which it began.
   */
  readonly signer: Signer | null
  /** How many times the response is in memory until it is sent. */
  readonly copies: number
}

export class Reads {
  readonly #replica: Pick<LocalReplica, 'machine' | 'running' | 'why' | 'hasStopped'>
  readonly #queue: WorkQueue

  constructor(
    replica: Pick<LocalReplica, 'machine' | 'running' | 'why' | 'hasStopped'>,
    queue: WorkQueue,
  ) {
    this.#replica = replica
    this.#queue = queue
  }

  /**
   * Runs a query on the current or a later state. A query that must wait is dropped, so that it
   * pins no memory or revision, and is restarted later. It stays linearizable, because the restart
   * happens before the call returns.
   */
  query(query: Uint8Array, signer: Signer, requester: Requester): Uint8Array | Promise<Uint8Array> {
    const meter = { responseBytes: 0 }
    const begun = this.#begin(query, signer, meter)
    if (ArrayBuffer.isView(begun)) return begun
    const read = { job: this.#queue.open(requester), meter, query, signer, copies: 1 }
    // Only a query's first time slice may run at once, since the caller's own request rate limits
    // that. Later slices must queue.
    if (!(begun instanceof Promise)) return this.#finish(begun, read, true)
    return begun.then((late) => (ArrayBuffer.isView(late) ? late : this.#finish(late, read, false)))
  }

  /** Finishes a query at the revision at which it began, even if it has to wait. */
  continueOrdered(steps: Steps<Uint8Array>, read: Omit<Read, 'signer'>): Promise<Uint8Array> {
    return this.#finish(steps, { ...read, signer: null }, false)
  }

  /** Runs steps that collect nothing, and so need no slot. Rejects if the job's caller leaves. */
  async measure(steps: Steps<number>, job: Job): Promise<number> {
    let measured = 0
    let count = 0
    const query = (function* (): Steps<Uint8Array> {
      measured = yield* steps
      return EMPTY
    })()
    const mayContinue = (): boolean => count++ % STEPS_PER_CHECK > 0 || !isAbandoned(job.requester)
    await new Promise((ended, failed) =>
      this.#running.queue.runQuery({ steps: query, mayContinue, ended, failed }, false),
    )
    this.#queue.requireWanted(job)
    return measured
  }

  /** Runs a query's first step: at once, or after the log entries that are being applied. */
  #begin(query: Uint8Array, signer: Signer, meter: QueryMeter): Begun | Promise<Begun> {
    const { queue } = this.#running
    const { machine } = this.#replica
    if (machine.isBetweenEntries) return machine.queryInSteps(query, signer, meter)
    return new Promise((resolve, reject) =>
      queue.inOrder(() => {
        try {
          resolve(machine.queryInSteps(query, signer, meter))
        } catch (error) {
          reject(error)
        }
      }),
    )
  }

  async #finish(first: Steps<Uint8Array>, read: Read, isImmediate: boolean): Promise<Uint8Array> {
    let begun: Begun = first
    try {
      while (!ArrayBuffer.isView(begun)) {
        const { result, isLong } = await this.#advance(begun, read, isImmediate)
        begun = result ?? (await this.#wait(begun, read, isLong))
        isImmediate = false
      }
      this.#queue.complete(read.job)
      return begun
    } catch (error) {
      if (!ArrayBuffer.isView(begun)) begun.return(EMPTY)
      this.#queue.abort(read.job)
      throw error
    }
  }

  /** Runs a query's steps. The result is null if the query has to wait, or its caller has gone. */
  #advance(
    steps: Steps<Uint8Array>,
    { job, meter, copies }: Read,
    isImmediate: boolean,
  ): Promise<{ readonly result: Uint8Array | null; readonly isLong: boolean }> {
    const queue = this.#queue
    let count = 0
    const mayContinue = (): boolean => {
      if (count++ % STEPS_PER_CHECK === 0 && isAbandoned(job.requester)) return false
      // Once the response's size is known, only copying remains, which needs memory but no slot.
      if (meter.responseBytes > 0) return queue.tryReserve(job, copies * meter.responseBytes)
      return count <= SHORT_STEPS_MAX || queue.tryStart(job)
    }
    return new Promise((resolve, failed) => {
      const ended = (result: Uint8Array | null): void =>
        resolve({ result, isLong: count > SHORT_STEPS_MAX })
      this.#running.queue.runQuery({ steps, mayContinue, ended, failed }, isImmediate)
    })
  }

  /** Waits for a queue slot or memory. Returns the remaining steps, or the restarted query. */
  async #wait(steps: Steps<Uint8Array>, read: Read, slot: boolean): Promise<Begun> {
    const { job, meter, query, signer } = read
    const responseBytes = read.copies * meter.responseBytes
    this.#queue.requireWanted(job)
    if (signer === null) {
      meter.rewind?.()
      const heldBytes = meter.rewind === undefined ? SHORT_QUERY_BYTES : query.length
      await this.#queue.wait(job, { slot, responseBytes, heldBytes })
      return steps
    }
    steps.return(EMPTY)
    await this.#queue.wait(job, { slot, responseBytes, heldBytes: query.length })
    meter.responseBytes = 0
    return this.#begin(query, signer, meter)
  }

  get #running(): RunningReplica {
    const { running, why, hasStopped } = this.#replica
    if (running === null) throw withKind(hasStopped ? 'Closed' : 'Unavailable', new Error(why))
    return running
  }
}
