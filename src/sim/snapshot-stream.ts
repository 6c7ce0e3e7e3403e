/** Transfers a snapshot between two replicas, in place of their communicators. */
import type { SnapshotMeta } from '../consensus/contract.js'
import type { Index, NodeId } from '../consensus/ids.js'
import { PresentRanges } from '../replica/snapshots/present-ranges.js'
import type { Snapshots } from '../replica/snapshots.js'

const CHUNKS = 3

export interface SentSnapshot {
  readonly index: Index
  readonly meta: Uint8Array
  readonly bytesTotal: number
  /** The last ones are missing if the connection was cut. */
  readonly chunks: readonly Uint8Array[]
}

/** `done` receives null if the file cannot be read. */
export function readSnapshot(
  snapshots: Snapshots,
  snapshot: SnapshotMeta,
  done: (sent: SentSnapshot | null) => void,
): void {
  snapshots.outgoing.openToSend(snapshot, (source) => {
    if (source === null) return done(null)
    const { meta, bytesTotal } = source
    const chunks: Uint8Array[] = []
    const end = (sent: SentSnapshot | null): void => {
      source.close()
      done(sent)
    }
    const next = (at: number): void => {
      if (at >= bytesTotal) return end({ index: snapshot.index, meta, bytesTotal, chunks })
      source.read(at, Math.min(Math.ceil(bytesTotal / CHUNKS), bytesTotal - at), (bytes) => {
        if (bytes === null || bytes.length === 0) return end(null)
        chunks.push(bytes)
        next(at + bytes.length)
      })
    }
    next(0)
  })
}

/** `done` reports whether the snapshot is on disk. `skipped` is called for each existing file. */
export function storeSnapshot(
  snapshots: Snapshots,
  from: NodeId,
  { meta, bytesTotal, chunks }: SentSnapshot,
  done: (isDelivered: boolean) => void,
  skipped: (bytes: number) => void = () => {},
): void {
  const ranges = new PresentRanges()
  const present = (offset: number, bytes: number): void => {
    ranges.add(offset, bytes)
    skipped(bytes)
  }
  const sink = snapshots.incoming.receive(from, meta, bytesTotal, {
    ranges,
    present,
    verifying: () => {},
  })
  if (typeof sink === 'string') return done(false)
  const abort = (): void => {
    sink.abort()
    done(false)
  }
  const byOffset = new Map<number, Uint8Array>()
  let offset = 0
  for (const chunk of chunks) {
    byOffset.set(offset, chunk)
    offset += chunk.length
  }
  const next = (at: number): void => {
    const chunk = byOffset.get(at)
    if (chunk !== undefined)
      sink.chunk(at, chunk, (ok) => (ok ? next(ranges.skip(at + chunk.length)) : abort()))
    else if (at < bytesTotal) abort()
    else sink.finish((problem) => done(problem === null))
  }
  next(0)
}
