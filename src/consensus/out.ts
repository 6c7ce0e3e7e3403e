/**
 * Collects the effects of one step, in order. Records persisted within a step share a batch where
 * possible. A batch is closed when a durable message must wait for it, and at the end of the step.
 */
import { assert } from '../base/assert.js'
import type { Effect, Entry, Gate, Note, Outcome, SnapshotMeta } from './contract.js'
import type { Index, NodeId, ReadId, RequestId } from './ids.js'

/** Size limit for `replaceLog`, well below the WAL's batch limit. A longer log needs a snapshot. */
export const REWRITTEN_BYTES_MAX: number = 16 * 1024 * 1024

export class Out<M extends { readonly type: string }, R, N extends Note = Note> {
  readonly #gate: { readonly [type: string]: Gate }
  readonly #numbering: { batch: number }
  #effects: Effect<M, R>[] = []
  #records: R[] = []
  #deferSync = true

  /** `numbering.batch` is the last batch number that was used. It only grows. */
  constructor(gate: { readonly [type: string]: Gate }, numbering: { batch: number }) {
    this.#gate = gate
    this.#numbering = numbering
  }

  /** Adds a record and returns the number of its batch. */
  persist(record: R): number {
    this.#deferSync = false
    return this.persistDeferred(record)
  }

  /** Adds a record that nothing waits for. A batch of only such records triggers no sync. */
  persistDeferred(record: R): number {
    if (this.#records.length === 0) this.#numbering.batch++
    this.#records.push(record)
    return this.#numbering.batch
  }

  /** Adds a batch that replaces all earlier ones. Nothing else may change in this step. */
  replaceLog(records: readonly R[]): void {
    this.#closeBatch()
    const batch = ++this.#numbering.batch
    this.#effects.push({ type: 'Persist', batch, records, replacesLog: true })
  }

  send(to: NodeId, message: M): void {
    const gate = this.#gate[message.type] ?? 'durable'
    if (gate === 'durable') this.#closeBatch()
    this.#effects.push({ type: 'Send', to, message, gate })
  }

  /** Sends a message without waiting for pending writes. It must vouch only for data on disk. */
  sendAhead(to: NodeId, message: M): void {
    this.#effects.push({ type: 'Send', to, message, gate: 'none' })
  }

  /** Sends a message that needs no sync. It may be delayed, or replaced by the next of its type. */
  sendWithoutHurry(to: NodeId, message: M): void {
    assert(this.#gate[message.type] === 'none', 'a message that may wait has no gate')
    this.#effects.push({ type: 'Send', to, message, gate: 'none', mayWait: true })
  }

  apply(entries: readonly Entry[]): void {
    this.#effects.push({ type: 'Apply', entries })
  }

  answer(id: RequestId | ReadId, outcome: Outcome): void {
    this.#effects.push({ type: 'Answer', id, outcome })
  }

  takeSnapshot(snapshot: SnapshotMeta): void {
    this.#effects.push({ type: 'TakeSnapshot', snapshot })
  }

  takeCheckpoint(index: Index): void {
    this.#effects.push({ type: 'TakeCheckpoint', index })
  }

  fetchSnapshot(from: NodeId, target: SnapshotMeta): void {
    this.#effects.push({ type: 'FetchSnapshot', from, target })
  }

  restore(snapshot: SnapshotMeta): void {
    this.#closeBatch()
    this.#effects.push({ type: 'Restore', snapshot })
  }

  sendSnapshot(to: NodeId, snapshot: SnapshotMeta): void {
    this.#effects.push({ type: 'SendSnapshot', to, snapshot })
  }

  release(through: Index): void {
    this.#closeBatch()
    this.#effects.push({ type: 'Release', through })
  }

  note(note: N): void {
    this.#effects.push({ type: 'Note', note })
  }

  finish(): Effect<M, R>[] {
    this.#closeBatch()
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  #closeBatch(): void {
    if (this.#records.length === 0) return
    const { batch } = this.#numbering
    const records = this.#records
    if (this.#deferSync) this.#effects.push({ type: 'Persist', batch, records, deferSync: true })
    else this.#effects.push({ type: 'Persist', batch, records })
    this.#records = []
    this.#deferSync = true
  }
}
