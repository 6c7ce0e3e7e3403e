/**
 * Automatic compaction as in etcd: removes history older than a time or a number of revisions. The
 * leader does it, except over PBFT, where the replicas vote.
 */
import { CompactionRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { CommandTag, encodeCommand } from '../../machine/kv/commands.js'
import type { EtcdBackend, Votes } from './backend.js'

/** The history that automatic compaction keeps. */
export type Retention =
  | { readonly mode: 'periodic'; readonly ms: number }
  | { readonly mode: 'revision'; readonly revisions: number }

/**
 * Interval of compactions by revision. Periodic ones run each period, or each hour if that is
 * shorter.
 */
const REVISION_MODE_MS = 5 * 60_000
const PERIOD_MS_MAX = 3_600_000
/** How often the revision is recorded in a period, which determines the accuracy. */
const NOTES_PER_PERIOD = 10
/** Compact early once this many written bytes are older than the period. */
export const EARLY_BYTES = 1024 * 1024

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
   * The total bytes written. If given, a busy store is compacted after each tenth of the period,
   * and so holds little more than one period of history instead of up to two.
   */
  writtenBytes?(): number
  /** Called after each compaction. */
  compacted?(revision: number): void
}

export class AutoCompaction {
  readonly #parts: CompactionParts
  readonly #retention: Retention
  /** Samples of the revision, oldest first. Only the first may be older than the period. */
  #notes: Note[] = []
  /** The `writtenBytes` up to the revision of the last compaction that was due. */
  #compactedBytes = 0
  #last: number
  #asking = false

  /** `now`: monotonic ms, as for `tick`. */
  constructor(parts: CompactionParts, retention: Retention, now: number) {
    this.#parts = parts
    this.#retention = retention
    this.#last = now
  }

  /** To be called regularly. */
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
    // Recorded by every member, as any may lead next.
    if (newest === undefined || now - newest.at >= Math.min(ms, PERIOD_MS_MAX) / NOTES_PER_PERIOD)
      notes.push({ at: now, revision: this.#parts.store.revision, writtenBytes })
    while (notes[1] !== undefined && now - notes[1].at >= ms) notes.shift()
    const [oldest] = notes
    if (oldest === undefined || now - oldest.at < ms) return
    const isEarly = oldest.writtenBytes - this.#compactedBytes >= EARLY_BYTES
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
    // If it fails, the next compaction covers it.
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
