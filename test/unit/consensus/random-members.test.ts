/**
 * Clusters whose members change under a random scheduler: messages are delayed, lost, duplicated and reordered,
 * crashes lose unsynced data, and leaders change. The cluster checks Election Safety, Log Matching and State
 * Machine Safety after every step. In the end all members run, and the cluster must make progress.
 */
import { describe, expect, it } from 'vitest'
import { chance, nextInt, pick, type RandomState, seededRandom } from '../../../src/base/random.js'
import { hasRemoved, type MemberChange } from '../../../src/consensus/member-change.js'
import { RaftCluster, type RaftNode } from '../../support/raft-cluster.js'

const KINDS = {
  calm: { lose: 0.02, duplicate: 0.02, crash: 0.002, sync: 0.7 },
  stormy: { lose: 0.2, duplicate: 0.1, crash: 0.02, sync: 0.3 },
} as const

class Chaos {
  readonly c: RaftCluster
  readonly random: RandomState
  readonly #kind: (typeof KINDS)[keyof typeof KINDS]
  readonly notes: Map<string, number> = new Map()
  #changes = 0
  #applied = 0

  constructor(seed: number, nodes: number, kind: keyof typeof KINDS) {
    this.random = seededRandom(seed)
    this.#kind = KINDS[kind]
    const ids = Array.from({ length: nodes }, (_, i) => `n${i + 1}`)
    this.c = new RaftCluster(ids, {
      snapshotEntries: nextInt(this.random, 3, 30),
      keepEntries: pick(this.random, [0, 1, 10]),
      appendEntriesMax: nextInt(this.random, 1, 5),
      learnersMax: 2,
    })
    for (const node of this.c.nodes.values()) this.#prepare(node)
    this.c.onEffect = (_, effect) => {
      if (effect.type === 'Note') count(this.notes, effect.note.event)
      if (effect.type === 'Apply')
        this.#applied = Math.max(this.#applied, effect.entries.at(-1)?.index ?? 0)
    }
  }

  #prepare(node: RaftNode): void {
    node.autoSync = false
  }

  step(): void {
    const { c, random } = this
    const { lose, duplicate, crash, sync } = this.#kind
    const node = c.node(pick(random, [...c.nodes.keys()]))
    if (!node.isUp) {
      if (chance(random, 0.1)) node.start()
      return
    }
    if (chance(random, crash)) return node.crash(nextInt(random, 0, node.unsynced.length))
    if (chance(random, 0.3)) node.tick()
    if (chance(random, sync) && node.unsynced.length > 0)
      node.sync(nextInt(random, 1, node.unsynced.length))
    if (chance(random, 0.1)) c.propose(node.id)
    if (chance(random, 0.1)) this.#change(node)
    if (node.taking !== null && chance(random, 0.2)) node.finishSnapshot()
    if (chance(random, 0.01))
      node.step({ type: 'TransferLeadership', to: pick(random, [...c.nodes.keys()]) })
    for (let i = nextInt(random, 0, 4); i > 0 && c.flights.length > 0; i--) {
      const at = chance(random, 0.8) ? 0 : nextInt(random, 0, c.flights.length - 1)
      const flight = c.flights[at]
      if (flight === undefined) return
      if (chance(random, lose)) c.drop({ from: flight.from, to: flight.to })
      else c.deliverOne(flight, { keep: chance(random, duplicate) })
    }
    for (const flight of c.flights.slice(0, -200)) c.dropOne(flight)
  }

  #change(node: RaftNode): void {
    if (node.core.state.role.type !== 'leader') return
    const change = this.#draw(node)
    const input = { type: 'ChangeMembers', number: ++this.#changes, change } as const
    node.step({ ...input, initialUrls: new Map() })
  }

  #draw(node: RaftNode): MemberChange {
    const { random } = this
    const { members, voters, learners } = node.core.status().configuration
    const unstarted = members.find(({ id, uid }) => uid === '' || !this.c.nodes.has(id))
    if (unstarted !== undefined && chance(random, 0.7)) {
      // An operator starts it once its addition is committed. Starting it earlier is harder.
      if (!this.c.nodes.has(unstarted.id)) this.#prepare(this.c.join(unstarted.id))
      return { type: 'Join', id: unstarted.id, uid: 'u', name: 'new' }
    }
    const id = pick(random, voters)
    const learner = learners[0]
    if (learner !== undefined && chance(random, 0.5)) return { type: 'Promote', id: learner }
    if (voters.length + learners.length > nextInt(random, 1, 5)) return { type: 'Remove', id }
    const [promotes, replaces] = [chance(random, 0.5), chance(random, 0.5) ? id : null]
    return { type: 'Add', name: 'new', peerUrls: [], promotes, replaces }
  }

  /** Ends all faults: all members run, and every change has ended. */
  heal(): void {
    const { c } = this
    c.drop()
    for (const node of c.nodes.values()) {
      if (!node.isUp) node.start()
      node.autoSync = true
      node.sync()
    }
    const before = this.#applied
    for (let i = 0; i < 400; i++) {
      c.tickAll()
      c.settle()
      for (const node of c.nodes.values()) {
        if (!node.isUp) continue
        if (node.taking !== null) node.finishSnapshot()
        if (hasRemoved(node.core.status(), node.id)) node.crash()
      }
      const leader = c.leader()
      if (i % 10 === 0 && leader !== null) c.propose(leader.id)
      for (const { id } of leader?.core.status().configuration.members ?? [])
        if (!c.nodes.has(id)) this.#prepare(c.join(id))
    }
    c.settle()
    const leader = c.leader()
    expect(this.#applied).toBeGreaterThan(before + 5)
    const { configuration, commitIndex } = leader?.core.status() ?? {}
    expect(configuration?.votersOutgoing).toEqual([])
    for (const id of configuration?.voters ?? [])
      expect(c.node(id).core.status()).toMatchObject({ commitIndex, configuration })
  }
}

function count(counts: Map<string, number>, what: string): void {
  counts.set(what, (counts.get(what) ?? 0) + 1)
}

function run(nodes: number, kind: keyof typeof KINDS, seeds: number): void {
  let changed = 0
  const notes = new Map<string, number>()
  for (let seed = 1; seed <= seeds; seed++) {
    const chaos = new Chaos(seed * 7919, nodes, kind)
    try {
      for (let i = 0; i < 3_000; i++) chaos.step()
      chaos.heal()
    } catch (error) {
      throw new Error(`seed ${seed}: ${String(error)}`, { cause: error })
    }
    for (const { changes } of chaos.c.nodes.values())
      changed += changes.filter(({ type }) => type === 'Changed').length
    for (const [event, times] of chaos.notes) notes.set(event, (notes.get(event) ?? 0) + times)
  }
  expect(changed).toBeGreaterThan(seeds / 2)
  expect(notes.get('stepped-down-removed')).toBeGreaterThan(0)
}

describe('safety holds while members change', () => {
  for (const kind of ['calm', 'stormy'] as const)
    for (const nodes of [1, 3, 4])
      it(`${nodes} nodes, ${kind}`, { tags: 'slow' }, () => run(nodes, kind, 8))
})
