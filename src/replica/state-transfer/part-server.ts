/**
 * Serves parts of snapshots to peers. A file stays open while its parts are requested, even if
 * there is a newer snapshot. Its hash tree is rebuilt from the file only if it is not cached.
 */
import type { Index } from '../../consensus/ids.js'
import { chunkPart, type PartName, type Tree, TreeHasher } from './tree.js'
import type { TreeCache } from './tree-cache.js'

/** An open snapshot file. Reads are verified against the file's checksums. */
export interface OpenFile {
  /** The digest in the file's header. */
  readonly digest: PartName
  readonly bytes: number
  /** Reads a range of the snapshot. `done` gets null if the bytes cannot be read. */
  readAt(offset: number, length: number, done: (bytes: Uint8Array | null) => void): void
  close(): void
}

export interface PartServerPorts {
  /** Index of the newest snapshot; 0 if there is none. */
  newest(): Index
  open(index: Index, done: (file: OpenFile | null) => void): void
  /** Runs a task later, so that other work can run between two reads. */
  soon(task: () => void): void
}

interface ServedSnapshot {
  readonly index: Index
  /** The snapshot's open file and hash tree. Null until the tree is built. */
  held: { readonly file: OpenFile; readonly tree: Tree } | null
  /** The requests that wait for the hash tree. Null once the tree is built. */
  waiting: (() => void)[] | null
}

/** At most two snapshots are kept open: the newest, and one that a peer may still be fetching. */
const SNAPSHOTS_MAX = 2
const PIECE_BYTES = 64 * 1024
/** The maximum number of requests that wait while a snapshot's hash tree is being built. */
const WAITING_MAX = 256

/**
 * An unreadable snapshot is tried again after this number of requests, since each try may read the
 * whole file.
 */
const REQUESTS_UNTIL_RETRY = 32

type PartDone = (part: Uint8Array | null) => void

export class PartServer {
  readonly #ports: PartServerPorts
  readonly #trees: TreeCache
  /** The open snapshots, least recently used first. */
  #snapshots: ServedSnapshot[] = []
  #unreadable: { readonly index: Index; requests: number } | null = null

  constructor(ports: PartServerPorts, trees: TreeCache) {
    this.#ports = ports
    this.#trees = trees
  }

  /** Calls `done` with a part of the snapshot with this digest, or null if it is unavailable. */
  partOf(snapshot: PartName, name: PartName, done: PartDone): void {
    const known = this.#snapshots.find(({ held }) => held?.file.digest === snapshot)
    this.#whenMade(known ?? this.#newest(), (held) => {
      if (held?.file.digest === snapshot) this.#read(held, name, done)
      else this.#ports.soon(() => done(null))
    })
  }

  /** Calls `done` with a part of the newest snapshot, or with null. */
  part(name: PartName, done: PartDone): void {
    this.#whenMade(this.#newest(), (held) => {
      if (held === null) this.#ports.soon(() => done(null))
      else this.#read(held, name, done)
    })
  }

  close(): void {
    for (const { held } of this.#snapshots) held?.file.close()
    this.#snapshots = []
  }

  #whenMade(snapshot: ServedSnapshot | null, act: (held: ServedSnapshot['held']) => void): void {
    if (snapshot === null) return act(null)
    this.#snapshots = [...this.#snapshots.filter((one) => one !== snapshot), snapshot]
    if (snapshot.waiting === null) return act(snapshot.held)
    if (snapshot.waiting.length >= WAITING_MAX) return act(null)
    snapshot.waiting.push(() => act(snapshot.held))
  }

  #newest(): ServedSnapshot | null {
    const index = this.#ports.newest()
    if (index === 0) return null
    const found = this.#snapshots.find((one) => one.index === index)
    if (found !== undefined) return found
    if (this.#unreadable?.index === index && ++this.#unreadable.requests < REQUESTS_UNTIL_RETRY)
      return null
    const snapshot: ServedSnapshot = { index, held: null, waiting: [] }
    this.#snapshots.push(snapshot)
    while (this.#snapshots.length > SNAPSHOTS_MAX) this.#snapshots.shift()?.held?.file.close()
    this.#ports.open(index, (file) => {
      if (file === null) this.#made(snapshot, null)
      else this.#make(snapshot, file)
    })
    return snapshot
  }

  #make(snapshot: ServedSnapshot, file: OpenFile): void {
    const end = (tree: Tree | null): void => {
      // Serve the file only if its content matches its header's digest, and it was not evicted.
      if (tree?.digest === file.digest && this.#snapshots.includes(snapshot))
        return this.#made(snapshot, { file, tree })
      file.close()
      this.#made(snapshot, null)
    }
    const cached = this.#trees.get(file.digest)
    if (cached !== null) return end(cached)
    const hasher = new TreeHasher(this.#trees.hashing)
    const next = (at: number): void => {
      if (!this.#snapshots.includes(snapshot)) return end(null)
      if (at >= file.bytes) return end(hasher.tree())
      file.readAt(at, Math.min(PIECE_BYTES, file.bytes - at), (bytes) => {
        if (bytes === null || bytes.length === 0) return end(null)
        hasher.update(bytes)
        this.#ports.soon(() => next(at + bytes.length))
      })
    }
    next(0)
  }

  #made(snapshot: ServedSnapshot, held: ServedSnapshot['held']): void {
    snapshot.held = held
    if (held === null && this.#snapshots.includes(snapshot)) {
      this.#unreadable = { index: snapshot.index, requests: 0 }
      this.#snapshots = this.#snapshots.filter((one) => one !== snapshot)
    }
    const waiting = snapshot.waiting ?? []
    snapshot.waiting = null
    for (const act of waiting) act()
  }

  #read({ tree, file }: NonNullable<ServedSnapshot['held']>, name: PartName, done: PartDone): void {
    const chunk = tree.chunk(name)
    if (chunk === null) return this.#ports.soon(() => done(tree.node(name)))
    file.readAt(chunk.offset, chunk.bytes, (bytes) => {
      if (bytes === null) this.#drop(file)
      done(bytes === null ? null : chunkPart(bytes))
    })
  }

  /** Closes a corrupted snapshot file, since an open handle would never see the rewritten file. */
  #drop(file: OpenFile): void {
    const others = this.#snapshots.filter(({ held }) => held?.file !== file)
    if (others.length < this.#snapshots.length) file.close()
    this.#snapshots = others
  }
}
