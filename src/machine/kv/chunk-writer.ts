/**
 * Groups a snapshot's records into chunks, each of which becomes a frame with a header. If chunks
 * end by size alone, one new key moves all later headers, and a PBFT replica can reuse almost
 * nothing of its previous snapshot. With the feature `keyedFrames`, a hash of each record's key
 * decides whether the chunk ends there.
 *
 * The constants and the hash determine a snapshot's digest. A change needs another feature.
 */
import { Writer } from '../../base/varint.js'
import { Hasher } from '../hash.js'
import { NO_CHUNK } from '../state-machine.js'

/** A hash-delimited chunk's minimum and mean extra size, as fractions of the size limit. */
const MIN_SHARE = 1 / 16
const MEAN_SHARE = 1 / 8
const SEED = 0x6b66

export class ChunkWriter {
  /** One buffer for all chunks. */
  readonly out: Writer
  /** True if the current chunk must end after the record that was written last. */
  isComplete = false
  readonly #bytesMax: number
  readonly #isKeyed: boolean
  readonly #hasher = new Hasher()
  #kind = 0
  #recordAt = 0

  /** The last record of a chunk may exceed `bytesMax`. */
  constructor(bytesMax: number, isKeyed: boolean) {
    this.out = new Writer(bytesMax + 1024)
    this.#bytesMax = bytesMax
    this.#isKeyed = isKeyed
  }

  get isEmpty(): boolean {
    return this.out.length === 1
  }

  begin(kind: number): void {
    this.#kind = kind
    this.#recordAt = this.out.restart().byte(kind).length
    this.isComplete = false
  }

  /** Ends the record written to `out`. `revision` distinguishes records of the same key. */
  endRecord(key: string, revision = 0): void {
    const { length } = this.out
    const recordBytes = length - this.#recordAt
    this.#recordAt = length
    this.isComplete = length >= this.#bytesMax
    if (this.isComplete || !this.#isKeyed || length < MIN_SHARE * this.#bytesMax) return
    const draw = (this.#hasher.begin(SEED).latin1(key).number(revision).finish().a >>> 0) / 2 ** 32
    // End the chunk with a probability proportional to the record's size, to even out chunk sizes.
    this.isComplete = draw * MEAN_SHARE * this.#bytesMax < recordBytes
  }

  /** Yields the chunk, and begins another of its kind. */
  *flush(): Generator<Uint8Array, void> {
    yield this.#isKeyed && this.isEmpty ? NO_CHUNK : this.out.finish()
    this.begin(this.#kind)
  }

  /**
   * Yields so that other work can run. A pause must not end a hash-delimited chunk. Replicas pause
   * at different keys, because a scan also visits garbage and keys newer than the snapshot.
   */
  *pause(): Generator<Uint8Array, void> {
    if (this.#isKeyed && !this.isComplete) yield NO_CHUNK
    else yield* this.flush()
  }
}
