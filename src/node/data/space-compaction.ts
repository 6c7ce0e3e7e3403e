/**
 * Compacts all history when a store runs out of space. Any member may request the compaction, or
 * over PBFT vote for it.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { CompactionRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { CommandTag, encodeCommand } from '../../machine/kv/commands.js'
import { KV_ERRORS } from '../../machine/kv/errors.js'
import type { KvMachine } from '../../machine/kv/kv-machine.js'
import type { EtcdBackend, Votes } from '../../server/etcd/backend.js'

/**
 * Each compaction restarts the transactions in flight, so compactions are spaced by a pause. The
 * pause ends early once this fraction of the store's size has been written.
 */
const WRITTEN_SHARE = 1 / 16
const PAUSE_MS = { writeWaits: 1_000, nothingWaits: 5_000 }
const WAIT_MS_MAX = 2_000
const POLL_MS = 10
/** A member whose key lacks permission to compact retries after this time. */
const DENIED_MS = 60_000

export interface SpaceCompactionParts {
  readonly backend: EtcdBackend
  readonly votes?: Votes
  readonly store: Pick<
    KvMachine,
    'revision' | 'compactRevision' | 'collectable' | 'bytesInUse' | 'counts'
  >
  /** Whether the history may be discarded. */
  isAllowed(): boolean
  compacted?(revision: number): void
}

export class SpaceCompaction {
  readonly #parts: SpaceCompactionParts
  /** When the pause between compactions began: at any member's compaction, or our last vote. */
  #last = { compactRevision: -1, at: Number.NEGATIVE_INFINITY, putBytes: 0 }
  #deniedUntil = 0
  /** The revision up to which this replica last voted to compact. */
  #voted = 0
  #asking = false
  /** One poll timer that all waiters share. */
  #poll: Promise<void> | null = null

  constructor(parts: SpaceCompactionParts) {
    this.#parts = parts
  }

  get isAllowed(): boolean {
    const mayAsk = this.#parts.votes?.areEnabled === true || performance.now() >= this.#deniedUntil
    return mayAsk && this.#parts.isAllowed()
  }

  /** Whether compacting is allowed and could free space, from history or uncollected garbage. */
  get helps(): boolean {
    return (this.#hasHistory || this.#parts.store.collectable) && this.isAllowed
  }

  /**
   * Resolves with true once `isShort` returns false or the history up to now is freed, and with
   * false if that takes too long.
   */
  async makeSpace(isShort: () => boolean): Promise<boolean> {
    const { store } = this.#parts
    const { revision } = store
    const end = performance.now() + WAIT_MS_MAX
    const isLeft = () =>
      store.compactRevision < Math.max(revision, this.#voted) || store.collectable || this.#hasGrown
    while (isShort() && this.helps && isLeft()) {
      if (performance.now() >= end) return false
      this.#compact(PAUSE_MS.writeWaits)
      this.#poll ??= sleep(POLL_MS).then(() => {
        this.#poll = null
      })
      await this.#poll
      this.#noteLast()
    }
    return true
  }

  /** The periodic check, which compacts a full store. Call it twice a second. */
  look(isFull: boolean): void {
    this.#noteLast()
    if (isFull && this.helps) this.#compact(PAUSE_MS.nothingWaits)
  }

  get #hasHistory(): boolean {
    const { revision, compactRevision } = this.#parts.store
    return revision > Math.max(1, compactRevision)
  }

  get #hasGrown(): boolean {
    const { counts, bytesInUse } = this.#parts.store
    return counts.putBytes - this.#last.putBytes >= WRITTEN_SHARE * bytesInUse
  }

  /**
   * Restarts the pause after any member's compaction, except when replicas vote. Otherwise:
   * 1. n1 has voted for revision 9,000, and the other correct replicas for 100.
   * 2. The faulty n4 votes for 101, then 102, and so on. Each compaction frees nothing.
   * 3. The other replicas' pause never ends.
   */
  #noteLast(): void {
    if (this.#parts.votes?.areEnabled === true) return
    const { compactRevision, counts } = this.#parts.store
    if (compactRevision !== this.#last.compactRevision)
      this.#last = { compactRevision, at: performance.now(), putBytes: counts.putBytes }
  }

  async #vote(votes: Votes): Promise<void> {
    const { store, compacted } = this.#parts
    const { revision, compactRevision, counts } = store
    this.#last = { compactRevision, at: performance.now(), putBytes: counts.putBytes }
    this.#asking = true
    this.#voted = revision
    await votes.cast('compaction', revision)
    this.#asking = false
    if (store.compactRevision > compactRevision) compacted?.(store.compactRevision)
  }

  #compact(pauseMs: number): void {
    const { backend, store, compacted, votes } = this.#parts
    const isDue = this.#hasGrown || performance.now() - this.#last.at >= pauseMs
    if (!isDue || this.#asking || !this.#hasHistory || !backend.serving()) return
    if (votes?.areEnabled === true) return void this.#vote(votes)
    const { revision } = store
    const request = CompactionRequest.encode({ revision, physical: false }).finish()
    this.#asking = true
    void backend
      .submit(encodeCommand(CommandTag.COMPACT, request), backend.commandTimeoutMs)
      .then(async (outcome) => {
        const code = outcome.type === 'Result' ? outcome.result[0] : undefined
        if (code === 0) compacted?.(revision)
        else if (code !== undefined && code !== KV_ERRORS.compacted.code)
          this.#deniedUntil = performance.now() + DENIED_MS
        // Pause if the compaction is not visible here: this member may lag, or have no leader.
        if (store.compactRevision < revision) await sleep(10 * POLL_MS)
      })
      .finally(() => {
        this.#asking = false
      })
  }
}
