/**
 * The fault atlas decides which disks may lose which data. Normally a good copy of everything
 * remains, so the cluster must recover. Either each block of log indices has one node that may lose
 * it, or one node may lose everything, including its snapshots, which span all blocks. In
 * `hopeless` runs any data may be lost, and nodes may refuse to start. In PBFT a replica that loses
 * data counts as faulty, so only the `frail` nodes may lose data, and they may lose all of it.
 *
 * While members change, a node that may lose a block keeps that permission until it is removed. The
 * others have a copy then, as a majority of the remaining members has acknowledged its removal.
 */
import { nextInt, nextUint32 } from '../base/random.js'
import type { NodeId } from '../consensus/ids.js'
import type { Membership } from './membership.js'
import { deriveRandom, STREAM, streamOf } from './streams.js'

/** Number of consecutive log indices that the same node may lose. */
const BLOCK_INDICES = 8
/** Pseudo block number that stands for the whole disk. */
const SOLE = -1
/** Smaller clusters never lose data, because they have no redundant copy. */
const NODES_MIN = 3

export class FaultAtlas {
  readonly hopeless: boolean
  readonly #members: Membership
  readonly #draw: number
  /** The faulty nodes, which may lose everything. Null: the protocol has none. */
  readonly #frail: ReadonlySet<NodeId> | null
  /** Whether one node may lose everything, and the others nothing. */
  readonly #hasSole: boolean
  /** Maps a block number to the one node that may lose it. Key SOLE stands for all data. */
  readonly #owners = new Map<number, NodeId>()

  readonly #committed: () => number

  /**
   * `committed` returns the index up to which all entries were once stored on a majority. Later
   * entries may have only one copy.
   */
  constructor(
    seed: number,
    {
      members,
      hopeless,
      committed,
      frail = null,
    }: {
      readonly members: Membership
      readonly hopeless: boolean
      readonly committed: () => number
      /** The nodes that may lose everything. Null: one node is drawn for each block. */
      readonly frail?: ReadonlySet<NodeId> | null
    },
  ) {
    this.#committed = committed
    const random = streamOf(seed, STREAM.atlas)
    this.hopeless = hopeless
    this.#members = members
    const ids = members.voters
    const sole = nextInt(random, 0, 1) === 0 ? null : ids[nextInt(random, 0, ids.length - 1)]
    this.#frail = frail
    this.#hasSole = frail === null && sole != null
    if (sole != null) this.#owners.set(SOLE, sole)
    this.#draw = nextUint32(random)
  }

  /** Whether the node may lose everything on its disk. */
  mayLoseAll(id: NodeId): boolean {
    if (this.hopeless) return true
    if (this.#members.voters.length < NODES_MIN) return false
    return this.#frail?.has(id) ?? (this.#hasSole && this.#ownerOf(SOLE) === id)
  }

  /** Whether the node may lose the entries `from`..`through`. The range may be empty. */
  mayLose(id: NodeId, from: number, through: number): boolean {
    if (this.mayLoseAll(id)) return true
    if (this.#members.voters.length < NODES_MIN) return false
    if (this.#frail !== null || this.#hasSole) return false
    // Never lose a record without entries. It may be a vote, which the log's next metadata record
    // repeats, or a snapshot reference, which is not repeated. If a majority lost their snapshot
    // references, the state in the snapshots would be lost.
    if (from > through) return false
    if (through > this.#committed()) return false
    for (let block = blockOf(from); block <= blockOf(through); block++)
      if (this.#ownerOf(block) !== id) return false
    return true
  }

  #ownerOf(block: number): NodeId | undefined {
    const known = this.#owners.get(block)
    if (known !== undefined && this.#members.has(known)) return known
    const { voters } = this.#members
    const owner = voters[deriveRandom(this.#draw, block) % voters.length]
    if (owner !== undefined) this.#owners.set(block, owner)
    return owner
  }
}

function blockOf(index: number): number {
  return Math.floor(index / BLOCK_INDICES)
}
