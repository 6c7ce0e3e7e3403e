/**
 * Serves batches of reads to the tables of other processes that share this node's directory. The
 * reads follow the same rules as local ones.
 */
import { FORMAT } from '../../tables/format/paths.js'
import { ByteBudget } from '../../tables/store/budget.js'
import { DirectReader } from '../../tables/store/direct.js'
import type { BatchResponse, HolderStore, ReadBatch } from '../../tables/store/holder-store.js'
import type { OwnStore } from '../../tables/store/own-store.js'
import { TimeSlicer } from '../../tables/store/slices.js'
import { type Entry, SCRATCH_BYTES } from '../../tables/store/store.js'
import { NodeStore } from '../embedded/node-store.js'
import type { Node } from '../node.js'

/**
 * The size limit of a batch's response, which is encoded without yielding. Larger reads fall back
 * to gRPC, which encodes in steps.
 */
const RESULT_BYTES_MAX = 2 * 1024 * 1024
const SLICE_MS = 4

export function batchReaderOf(node: Node): HolderStore {
  const own = NodeStore.of(node)
  if (own === null) return { read: async () => null }
  return new BatchReader(own, () => node.status.joining() !== null)
}

export class BatchReader implements HolderStore {
  readonly #own: OwnStore
  readonly #isJoining: () => boolean
  readonly #slices = new TimeSlicer(SLICE_MS)
  readonly #scratch = Buffer.alloc(SCRATCH_BYTES)

  constructor(own: OwnStore, isJoining: () => boolean) {
    this.#own = own
    this.#isJoining = isJoining
  }

  async read(batch: ReadBatch): Promise<BatchResponse | null> {
    if (this.#isJoining()) return null
    const own = this.#own
    const { prefix, revision } = batch
    let isConfirmed = revision === 0 && own.isCurrent
    if (revision === 0 && !isConfirmed && !batch.isStale) {
      if (!own.hasLeader || !own.mayRead({ key: prefix + FORMAT.path, end: '' })) return null
      isConfirmed = (own.applied()?.revision ?? 0) < batch.revisionMin
      if (isConfirmed && !(await own.confirm(batch.timeoutMs))) return null
    }
    const applied = own.applied()
    // A process that has just taken over the node may not have applied what its predecessor served.
    if (applied === null || applied.revision < revision) return null
    const reader = revision === 0 ? applied : applied.at(revision)
    const direct = new DirectReader({ prefix, scratch: this.#scratch }, own, reader, this.#slices)
    const budget = new ByteBudget(RESULT_BYTES_MAX)
    const results: Entry[][] = []
    for (const query of batch.queries) {
      const entries =
        query.type === 'Get'
          ? (direct.getAtOnce(query.path) ?? (await direct.read(query)))
          : await direct.read({ budget, ...query })
      if (query.type === 'Get') budget.spend(entries?.[0]?.text.length ?? 0)
      if (entries === null || budget.isSpent) return null
      results.push(entries)
    }
    return { revision: reader.revision, isConfirmed, results }
  }
}
