/** A search of one world, which can be continued in steps. */
import { walk } from './begin.js'
import type { PbftWorld } from './pbft/list.js'
import { PbftWorlds } from './pbft/worlds.js'
import { raftAdapter } from './raft.js'
import type { RaftWorld } from './raft-worlds.js'
import { type Found, type Progress, Search } from './search.js'
import { Walks } from './walks.js'
import { Worlds } from './worlds.js'

export interface Exploration {
  readonly found: Found | null
  readonly complete: boolean
  readonly progress: Progress
  advance(worlds: number): boolean
}

export interface ExploreOptions {
  /** Also check that the disk contains what each sent message promises. Default true. Raft only. */
  readonly promises?: boolean
  /** Merge worlds that differ only in the names of nodes. Default true. */
  readonly symmetry?: boolean
}

export function exploreRaft(world: RaftWorld, options: ExploreOptions = {}): Exploration {
  const { bounds, appendEntriesMax, termsBegun, begin, change, disconnects = false } = world
  const adapter = raftAdapter({
    nodes: change === 'replace' ? 4 : 3,
    disconnects,
    // The cluster is formed in term 1.
    termMax: 1 + termsBegun + bounds.terms,
    ...(appendEntriesMax === undefined ? {} : { appendEntriesMax }),
    ...(change === undefined ? {} : { change }),
  })
  // A configuration lists the nodes in order, and a failover has turns. Renaming would change both.
  const symmetry = change === undefined && !disconnects && options.symmetry !== false
  const worlds = new Worlds(adapter, bounds, { ...options, symmetry })
  return new Search(worlds, walk(worlds, begin))
}

export function explorePbft(world: PbftWorld, options: ExploreOptions = {}): Exploration {
  const worlds = new PbftWorlds(world, options)
  const first = beginWith(worlds, world.begin)
  return world.walksFrom === undefined
    ? new Search(worlds, first)
    : new Walks(worlds, first, world.walksFrom)
}

/** Leads to the state in which a search begins, by moves that are described as in a path. */
function beginWith(worlds: PbftWorlds, moves: readonly string[]): Int32Array {
  let world = worlds.initial()
  for (const wanted of moves) {
    const found: Int32Array[] = []
    const others: string[] = []
    worlds.moves(world, (move, next, broken) => {
      const words = worlds.describeMove(move)
      if (broken === null && words === wanted) found.push(Int32Array.from(next))
      else others.push(words)
    })
    const [next] = found
    if (next === undefined) throw new Error(`no move "${wanted}", but:\n${others.join('\n')}`)
    world = next
  }
  return world
}
