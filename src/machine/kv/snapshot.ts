/**
 * Writes the store as chunks: a header; the versions; the leases in the order in which they were
 * granted; the alarms; users and roles; an end with counts. The header has the state's hash, which
 * is computed again when the snapshot is restored.
 *
 * A full snapshot has the readable versions below the compact revision, by key, and then all later
 * events. Versions never change, so a snapshot copies nothing: it only stops garbage collection
 * until it is closed. A checkpoint has a page table instead of the versions.
 */
import { assert } from '../../base/assert.js'
import { latin1Decode, latin1Encode } from '../../base/latin1.js'
import { utf8Encode } from '../../base/utf8.js'
import { Writer } from '../../base/varint.js'
import type { Features } from '../../consensus/features.js'
import { writeAuth } from '../auth/records.js'
import { type Checkpoint, demand } from '../state-machine.js'
import { ChunkWriter } from './chunk-writer.js'
import { PagedVersions } from './paged-versions.js'
import { CHUNK, FLAG_DELETED, FLAG_LEASE, MAGIC } from './snapshot-format.js'
import type { Store } from './store.js'
import type { Position, Version } from './version.js'

const { HEADER, TREES, PAGES, BASE, EVENTS, LEASES, ALARMS, USERS, END } = CHUNK

type Chunks<T = void> = Generator<Uint8Array, T>

interface Written {
  readonly bases: number
  readonly events: number
}

/** An open snapshot. Pull it to the end, or call `return`. */
export class SnapshotView implements IterableIterator<Uint8Array> {
  readonly #chunks: Chunks
  #close: (() => void) | null
  #superseded = false

  /** `onClose` is called once. `features` are the cluster features enabled in this state. */
  constructor(store: Store, onClose: () => void, features?: Features) {
    const { revision, compactRevision } = store
    const isKeyed = features?.has('keyedFrames') === true
    this.#chunks = capture(store, isKeyed, function* (chunk) {
      const bases = yield* writeBases(store, compactRevision, chunk)
      return { bases, events: yield* writeEvents(store, { compactRevision, revision }, chunk) }
    })
    store.pin(compactRevision)
    this.#close = () => {
      store.unpin(compactRevision)
      onClose()
    }
  }

  [Symbol.iterator](): this {
    return this
  }

  next(): IteratorResult<Uint8Array> {
    demand(!this.#superseded, 'too many snapshots open: this one was closed')
    const next = this.#chunks.next()
    return next.done === true ? this.return() : next
  }

  return(): IteratorResult<Uint8Array> {
    const close = this.#close
    this.#close = null
    this.#chunks.return()
    close?.()
    return { done: true, value: undefined }
  }

  /** Closes the view so that `next` throws. A reader then cannot mistake it for complete. */
  supersede(): void {
    this.#superseded = this.#close !== null
    this.return()
  }
}

/** Starts an incremental checkpoint. `unreadable` has the digests of page files to rewrite. */
export function checkpointOf(store: Store, unreadable: ReadonlySet<string>): Checkpoint {
  const { versions } = store
  assert(versions instanceof PagedVersions, 'a checkpoint of a store without pages')
  const trees = versions.writeHead(new Writer().byte(TREES)).finish()
  const pages = versions.pages.checkpoint(unreadable)
  const chunks = capture(store, false, function* () {
    yield trees
    yield* pages.table(PAGES)
    return { bases: 0, events: 0 }
  })
  return { pages, chunks }
}

/** Captures everything except the versions immediately, and returns the snapshot's chunks. */
function capture(
  store: Store,
  isKeyed: boolean,
  writeVersions: (chunk: ChunkWriter) => Chunks<Written>,
): Chunks {
  const { revision, compactRevision } = store
  const { snapshotChunkBytes } = store.limits
  const hash = store.hash()
  const leases = store.leases.capture()
  const alarms = store.alarms.list()
  const users = store.auth.untouched ? [] : writeAuth(store.auth.capture())
  const chunk = new ChunkWriter(snapshotChunkBytes, isKeyed)
  const { out } = chunk
  function* list<T>(kind: number, items: Iterable<T>, write: (item: T) => void): Chunks {
    chunk.begin(kind)
    for (const item of items) {
      write(item)
      if (chunk.isComplete) yield* chunk.flush()
    }
    if (!chunk.isEmpty) yield* chunk.flush()
  }
  function* chunks(): Chunks {
    out.restart().byte(HEADER).raw(MAGIC).varint(revision)
    yield out
      .varint(compactRevision + 1)
      .chunk(utf8Encode(hash))
      .finish()
    const { bases, events } = yield* writeVersions(chunk)
    yield* list(LEASES, leases, ({ id, ttl, deadline }) => {
      out.chunk(latin1Encode(id)).varint(ttl).varint(deadline)
      chunk.endRecord(id)
    })
    out.restart().byte(ALARMS)
    for (const { memberID, alarm } of alarms) out.chunk(latin1Encode(memberID)).varint(alarm)
    if (alarms.length > 0) yield out.finish()
    yield* list(USERS, users, (record) => {
      out.raw(record)
      chunk.endRecord(latin1Decode(record))
    })
    yield out.restart().byte(END).varint(bases).varint(events).varint(leases.length).finish()
  }
  return chunks()
}

function* writeBases(
  { versions, limits }: Store,
  compacted: number,
  chunk: ChunkWriter,
): Chunks<number> {
  let bases = 0
  chunk.begin(BASE)
  for (let low: string | null = ''; low !== null;) {
    const bounds = { low, high: null }
    low = null
    // Limit the keys per step too, because keys without a base version add no bytes to the chunk.
    let keys = 0
    versions.scan(bounds, compacted, (key, version) => {
      if (keys++ === limits.snapshotChunkKeys || chunk.isComplete) low = key
      else if (version !== null && version.mod < compacted) {
        writeVersion(chunk.out, version)
        chunk.endRecord(key)
        bases++
      }
      return low === null
    })
    yield* low === null ? chunk.flush() : chunk.pause()
  }
  return bases
}

function* writeEvents(
  { versions }: Store,
  { compactRevision, revision }: Pick<Store, 'compactRevision' | 'revision'>,
  chunk: ChunkWriter,
): Chunks<number> {
  let events = 0
  chunk.begin(EVENTS)
  for (let from: Position | null = { mod: compactRevision, sub: 0 }; from !== null;) {
    const first: Position = from
    from = null
    versions.changes(first, (version) => {
      if (version.mod > revision) return false
      if (chunk.isComplete) from = version
      else {
        writeVersion(chunk.out, version)
        chunk.endRecord(version.key, version.mod)
        events++
      }
      return from === null
    })
    yield* chunk.flush()
  }
  return events
}

function writeVersion(out: Writer, version: Version): void {
  const lease = version.lease === '0' ? 0 : FLAG_LEASE
  out.byte(version.deleted ? FLAG_DELETED : lease)
  out.chunk(latin1Encode(version.key)).varint(version.mod).varint(version.sub)
  if (version.deleted) return
  out.varint(version.create).varint(version.version)
  if (lease !== 0) out.chunk(latin1Encode(version.lease))
  out.chunk(version.value)
}
