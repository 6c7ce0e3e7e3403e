/** The part of a Raft log known to be durable, based on the synced or recovered records. */
import type { Index } from '../../consensus/ids.js'
import type { WalRecord } from '../../consensus/raft/records.js'
import { type Shape, termIn } from '../../consensus/raft/shape.js'

export class DurableLog {
  /** The snapshot covers the log up to this index. 0 if its file is lost. */
  #snapshotIndex = 0
  /** The terms of the entries whose content is intact. */
  #terms = new Map<Index, number>()
  #last = 0
  #reached = 0
  /** The terms of entries that were durable but have since been lost to corruption. */
  readonly #decayed = new Map<Index, number>()

  write(records: readonly WalRecord[]): void {
    for (const record of records) {
      this.#write(record)
      this.#reached = Math.max(this.#reached, this.#last, this.#snapshotIndex)
    }
  }

  /** The highest index that was durable at any time since the node's last start. */
  get reached(): Index {
    return this.#reached
  }

  /** Index and term of the entries whose content is intact. */
  entries(): Iterable<readonly [Index, number]> {
    return this.#terms
  }

  /** Whether a durable record references a snapshot that covers this index. */
  covers(through: Index): boolean {
    return through <= this.#snapshotIndex
  }

  has(index: Index, term: number): boolean {
    return index <= this.#snapshotIndex || this.#terms.get(index) === term
  }

  /**
   * Whether the entry was ever durable. If so, its acknowledgement stays correct after corruption.
   */
  hadOnce(index: Index, term: number): boolean {
    return this.has(index, term) || this.#decayed.get(index) === term
  }

  /** Remembers the entries that `former`, the log before the corruption, had and this log lacks. */
  decayedFrom(former: DurableLog): void {
    for (const [index, term] of [...former.#decayed, ...former.#terms])
      if (!this.has(index, term)) this.#decayed.set(index, term)
  }

  /** Requires corrupted entries to be on disk again, since the node has acknowledged them anew. */
  acknowledgedAgain(through: Index): void {
    for (const index of this.#decayed.keys()) if (index <= through) this.#decayed.delete(index)
  }

  #write(record: WalRecord): void {
    switch (record.type) {
      case 'Append': {
        const first = record.entries[0]
        if (first === undefined) return
        this.#cut(first.index - 1)
        this.#hold(record.entries)
        this.#last = record.entries.at(-1)?.index ?? this.#last
        return
      }
      case 'Filled':
        this.#hold(record.entries)
        return
      case 'Bootstrap':
        this.#terms.set(1, 1)
        this.#last = Math.max(this.#last, 1)
        return
      case 'State':
        this.#covered(record.snapshot?.index ?? 0)
        return
      case 'SnapshotInstalled':
        this.#terms.clear()
        this.#last = record.snapshot.index
        this.#covered(record.snapshot.index)
        return
      case 'SnapshotTaken':
        this.#covered(record.snapshot.index)
        return
      case 'Lost':
        this.#lost(record.shape)
        return
      case 'SnapshotLost':
        this.#snapshotIndex = 0
        return
      case 'HardState':
        return
    }
  }

  #hold(entries: readonly { readonly index: Index; readonly term: number }[]): void {
    for (const entry of entries) this.#terms.set(entry.index, entry.term)
  }

  #covered(index: Index): void {
    this.#snapshotIndex = Math.max(this.#snapshotIndex, index)
  }

  #cut(through: Index): void {
    for (let index = through + 1; index <= this.#last; index++) this.#terms.delete(index)
    this.#last = Math.min(this.#last, through)
  }

  /**
   * Applies a Lost record. Drops entries that contradict `shape`, the log's surviving metadata,
   * because the lost records had overwritten them.
   */
  #lost(shape: Shape): void {
    this.#cut(shape.lastIndex)
    for (const [index, term] of this.#terms) {
      const termInShape = termIn(shape, index)
      if (index > shape.base.index && termInShape !== null && termInShape !== term)
        this.#terms.delete(index)
    }
    this.#last = shape.lastIndex
    if (shape.base.index > this.#snapshotIndex)
      this.#snapshotIndex = namesSnapshotFile(shape) ? shape.base.index : 0
  }
}

/** Whether the log's metadata names the snapshot file and the members, despite a lost record. */
function namesSnapshotFile({ base, snapshot, configuration, runs }: Shape): boolean {
  const isContiguous = (runs[0]?.from ?? base.index + 1) === base.index + 1
  return snapshot !== null && isContiguous && (configuration?.index ?? base.index + 1) <= base.index
}
