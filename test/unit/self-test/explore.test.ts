/**
 * The search of small worlds: complete searches give the same size however they are counted, and planted bugs are
 * found.
 */
import { describe, expect, it } from 'vitest'
import { pick, seededRandom } from '../../../src/base/random.js'
import { Raft, raft, type State } from '../../../src/consensus/raft/index.js'
import { type ExploreOptions, exploreRaft } from '../../../src/self-test/explore/explore.js'
import type { RaftAdapter } from '../../../src/self-test/explore/raft.js'
import { raftAdapter } from '../../../src/self-test/explore/raft.js'
import type { RaftWorld } from '../../../src/self-test/explore/raft-worlds.js'
import { RAFT_WORLDS } from '../../../src/self-test/explore/raft-worlds.js'
import { Search } from '../../../src/self-test/explore/search.js'
import { Worlds } from '../../../src/self-test/explore/worlds.js'

function world(name: string): RaftWorld {
  const found = RAFT_WORLDS.find((one) => one.name === name)
  if (found === undefined) throw new Error(`no world ${name}`)
  return found
}

function explored(given: RaftWorld, options: ExploreOptions = {}, statesMax = 1_000_000) {
  const exploration = exploreRaft(given, options)
  while (exploration.progress.states < statesMax && exploration.advance(500));
  return exploration
}

const SMALLEST = world('smallest')

/** The real adapter with one change, to plant a bug. */
function broken(change: (adapter: RaftAdapter) => Partial<RaftAdapter>, given = SMALLEST) {
  const adapter = raftAdapter({ nodes: 3, termMax: 1 + given.bounds.terms })
  const worlds = new Worlds({ ...adapter, ...change(adapter) }, given.bounds, { promises: false })
  const search = new Search(worlds, worlds.initial())
  while (search.progress.states < 1_000_000 && search.advance(500));
  return search
}

describe('small worlds of Raft', () => {
  it('the smallest one is searched completely without a violation', { tags: 'slow' }, () => {
    const { found, complete, progress } = explored(SMALLEST)
    expect(found).toBeNull()
    expect(complete).toBe(true)
    // Another number means that the core can do more or less than before. Find out why before you change it here.
    expect(progress).toMatchObject({ states: 3_229, transitions: 9_702, depth: 28 })
  })

  it('without merged names, each world is found up to six times', { tags: 'slow' }, () => {
    const small = { ...SMALLEST, bounds: { ...SMALLEST.bounds, timeouts: 1 } }
    const orbits = explored(small)
    const all = explored(small, { symmetry: false })
    expect(all.complete && orbits.complete).toBe(true)
    expect(all.progress.depth).toBe(orbits.progress.depth)
    // Each world represents itself and its renamed versions, except for those that renaming does not change.
    const { states } = orbits.progress
    expect(all.progress.states).toBeGreaterThan(4 * states)
    expect(all.progress.states).toBeLessThanOrEqual(6 * states)
  })

  it('a world and its representative have the same moves', { tags: 'slow' }, () => {
    const given = world('entry-lost')
    const worlds = new Worlds(raftAdapter({ nodes: 3, termMax: 4 }), given.bounds)
    const canonical = new Int32Array(worlds.width)
    const futures = (from: Int32Array): string[] => {
      const found = new Set<string>()
      worlds.moves(Int32Array.from(from), (_, next, wrong) => {
        worlds.canonical(next, canonical)
        found.add(`${canonical.join()} ${wrong}`)
      })
      return [...found].sort()
    }
    const random = seededRandom(3)
    let renamed = 0
    for (let run = 0; run < 20; run++) {
      let at = worlds.initial()
      for (let i = 0; i < 40; i++) {
        const nexts: Int32Array[] = []
        worlds.moves(at, (_, next) => nexts.push(Int32Array.from(next)))
        if (nexts.length === 0) break
        at = pick(random, nexts)
        const standing = new Int32Array(worlds.width)
        worlds.canonical(at, standing)
        if (standing.join() !== at.join()) renamed++
        expect(futures(standing)).toEqual(futures(at))
      }
    }
    expect(renamed).toBeGreaterThan(100)
  })

  it('one in which only the new majority knows of a replaced voter is searched completely', {
    tags: 'slow',
  }, () => {
    const { found, complete, progress } = explored(world('replaced'))
    expect(found).toBeNull()
    expect(complete).toBe(true)
    expect(progress).toMatchObject({ states: 11_716 })
  })

  it('the search is always the same', { tags: 'slow' }, () => {
    const once = explored(SMALLEST, {}, 2_000).progress
    expect(explored(SMALLEST, {}, 2_000).progress).toEqual(once)
  })

  it('a search can begin with an elected leader', { tags: 'slow' }, () => {
    const entry = world('entry')
    const { found, progress } = explored(entry, {}, 20_000)
    expect(found).toBeNull()
    expect(progress.states).toBeGreaterThanOrEqual(20_000)
  })
})

describe('what the search finds', () => {
  it('finds two leaders of a term if nodes forget their votes', { tags: 'slow' }, () => {
    // One message more than the smallest world has, since two candidates ask at once and neither hears from the
    // other.
    const bounds = { ...SMALLEST.bounds, flights: 5 }
    const { found } = broken(
      (adapter) => ({
        normalise: (core) => {
          if (core.state.role.type === 'follower') core.state.votedFor = null
          return adapter.normalise(core)
        },
        compact: (id, records) =>
          adapter.compact(
            id,
            records.map((one) => (one.type === 'HardState' ? { ...one, votedFor: null } : one)),
          ),
        checkStep: () => null,
      }),
      { ...SMALLEST, bounds },
    )
    expect(found?.broken).toBe('election safety: two nodes led term 2')
    expect(found?.path.length).toBeLessThan(20)
  })

  it('describes the path in moves, with the resulting node', () => {
    const { found } = broken(
      (adapter) => ({
        judge: (ghost, facts, at) =>
          facts[at]?.leads === true ? 'somebody leads' : adapter.judge(ghost, facts, at),
      }),
      { ...SMALLEST, bounds: { ...SMALLEST.bounds, flights: 4 } },
    )
    expect(found?.broken).toBe('somebody leads')
    // Pre-vote, its answer, own vote to disk, vote request, vote to disk, answer: there is no shorter path.
    expect(found?.path).toHaveLength(7)
    expect(found?.path[0]).toBe(
      'n1: election timeout; n1 is pre-candidate of term 1, log nothing, commit 1',
    )
    expect(found?.path.at(-1)).toMatch(/^n[23] -> n1: RequestVoteReply term 2, granted$/)
  })

  it('reports a failed assertion of the core as a violation', () => {
    const { found } = broken((adapter) => ({
      beforeStep: (core, input) => {
        adapter.beforeStep(core, input)
        if (input.type === 'Receive' && input.message.type === 'RequestVoteReply')
          core.state.votedFor = 'n3'
      },
    }))
    expect(found?.broken).toBeTypeOf('string')
  })
})

describe('a node in small worlds', () => {
  it('recovers to the same state from its records and from their compact form', () => {
    const adapter = raftAdapter({ nodes: 3, termMax: 4 })
    const entry = (index: number, term: number) => ({
      index,
      term,
      time: 0,
      requests: [],
      configuration: null,
      sizeBytes: 32,
    })
    const records = [
      adapter.bootstrap,
      { type: 'HardState', term: 2, votedFor: 'n1' } as const,
      { type: 'Append', entries: [entry(2, 2), entry(3, 2)] } as const,
      { type: 'HardState', term: 3, votedFor: null } as const,
      { type: 'Append', entries: [entry(3, 3)] } as const,
      { type: 'HardState', term: 3, votedFor: 'n2' } as const,
    ]
    const self = { id: 'n1', seed: 1, incarnation: 1 }
    for (let length = 1; length <= records.length; length++) {
      const before = adapter.compact('n1', records.slice(0, length))
      const again = raft.recover(before, self, adapter.options).core.state
      const plain = raft.recover(records.slice(0, length), self, adapter.options).core.state
      expect(again).toEqual(plain)
      // Also with any records that follow.
      const rest = records.slice(length)
      expect(raft.recover([...before, ...rest], self, adapter.options).core.state).toEqual(
        raft.recover(records, self, adapter.options).core.state,
      )
    }
  })

  it('is the same with other batch numbers', () => {
    const adapter = raftAdapter({ nodes: 3, termMax: 4 })
    const { core } = adapter.protocol.recover(
      [adapter.bootstrap],
      { id: 'n1', seed: 1, incarnation: 1 },
      adapter.options,
    )
    const late = new Raft({ ...core.state, log: { ...core.state.log } } as State)
    late.state.batch = 7
    late.state.persistedBatch = 7
    expect(adapter.normalise(core)).toBe(0)
    expect(adapter.normalise(late)).toBe(7)
    expect(late.state).toEqual(core.state)
  })
})
