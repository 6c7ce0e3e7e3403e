/**
 * Automatic compaction as in etcd: removes history older than a time or a number of revisions. The
 * leader does it, except over PBFT, where the replicas vote.
 */
import { CompactionRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { CommandTag, encodeCommand } from '../../machine/kv/commands.js'
import type { EtcdBackend, Votes } from '../../server/etcd/backend.js'

/** The history that automatic compaction keeps. */
export type Retention =
  | { readonly mode: 'periodic'; readonly ms: number }
  | { readonly mode: 'revision'; readonly revisions: number }

/**
 * The interval of compactions in revision mode. In periodic mode, the interval is the retention
 * period, but at most an hour.
 */
const REVISION_MODE_MS = 5 * 60_000
const PERIOD_MS_MAX = 3_600_000
/** How many times per retention period the revision is sampled, which determines the accuracy. */
const NOTES_PER_PERIOD = 10
/** Compact ahead of schedule once this many written bytes are older than the retention period. */
export const EARLY_COMPACTION_BYTES = 1024 * 1024

interface Note {
  readonly at: number
  readonly revision: number
  readonly writtenBytes: number
}

export interface CompactionParts {
  readonly backend: EtcdBackend
  readonly votes?: Votes
  readonly store: { readonly revision: number; readonly compactRevision: number }
  leads(): boolean
  /** Checked before each compaction; false skips it. */
  isWanted?(): boolean
  /**
   * The total bytes written. If given, a busy store is compacted after each tenth of the retention
   * period, and so holds little more than one period of history instead of up to two.
   */
  writtenBytes?(): number
  compacted?(revision: number): void
}

export class AutoCompaction {
  readonly #parts: CompactionParts
  readonly #retention: Retention
  /** Samples of the revision, oldest first. Only the first may predate the retention period. */
  #notes: Note[] = []
  /** The total bytes that had been written at the revision of the last compaction that was due. */
  #compactedBytes = 0
  #last: number
  #asking = false

  /** `now` is the monotonic time in ms, as for `tick`. */
  constructor(parts: CompactionParts, retention: Retention, now: number) {
    this.#parts = parts
    this.#retention = retention
    this.#last = now
  }

  /** Samples the revision, and compacts if that is due. Call it regularly. */
  tick(now: number): void {
    if (this.#retention.mode === 'revision') {
      if (now - this.#last >= REVISION_MODE_MS)
        this.#compact(this.#parts.store.revision - this.#retention.revisions, now)
      return
    }
    const { ms } = this.#retention
    const notes = this.#notes
    const writtenBytes = this.#parts.writtenBytes?.() ?? 0
    const newest = notes[notes.length - 1]
    // Every member samples the revision, because any of them may be the next leader.
    if (newest === undefined || now - newest.at >= Math.min(ms, PERIOD_MS_MAX) / NOTES_PER_PERIOD)
      notes.push({ at: now, revision: this.#parts.store.revision, writtenBytes })
    while (notes[1] !== undefined && now - notes[1].at >= ms) notes.shift()
    const [oldest] = notes
    if (oldest === undefined || now - oldest.at < ms) return
    const isEarly = oldest.writtenBytes - this.#compactedBytes >= EARLY_COMPACTION_BYTES
    if (!isEarly && now - this.#last < Math.min(ms, PERIOD_MS_MAX)) return
    this.#compactedBytes = oldest.writtenBytes
    this.#compact(oldest.revision, now)
  }

  #compact(revision: number, now: number): void {
    const { backend, store, votes } = this.#parts
    const mayAsk = votes?.areEnabled === true || this.#parts.leads()
    if (this.#asking || !mayAsk || !backend.serving()) return
    this.#last = now
    if (revision <= Math.max(1, store.compactRevision) || this.#parts.isWanted?.() === false) return
    this.#asking = true
    // A failed compaction is not retried, because the next one covers its revisions.
    void this.#ask(revision).finally(() => {
      this.#asking = false
    })
  }

  async #ask(revision: number): Promise<void> {
    const { backend, store, votes, compacted } = this.#parts
    if (votes?.areEnabled === true) {
      const before = store.compactRevision
      await votes.cast('compaction', revision)
      if (store.compactRevision > before) compacted?.(store.compactRevision)
      return
    }
    const request = CompactionRequest.encode({ revision, physical: false }).finish()
    const command = encodeCommand(CommandTag.COMPACT, request)
    const outcome = await backend.submit(command, backend.commandTimeoutMs)
    if (outcome.type === 'Result' && outcome.result[0] === 0) compacted?.(revision)
  }
}
