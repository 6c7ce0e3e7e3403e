/** Starts the model checker on one Raft or PBFT scenario. The caller advances the search. */
import { runSetup } from './begin.js'
import type { PbftWorld } from './pbft/list.js'
import { PbftWorlds } from './pbft/worlds.js'
import { raftAdapter } from './raft.js'
import type { RaftWorld } from './raft-worlds.js'
import { type Counterexample, Search, type SearchProgress } from './search.js'
import { RandomWalks } from './walks.js'
import { Worlds } from './worlds.js'

export interface Exploration {
  readonly found: Counterexample | null
  readonly complete: boolean
  readonly progress: SearchProgress
  advance(worlds: number): boolean
}

export interface ExploreOptions {
  /** Raft only: check that votes and entries are on disk before they are sent. Default true. */
  readonly promises?: boolean
  /** Whether to merge states that differ only in the names of nodes. Default true. */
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
  // Membership changes and failover both depend on the order of the nodes, so renaming is unsound.
  const symmetry = change === undefined && !disconnects && options.symmetry !== false
  const worlds = new Worlds(adapter, bounds, { ...options, symmetry })
  return new Search(worlds, runSetup(worlds, begin))
}

export function explorePbft(world: PbftWorld, options: ExploreOptions = {}): Exploration {
  const worlds = new PbftWorlds(world, options)
  const first = beginWith(worlds, world.begin)
  return world.walksFrom === undefined
    ? new Search(worlds, first)
    : new RandomWalks(worlds, first, world.walksFrom)
}

/** Returns the state after `moves`, which are worded as in a counterexample's path. */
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
