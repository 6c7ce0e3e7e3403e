/** Forming with a majority, in seeded schedules of starts, crashes, lost streams and late handshakes. */
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { present } from '../../../src/base/assert.js'
import { EMPTY } from '../../../src/base/bytes.js'
import { chance, nextInt, pick, seededRandom } from '../../../src/base/random.js'
import type { Member } from '../../../src/consensus/contract.js'
import {
  decodeAnnouncement,
  encodeAnnouncement,
} from '../../../src/consensus/formation/announcement.js'
import {
  decide,
  type Formation,
  type FormationDecision,
  type FormationState,
  formationState,
  newFormation,
  onDisconnected,
  onHello,
  onTick,
} from '../../../src/consensus/formation/formation.js'
import {
  type AcceptorState,
  areDifferentClusters,
  decodeVote,
  FIRST_VOTE,
} from '../../../src/consensus/formation/majority.js'

interface Machine {
  self: Member
  /** On disk. Null: it waits for all members. */
  vote: AcceptorState | null
  /** On disk. */
  list: readonly Member[] | null
  /** Null while it is stopped. */
  process: Formation | null
  decided: FormationDecision['type']
}

class Machines {
  readonly all: Machine[]
  /** Every list that a node has formed with. */
  readonly lists = new Set<string>()
  readonly #ids: string[]
  /** Handshakes under way. They may overtake each other, as they come over two streams. */
  readonly #sent: { from: Machine; to: Machine; state: FormationState }[] = []

  constructor(voting: readonly boolean[]) {
    this.#ids = voting.map((_, i) => `n${i + 1}`)
    this.all = this.#ids.map((id, i) => ({
      ...{ self: { id, uid: `${id}-1` }, vote: voting[i] ? FIRST_VOTE : null },
      ...{ list: null, process: null, decided: 'Wait' },
    }))
  }

  at(i: number): Machine {
    return present(this.all[i])
  }

  start(one: Machine): void {
    if (one.process !== null) return
    one.process = newFormation(one.self, this.#ids, 1, one.vote)
    if (one.list === null) one.decided = 'Wait'
    this.#act(one, decide)
  }

  stop(one: Machine): void {
    one.process = null
    for (const other of this.all) this.cut(one, other)
  }

  wipe(one: Machine): void {
    this.stop(one)
    const self = { id: one.self.id, uid: `${one.self.uid}+` }
    Object.assign(one, { self, vote: FIRST_VOTE, list: null })
  }

  cut(a: Machine, b: Machine): void {
    if (a.process !== null) onDisconnected(a.process, b.self.id)
    if (b.process !== null) onDisconnected(b.process, a.self.id)
    const kept = this.#sent.filter(
      ({ from, to }) => ![a, b].every((one) => one === from || one === to),
    )
    if (a !== b) this.#sent.splice(0, this.#sent.length, ...kept)
  }

  tick(one: Machine): void {
    this.#act(one, onTick)
  }

  send(from: Machine, to: Machine): void {
    if (from === to || from.process === null || to.process === null) return
    const formation =
      from.list === null ? formationState(from.process) : { formed: true, members: from.list }
    const bytes = encodeAnnouncement({
      formation,
      clientEndpoint: '',
      start: null,
      met: [],
      seal: EMPTY,
    })
    this.#sent.push({ from, to, state: present(decodeAnnouncement(bytes)).formation })
  }

  deliver(at: number): void {
    for (const { from, to, state } of this.#sent.splice(at, 1))
      this.#act(to, (f) => onHello(f, from.self, state))
  }

  /** These members run and reach each other for so many ticks. */
  settle(some: readonly Machine[], ticks: number): void {
    for (const one of some) this.start(one)
    for (let tick = 0; tick <= ticks; tick++) {
      if (some.every(({ decided }) => decided !== 'Wait')) return
      if (tick > 0) for (const one of some) this.tick(one)
      for (let round = 0; round < 6; round++) {
        for (const from of some) for (const to of some) this.send(from, to)
        while (this.#sent.length > 0) this.deliver(0)
      }
    }
  }

  #act(one: Machine, act: (f: Formation) => FormationDecision): void {
    if (one.process === null || one.decided !== 'Wait') return
    const decision = act(one.process)
    one.vote = one.process.majority?.vote ?? null
    one.decided = decision.type
    if (decision.type !== 'Form') return
    one.list = decision.members
    this.lists.add(decision.members.map(({ uid }) => uid).join())
  }
}

function disturbed(seed: number): Machines {
  const random = seededRandom(seed)
  const count = pick(random, [3, 3, 4, 5])
  const isMixed = chance(random, 0.3)
  const cluster = new Machines(Array.from({ length: count }, (_, i) => !isMixed || i > 0))
  const any = () => pick(random, cluster.all)
  const isOpen = chance(random, 0.2)
  const faults = pick(random, [2, 8, 20])
  for (let step = 0; step < 60 * count; step++) {
    const [dice, a, b] = [nextInt(random, 0, 99), any(), any()]
    if (dice < faults / 2) cluster.stop(a)
    else if (dice < faults) cluster.cut(a, b)
    // A member that has formed mostly stays away, so that the others have to keep to its list unaided.
    else if (dice < 30) {
      if (a.list === null || isOpen) cluster.start(a)
    } else if (dice < 45) cluster.tick(a)
    else {
      cluster.send(a, b)
      if (chance(random, 0.9)) cluster.deliver(nextInt(random, 0, 1))
    }
    for (const one of cluster.all)
      if (!isOpen && one.list !== null && one.process !== null) cluster.stop(one)
  }
  return cluster
}

describe('forming with a majority', () => {
  it('agrees on one list in every schedule, and ends once all members run', {
    tags: 'slow',
  }, () => {
    const seen = new Set<string>()
    for (let seed = 1; seed <= Number(process.env.FORMATION_SEEDS ?? 500); seed++) {
      const cluster = disturbed(seed)
      cluster.settle(
        cluster.all.filter(({ list }) => list === null),
        8,
      )
      cluster.settle(cluster.all, 30)
      const decided = cluster.all.map((one) => one.decided)
      expect(cluster.lists.size, `seed ${seed}`).toBe(1)
      expect(decided.join(), `seed ${seed}`).not.toMatch(/Wait|Refuse/)
      for (const one of decided) seen.add(one)
      if (cluster.all.some(({ vote }) => (vote?.promised.round ?? 0) > 1)) seen.add('second round')
    }
    expect([...seen].sort()).toEqual(['Form', 'Late', 'second round'])
  })

  it('waits a tick for all members, and never forms with a minority or without votes', () => {
    const cluster = new Machines([true, true, true, true, false])
    cluster.settle(cluster.all.slice(0, 3), 0)
    for (const one of cluster.all) cluster.stop(one)
    cluster.settle(cluster.all.slice(2), 30)
    expect([...cluster.lists]).toEqual([])
    cluster.settle(cluster.all.slice(1), 5)
    expect([...cluster.lists]).toEqual([',n2-1,n3-1,n4-1,n5-1'])
  })

  it('refuses a wiped member, and no second cluster forms while a first member is reached', () => {
    const cluster = new Machines([true, true, true])
    cluster.settle(cluster.all.slice(0, 2), 5)
    cluster.wipe(cluster.at(1))
    cluster.settle(cluster.all, 5)
    expect(cluster.all.map((one) => one.decided)).toEqual(['Form', 'Refuse', 'Late'])
  })

  it('forms a second cluster of a wiped member and a late one, which is a rival of the first', () => {
    const cluster = new Machines([true, true, true])
    cluster.settle(cluster.all.slice(0, 2), 5)
    cluster.stop(cluster.at(0))
    cluster.wipe(cluster.at(1))
    cluster.settle(cluster.all.slice(1), 5)
    expect([...cluster.lists]).toEqual(['n1-1,n2-1,', ',n2-1+,n3-1'])
    expect(areDifferentClusters(present(cluster.at(0).list), present(cluster.at(2).list))).toBe(
      true,
    )
  })

  it.each([
    ['a b -', 'a b c'],
    ['a b c d -', 'a b c x e'],
    ['a b c', 'a x y'],
  ])('the lists %s and %s are no rivals', (...lists) => {
    const [a = [], b = []] = lists.map((list) =>
      list.split(' ').map((uid, i) => ({ id: `n${i}`, uid: uid.replace('-', '') })),
    )
    expect(areDifferentClusters(a, b)).toBe(false)
  })

  it('forms no cluster beside one whose members have changed', () => {
    const f = newFormation({ id: 'n3', uid: 'c' }, ['n1', 'n2', 'n3'], 1, FIRST_VOTE)
    const members = [
      { id: '7@2', uid: 'x' },
      { id: 'n1', uid: 'a' },
      { id: 'n3', uid: '' },
    ]
    expect(onHello(f, { id: 'n1', uid: 'a' }, { formed: true, members })).toEqual({
      type: 'Late',
      members: [
        { id: 'n1', uid: 'a' },
        { id: 'n2', uid: '' },
        { id: 'n3', uid: 'c' },
      ],
    })
  })

  it('decodes any bytes to a vote or to null', () => {
    fc.assert(
      fc.property(fc.uint8Array(), (bytes) => void decodeVote(bytes)),
      { seed: 1 },
    )
  })
})
