/**
 * Leader election among clients. It is compatible with etcdctl's `elect`: of all candidates for one
 * name, one leads at a time.
 */

import type { KeyValue } from '../../gen/etcd/api/mvccpb/kv.js'
import { abortable, anySignal } from '../abort.js'
import type { CallTimeout } from '../client.js'
import { ClientError, CompactedError } from '../errors.js'
import { checkOptions } from '../known-options.js'
import { type Bytes, rangeRequest } from '../kv.js'
import { type Calls, callOf } from './calls.js'
import { acquireLock, type HeldLock, type HoldOptions, releaseLock } from './lock.js'
import { RANGE } from './methods.js'
import { writeQueueKey } from './wait-queue.js'
import { type InternalWatchOptions, Watch } from './watch.js'

/** What the winner of an election holds until it resigns or loses its lease. */
export class Leadership {
  readonly #calls: Calls
  readonly #held: HeldLock

  constructor(calls: Calls, held: HeldLock) {
    this.#calls = calls
    this.#held = held
  }

  /** The leader's key in the store. It is deleted when the leader resigns or its lease expires. */
  get key(): string {
    return this.#held.place.key
  }

  /** A fencing token: the revision that created the leader's key. It grows with each new leader. */
  get revision(): number {
    return this.#held.place.revision
  }

  /** Aborted when the leadership is or may be lost. Stop all work at once. */
  get lost(): AbortSignal {
    return this.#held.lost ?? this.#held.lease.lost
  }

  /** Changes the value that observers see. Throws `LeaseLost` if the leadership is lost. */
  async proclaim(value: Bytes, options: Pick<CallTimeout, 'signal'> = {}): Promise<void> {
    checkOptions('proclaim', options, 'signal')
    const { signal } = options
    const { place, lease } = this.#held
    return abortable(signal, () => writeQueueKey(this.#calls, place, lease, { value, signal }))
  }

  /** Resigns, so that the next candidate leads. `signal` cancels only the wait, not the request. */
  resign(options?: Pick<CallTimeout, 'signal'>): Promise<void> {
    checkOptions('resign', options, 'signal')
    return releaseLock(this.#held, options?.signal)
  }

  /** Resigns at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.resign()
  }
}

/** An election, in which one client leads at a time. `EtcdClient.election` returns it. */
export class Election {
  /** The name passed to `client.election`. Candidates' keys have the prefix `name/`. */
  readonly name: string
  readonly #calls: Calls

  constructor(calls: Calls, name: string) {
    this.#calls = calls
    this.name = name
  }

  /** Waits until this client leads. Observers see `value`. */
  async campaign(value: Bytes, options: HoldOptions = {}): Promise<Leadership> {
    checkOptions('campaign', options, 'hold')
    return new Leadership(this.#calls, await acquireLock(this.#calls, this.name, value, options))
  }

  /**
   * Waits until this client leads, calls `work`, then resigns. The signal passed to `work` is
   * aborted when the leadership is lost or `options.signal` is aborted. If `work` always stops on
   * that signal, it runs on one client at a time. Rejects with the error that `work` throws.
   */
  async run<T>(
    value: Bytes,
    work: (scope: { readonly signal: AbortSignal; readonly leadership: Leadership }) => Promise<T>,
    options: HoldOptions = {},
  ): Promise<T> {
    checkOptions('run', options, 'hold')
    const leadership = await this.campaign(value, options)
    const { signal, detach } = anySignal(options.signal, leadership.lost)
    try {
      return await work({ signal, leadership })
    } finally {
      await leadership.resign().catch(() => {})
      detach()
    }
  }

  /** Returns the current leader's key and value, confirmed by a quorum, or null if none leads. */
  async leader(options: CallTimeout = {}): Promise<KeyValue | null> {
    checkOptions('leader', options)
    return (await this.#look(options)).leader
  }

  /**
   * Yields the leader whenever the leader or its value changes. Changes in quick succession may be
   * coalesced into the last one.
   */
  async *observe(options: { readonly signal?: AbortSignal } = {}): AsyncGenerator<KeyValue> {
    checkOptions('observe', options, 'signal')
    let told = 0
    while (options.signal?.aborted !== true && !this.#calls.closed) {
      const { leader, revision } = await this.#look(options).catch((error: unknown) => {
        if (options.signal?.aborted !== true) throw error
        return { leader: null, revision: 0 }
      })
      if (leader !== null && leader.modRevision !== told) {
        told = leader.modRevision
        yield leader
      }
      await this.#change(revision + 1, options.signal)
    }
  }

  async #look(
    options: CallTimeout,
  ): Promise<{ readonly leader: KeyValue | null; readonly revision: number }> {
    const first = { sortTarget: 'create', sortOrder: 'ascend', limit: 1 } as const
    const request = rangeRequest(`${this.name}/`, { prefix: true, ...first })
    const { kvs, header } = await this.#calls.unary(RANGE, request, callOf('read', options))
    if (header === undefined) throw new ClientError('Unavailable', 'a response without a header')
    return { leader: kvs[0] ?? null, revision: header.revision }
  }

  async #change(startRevision: number, signal: AbortSignal | undefined): Promise<void> {
    const scope = signal === undefined ? {} : { signal }
    const options: InternalWatchOptions = {
      prefix: true,
      startRevision,
      followsRead: true,
      ...scope,
    }
    const watch = new Watch(this.#calls, `${this.name}/`, options)
    try {
      await watch.next()
    } catch (error) {
      if (!(error instanceof CompactedError)) throw error
    } finally {
      watch.close()
    }
  }
}
