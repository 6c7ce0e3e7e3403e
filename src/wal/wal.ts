/**
 * The write-ahead log. It appends in memory, and one sync covers everything that was appended
 * before it (group commit). There is one writer and one order. Any disk error is final: it is
 * reported once, and nothing completes afterwards. What completed before is durable.
 */
import { assert, present } from '../base/assert.js'
import { EMPTY } from '../base/bytes.js'
import type { Hasher } from '../base/sha256.js'
import type { File, FileError, FileSystem } from './file-system.js'
import {
  EMPTY_RECORD_BYTES,
  RECORD_BYTES_MAX,
  type RecordKind,
  recordBytes,
  SHAPE_BYTES_MAX,
  writeRecord,
} from './record.js'
import { ioError, type WalError } from './refusal.js'
import { Retention, type Segment } from './retention.js'
import { type Identity, SEGMENT_HEADER_BYTES, saltOf } from './segment-header.js'
import { capacityFor } from './segments.js'
import { type BufferedWrite, SegmentWriter, type Write } from './writer.js'
import type { WrittenSegment } from './written-segment.js'

export interface WalOptions {
  readonly identity: Identity
  /** Length of a segment's file. A large batch or State record gets a longer one. */
  readonly segmentBytes: number
  readonly newHasher: () => Hasher
  /** Schedules the next step of verifying a long log. Default: runs it immediately. */
  readonly soon?: (task: () => void) => void
  /** Called once, with the first disk error. The node must stop. */
  readonly onFailure: (error: WalError) => void
}

/** Counters since the log was opened, and the current number of segments. */
export interface WalCounters {
  readonly syncs: number
  readonly bytes: number
  readonly segments: number
}

/** What the log stores in addition to a batch's records. */
export interface BatchInfo {
  /** The highest log index in the batch, or 0. */
  readonly lastIndex: number
  /**
   * The log's metadata (for Raft: term, vote, members and the entries' terms), which identifies
   * lost entries after corruption. All batches of one step of the core carry the metadata as of the
   * last batch. Any extra entries that it lists were never acknowledged.
   */
  readonly shape: Uint8Array
  /** Encodes the State record if the batch starts a new segment. Called synchronously or never. */
  readonly stateRecord: () => Uint8Array
  /** If true, the batch begins a segment. All earlier segments are deleted once it is on disk. */
  readonly replacesLog?: true | undefined
}

/** Where recovery found the end of the log. */
export interface Tail {
  readonly file: File
  readonly number: number
  readonly capacity: number
  readonly end: number
  readonly chain: number
  /** Whether the segment begins with a State record already. */
  readonly opened: boolean
  readonly lastKind: RecordKind | null
  /** The running hash of the last segment, up to `end`. */
  readonly hasher: Hasher
  readonly segments: readonly Segment[]
  readonly written: readonly WrittenSegment[]
  /** The newest segment with an intact State record, or 0. */
  readonly stateIn: number
  readonly lastBatch: number
  /** The highest index of all batches that the log ever had, as far as it is known. */
  readonly highestIndex: number
  /** The log's metadata as recorded after the last batch, or empty if it is unknown. */
  readonly shape: Uint8Array
}

interface Sync {
  readonly batch: number
  readonly done: (batch: number) => void
}

const CHUNK_BYTES = 8 * 1024
/** A write buffer above this size is not grown, because copying it would take too long. */
const COPIED_BYTES_MAX = 256 * 1024
/** Write buffers above this size are not reused. */
const KEPT_BYTES_MAX = 2 * 1024 * 1024

export class Wal {
  readonly #options: WalOptions
  readonly #writer: SegmentWriter
  readonly #retention: Retention
  readonly #salt: number

  // Position of the next append, ahead of what is written.
  #at: number
  #capacity: number
  #chain: number
  #opened: boolean
  #appendedBatch: number
  #lastKind: RecordKind | null
  #highestIndex: number
  /** The log's latest metadata, which the next `mark` record repeats. */
  #shape: Uint8Array
  #queue: Write[] = []
  /** Written buffers for reuse. One can be filled while another is being written. */
  readonly #kept: Uint8Array[] = []

  #durableBatch: number
  /** The last batch of the sync in flight. It is durable before any queued write starts. */
  #coveredBatch: number
  #syncs: Sync[] = []
  #busy = false
  #failed = false
  #closed = false
  #onClosed: (() => void) | null = null

  constructor(fs: FileSystem, dir: string, options: WalOptions, tail: Tail) {
    const onFailure = (error: FileError): void => this.#fail(error)
    const { identity, segmentBytes, newHasher } = options
    this.#options = options
    this.#salt = saltOf(identity)
    this.#at = tail.end
    this.#capacity = tail.capacity
    this.#chain = tail.chain
    this.#opened = tail.opened
    this.#appendedBatch = tail.lastBatch
    this.#lastKind = tail.lastKind
    this.#highestIndex = tail.highestIndex
    this.#shape = new Uint8Array(tail.shape)
    this.#durableBatch = tail.lastBatch
    this.#coveredBatch = tail.lastBatch
    const onRemoval = (stage: 'begun' | 'done'): void => {
      const { written } = this.#writer
      if (stage === 'done') written.shift()
      else present(written[0]).isObsolete = true
    }
    this.#retention = new Retention({ fs, dir, onFailure, onRemoval }, tail.segments, tail.stateIn)
    const writing = { fs, dir, identity, segmentBytes, newHasher, onFailure }
    this.#writer = new SegmentWriter(writing, tail)
  }

  get counters(): WalCounters {
    return { ...this.#writer.counters, segments: this.#retention.count }
  }

  /** The last appended batch. Batches continue from it after a restart. */
  get lastBatch(): number {
    return this.#appendedBatch
  }

  get isRemoving(): boolean {
    return this.#retention.isRemoving
  }

  get durableBatch(): number {
    return this.#durableBatch
  }

  /** Returns the segments on disk, oldest first. */
  written(): readonly WrittenSegment[] {
    return this.#writer.written
  }

  /** Copies a batch and queues it. */
  append(batch: number, payload: Uint8Array, about: BatchInfo): void {
    const { lastIndex, shape, stateRecord, replacesLog = false } = about
    assert(batch > this.#appendedBatch, 'batches only grow')
    assert(payload.length <= RECORD_BYTES_MAX, 'a batch is larger than a record may be')
    assert(shape.length <= SHAPE_BYTES_MAX, 'a shape is larger than the protocol promised')
    assert(shape.length > 0, 'an empty shape is read as one that was torn off')
    if (this.#failed || this.#closed) return
    // Reserve space for the batch, its metadata, a mark that repeats the metadata, and a seal.
    const shapeBytes = recordBytes(shape.length)
    const size = recordBytes(payload.length) + 2 * shapeBytes + EMPTY_RECORD_BYTES
    if (replacesLog || !this.#opened || !this.#fits(size)) {
      const state = stateRecord()
      assert(state.length <= RECORD_BYTES_MAX, 'a State record is larger than a record may be')
      const needed = recordBytes(state.length) + size
      // Leave room after PBFT's large State record, or each batch would start a new segment.
      const wanted = Math.max(needed, 2 * state.length)
      if (replacesLog || this.#opened || !this.#fits(needed)) this.#rotate(wanted)
      this.#put('state', batch, this.#highestIndex, state)
      this.#retention.opens()
      this.#opened = true
    }
    if (replacesLog) {
      this.#retention.replaces()
      for (const segment of this.#writer.written) segment.isObsolete = true
    }
    this.#put('batch', batch, lastIndex, payload)
    this.#highestIndex = Math.max(this.#highestIndex, lastIndex)
    this.#put('shape', batch, this.#highestIndex, shape)
    if (shape.length === this.#shape.length) this.#shape.set(shape)
    else this.#shape = new Uint8Array(shape)
    this.#retention.appended(lastIndex)
    this.#appendedBatch = batch
  }

  /**
   * Syncs everything appended before this call. Calls back with the last batch on disk, or never
   * after an error.
   */
  sync(done: (batch: number) => void): void {
    this.#syncs.push({ batch: this.#appendedBatch, done })
    this.#run()
  }

  /**
   * Appends a `mark` record, which states that everything before it is durable, so that later
   * corruption cannot be mistaken for a torn write. Use it when idle and at shutdown. Calls back
   * immediately if a write is in flight, or if the last record is already a mark.
   */
  mark(done: () => void = () => {}): void {
    const idle = !this.#busy && this.#queue.length === 0 && this.#syncs.length === 0
    // A segment without a State record is not marked.
    const due = this.#opened && this.#lastKind !== null && this.#lastKind !== 'mark'
    const ends = this.#failed || this.#closed || this.#onClosed !== null
    if (!idle || !due || ends) return done()
    const size = recordBytes(this.#shape.length) + EMPTY_RECORD_BYTES
    assert(this.#fits(size), 'no space was reserved for a mark')
    this.#put('mark', this.#appendedBatch, this.#highestIndex, this.#shape)
    this.sync(() => done())
  }

  /**
   * Deletes the first segments whose entries are all at or below `through`, once a later State
   * record is on disk.
   */
  release(through: number): void {
    if (!this.#failed && !this.#closed) this.#retention.release(through)
  }

  /** Deletes nothing until the next `release`, not even segments without entries. */
  keepAll(): void {
    this.#retention.keepAll()
  }

  /**
   * Closes the log after the current sync. What was appended since is not written. No file is used
   * after `done`. To be called once.
   */
  close(done: () => void): void {
    this.#onClosed = done
    if (this.#busy && !this.#failed) return
    this.#shut()
  }

  #fits(size: number): boolean {
    return this.#at + size <= this.#capacity
  }

  #put(kind: RecordKind, batch: number, lastIndex: number, payload: Uint8Array): void {
    const size = recordBytes(payload.length)
    // The first record of a write or segment is written only after all earlier ones are durable.
    const before = this.#queue.at(-1)
    const allBeforeDurable = before === undefined || before.type === 'rotate'
    const chunk = this.#chunk(size)
    const place = { salt: this.#salt, segment: this.#retention.newest, offset: this.#at }
    this.#chain = writeRecord(chunk.bytes, chunk.length, place, {
      kind,
      batch,
      durableBatch: this.#coveredBatch,
      allBeforeDurable,
      lastIndex,
      previousSum: this.#chain,
      payload,
    })
    chunk.length += size
    this.#at += size
    this.#lastKind = kind
  }

  /** Returns the write queue's last buffer, with space for `size` more bytes. */
  #chunk(size: number): BufferedWrite {
    const last = this.#queue.at(-1)
    const isFull = (one: BufferedWrite) =>
      one.length > COPIED_BYTES_MAX && one.length + size > one.bytes.length
    if (last?.type === 'bytes' && !isFull(last)) {
      if (last.length + size > last.bytes.length) {
        const grown = new Uint8Array(Math.max(last.length + size, last.bytes.length * 2))
        grown.set(last.bytes.subarray(0, last.length))
        last.bytes = grown
      }
      return last
    }
    let bytes = this.#kept.pop()
    // Leave extra space for the metadata record that follows a batch.
    if (bytes === undefined || bytes.length < size) bytes = new Uint8Array(size + CHUNK_BYTES)
    const chunk: BufferedWrite = { type: 'bytes', at: this.#at, bytes, length: 0 }
    this.#queue.push(chunk)
    return chunk
  }

  #rotate(recordsBytes: number): void {
    const old = this.#retention.newest
    const seal = new Uint8Array(EMPTY_RECORD_BYTES)
    const place = { salt: this.#salt, segment: old, offset: this.#at }
    writeRecord(seal, 0, place, {
      kind: 'seal',
      batch: this.#appendedBatch,
      // The seal record is written only once everything before it is on disk.
      durableBatch: this.#appendedBatch,
      allBeforeDurable: true,
      lastIndex: this.#highestIndex,
      previousSum: this.#chain,
      payload: EMPTY,
    })
    const capacity = capacityFor(this.#options.segmentBytes, recordsBytes)
    this.#queue.push({ type: 'rotate', number: old + 1, capacity, seal })
    this.#retention.begin(old + 1)
    this.#at = SEGMENT_HEADER_BYTES
    this.#capacity = capacity
    this.#opened = false
  }

  #run(): void {
    const ends = this.#failed || this.#closed || this.#onClosed !== null
    if (this.#busy || this.#syncs.length === 0 || ends) return
    this.#busy = true
    const syncs = this.#syncs
    const queue = this.#queue
    const batch = this.#appendedBatch
    this.#coveredBatch = batch
    this.#syncs = []
    this.#queue = []
    this.#writer.write(queue, () => this.#synced(batch, syncs, queue))
  }

  #synced(batch: number, syncs: readonly Sync[], written: readonly Write[]): void {
    this.#busy = false
    this.#durableBatch = batch
    const last = written.at(-1)
    if (last?.type === 'bytes' && last.bytes.length <= KEPT_BYTES_MAX && this.#kept.length < 2)
      this.#kept.push(last.bytes)
    // The current segment's State record is now durable, as it is written with the rotation.
    if (written.length > 0) this.#retention.stateDurable(this.#writer.number)
    for (const sync of syncs) sync.done(sync.batch)
    if (this.#onClosed !== null) this.#shut()
    this.#run()
  }

  /** Closes the file only once, since the OS may reuse a closed file's descriptor. */
  #shut(): void {
    if (this.#closed) return
    this.#closed = true
    this.#retention.stop(() =>
      this.#writer.close(() => {
        const done = this.#onClosed
        this.#onClosed = null
        done?.()
      }),
    )
  }

  #fail(error: FileError): void {
    if (this.#failed || this.#closed) return
    this.#failed = true
    this.#syncs = []
    this.#queue = []
    this.#retention.stop(() => {})
    this.#writer.stop()
    this.#options.onFailure(ioError(error))
    if (this.#onClosed !== null) this.#shut()
  }
}
