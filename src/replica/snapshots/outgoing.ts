/** Opens snapshots for peers: as one stream over Raft, and for random access over PBFT. */
import type { SnapshotMeta } from '../../consensus/contract.js'
import type { Index } from '../../consensus/ids.js'
import { encodeSnapshotMeta } from '../../consensus/raft/codec.js'
import type { Done } from '../../wal/file-system.js'
import { readPageList } from '../../wal/page-files.js'
import type { SnapshotFile } from '../../wal/snapshot-file.js'
import type { OpenFile } from '../state-transfer/part-server.js'
import { CheckpointSource } from './checkpoint-transfer.js'
import type { SnapshotFiles } from './files.js'

export interface SnapshotSource {
  /** The encoded snapshot metadata, which the transport does not interpret. */
  readonly meta: Uint8Array
  readonly bytesTotal: number
  /** Where the page files begin in the transfer. The receiver may already have some of them. */
  readonly filesAt?: number
  /** Reads sequentially. May return fewer bytes, or null if the file cannot be read. */
  read(offset: number, length: number, done: (bytes: Uint8Array | null) => void): void
  close(): void
}

export class OutgoingSnapshots {
  /** The size of the last snapshot that was opened for a peer, including its page files. */
  lastSentBytes = 0
  readonly #files: SnapshotFiles

  constructor(files: SnapshotFiles) {
    this.#files = files
  }

  /** Opens a snapshot to stream it to a peer. `done` receives null if the file cannot be read. */
  openToSend(snapshot: SnapshotMeta, done: (source: SnapshotSource | null) => void): void {
    this.#files.store.openToSend(snapshot.index, (unopened, reader) => {
      if (reader === null) return done(this.#files.logged(unopened, null))
      const listed: Done<SnapshotFile[]> = (unread, files) => {
        if (files === null) return reader.close(() => done(this.#files.logged(unread, null)))
        const source = new CheckpointSource(this.#files.store, reader, files)
        this.lastSentBytes = source.bytesTotal
        done({
          meta: encodeSnapshotMeta(snapshot),
          bytesTotal: source.bytesTotal,
          filesAt: reader.snapshot.bytes,
          read: (offset, length, read) =>
            source.read(offset, length, (error, bytes) => {
              if (error !== null && source.file !== null)
                this.#files.unreadable.add(source.file.digest)
              read(this.#files.logged(error, bytes))
            }),
          close: () => source.close(),
        })
      }
      if (this.#files.mayHavePages) readPageList(reader, listed)
      else listed(null, [])
    })
  }

  /**
   * Opens a snapshot to serve parts of it. `done` receives null if it does not exist. Corruption
   * does not stop this node, because its own state is in memory.
   */
  openParts(index: Index, done: (file: OpenFile | null) => void): void {
    this.#files.store.openToSend(index, (error, reader) => {
      if (reader === null) return done(this.#files.logged(error, reader))
      done({
        digest: reader.snapshot.digest,
        bytes: reader.snapshot.bytes,
        readAt: (offset, length, read) =>
          reader.readAt(offset, length, (unread, bytes) => read(this.#files.logged(unread, bytes))),
        close: () => reader.close(),
      })
    })
  }
}
