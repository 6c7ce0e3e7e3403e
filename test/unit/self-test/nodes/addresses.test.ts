/** What a running member does with the addresses of members that have moved, and with their copies. */
import { describe, expect, it } from 'vitest'
import { SILENT } from '../../../../src/base/log.js'
import type { CoreStatus } from '../../../../src/consensus/contract.js'
import type { AnyChange } from '../../../../src/consensus/member-change.js'
import { type LocatedProcess, Sighting } from '../../../../src/gen/quorate/peer/v1/peer.js'
import type { KnownMember } from '../../../../src/node/directory/known.js'
import { type Moves, NO_MOVES, readMoves } from '../../../../src/node/directory/moves-file.js'
import { MovedAddresses } from '../../../../src/node/members/relocation/addresses.js'
import { locate, locateRoute } from '../../../../src/node/members/relocation/locate.js'
import type { RaftNode } from '../../../../src/node/protocols/raft-membership.js'
import { NOT_AT_ADDRESS } from '../../../../src/rpc/communicator/types.js'
import { DATA_DIR } from '../../../../src/self-test/nodes/cluster.js'
import { at, member, type Stage, staged, urlAt } from './stage.js'

const RECORDED = [member('n1'), member('n2'), member('n3')]
const withN2At = (machine: string) => [member('n1'), member('n2', machine), member('n3')]
const [OLD, NEW] = [[urlAt('n2')], [urlAt('new')]]
const MOVED = { pending: [{ id: 'n2', peerUrls: NEW }] }
const COPIED = { clusterId: 'b', members: RECORDED, shares: ['s'], newestId: 'n2', newestIndex: 10 }
const N2 = { clusterId: 'c', nodeId: 'n2', uid: 'u2', start: 5, incarnation: 1 }

/** The member n1, which has committed 10 entries. A test may change these. */
const STATE = {
  recorded: RECORDED as readonly KnownMember[],
  hasAddresses: true,
  leads: true,
  hasCore: true,
  /** The outcome of a linearizable read. */
  read: 'Ready',
  isConnected: false,
  isCalled: false,
  failure: null as { since: number; reason?: string } | null,
  isRemoved: false,
  met: undefined as { uid: string; number: number; incarnation: number } | undefined,
  outcome: 'Changed',
}
type State = Partial<typeof STATE>

function memberWith(stage: Stage, moves: Partial<Moves> = {}, more: State = {}) {
  const state = { ...STATE, ...more }
  const changes: AnyChange[] = []
  const clock = {
    now: () => performance.now(),
    after: (ms: number, task: () => void) => setTimeout(task, ms),
  }
  const node = {
    name: 'n1',
    self: { id: 'n1', incarnation: 7 },
    config: { ...stage.config, moves: { ...NO_MOVES, ...moves } },
    dataDir: { path: DATA_DIR, disk: stage.disk, identity: { uid: 'u1', starts: 4 } },
    replica: {
      ...{ leader: 'n1', leads: state.leads },
      core: state.hasCore ? { commitIndex: 10 } : undefined,
      running: {
        driver: {
          read: (_: object, done: (outcome: object) => void) => done({ type: state.read }),
        },
      },
    },
    requests: { firstFeatures: { hasBaseline: true } },
    communicator: {
      connected: () => state.isConnected,
      calledSince: () => (state.isCalled ? 0 : null),
      failureOf: () => state.failure,
    },
    members: {
      ...{ clusterId: 'c', hasAddresses: state.hasAddresses, toPeers: stage.access.way },
      get list(): readonly KnownMember[] {
        return addresses.applyTo(state.recorded)
      },
      forming: { copyDetector: { newestStartOf: () => state.met } },
      nameOf: (id: string) => id,
      isConnected: () => state.isConnected,
      wasRemoved: () => state.isRemoved,
      changeMembers: async (change: AnyChange) => {
        changes.push(change)
        return { type: state.outcome, refusal: 'no-quorum' }
      },
    },
    status: { notReady: () => null },
    life: { clock, hasEnded: false, atEnd: () => {}, fail: stage.cluster.runtime.fail },
    log: SILENT,
  }
  const addresses: MovedAddresses = new MovedAddresses(node as unknown as RaftNode)
  return {
    ...{ addresses, state, changes, life: node.life },
    urlsOf: (id: string) => node.members.list.find((one) => one.id === id)?.peerUrls,
    hear(peerUrls: string[], index = 11, id = 'n2') {
      const named = { peerUrls, index, calledAt: [] }
      addresses.heard(id, named, state.recorded)
    },
    /** `configuredAt`: the index of the recorded members. */
    tick: (configuredAt = 10) =>
      addresses.follow(state.recorded, { configuredAt, commitIndex: 10 } as CoreStatus),
  }
}

function answers(stage: Stage, machine: string, process: Partial<LocatedProcess>, said = {}) {
  const answer = async () => ({ process: { ...N2, nodeId: machine, ...process }, ...said })
  return stage.serve(
    machine,
    locateRoute(stage.config, () => RECORDED, answer),
  )
}

describe('the address that a member names', { tags: ['slow'] }, () => {
  it.each<[string, State, string[], number, string[]]>([
    ['is called if it is newer than the log', {}, NEW, 11, NEW],
    ['is ignored if the member lags', {}, NEW, 10, OLD],
    ['is ignored while the known one answers', { isConnected: true }, NEW, 11, OLD],
    ['is ignored while this node reads its log', { hasCore: false }, NEW, 11, OLD],
    ['is ignored if it is empty', {}, [], 11, OLD],
    ['is ignored if it is no URL', {}, [...NEW, 'nonsense'], 11, OLD],
    ['is ignored if it is too long', {}, [urlAt('x'.repeat(1_024))], 11, OLD],
    ['is ignored if it has too many URLs', {}, Array(17).fill(NEW[0]), 11, OLD],
  ])('%s', (_, state, named, index, expected) =>
    staged(async (stage) => {
      const { hear, urlsOf } = memberWith(stage, {}, state)
      hear(named, index)
      expect(urlsOf('n2')).toEqual(expected)
    }),
  )

  it('is ignored if the caller is no member', () =>
    staged(async (stage) => {
      const { hear, addresses } = memberWith(stage)
      hear(NEW, 11, 'n4')
      expect(addresses.moved([member('n4')])).toEqual([member('n4')])
    }))

  it('counts as newer than any log until it is recorded', () =>
    staged(async (stage) => {
      const indexWith = (pending: Moves['pending']) =>
        memberWith(stage, { pending }).addresses.own(RECORDED, 'n2', 7)?.index
      expect(indexWith([])).toBe(7)
      expect(indexWith([{ id: 'n1', peerUrls: NEW }])).toBe(Number.MAX_SAFE_INTEGER)
    }))

  it('ends a move if it is the recorded one again', () =>
    staged(async (stage) => {
      const { hear, urlsOf } = memberWith(stage, MOVED)
      hear(OLD, 10)
      expect(urlsOf('n2')).toEqual(OLD)
    }))

  it('is given up for a while if it stays silent, however often it is named', () =>
    staged(async (stage) => {
      const { hear, tick, urlsOf } = memberWith(stage, {}, { failure: { since: 0 } })
      const called: unknown[] = []
      for (let step = 0; step < 5; step++) {
        tick()
        hear(NEW)
        called.push(urlsOf('n2'))
        await stage.cluster.sleep(2_000)
      }
      expect(called).toEqual([NEW, NEW, OLD, OLD, NEW])
    }))

  it.each<[string, State]>([
    ['it is connected', { isConnected: true, failure: { since: 0 } }],
    ['no call has failed', {}],
  ])('is kept if %s', (_, state) =>
    staged(async (stage) => {
      const n1 = memberWith(stage)
      n1.hear(NEW)
      Object.assign(n1.state, state)
      await stage.cluster.sleep(5_000)
      n1.tick()
      expect(n1.urlsOf('n2')).toEqual(NEW)
    }),
  )
})

describe('a move', { tags: ['slow'] }, () => {
  const THERE = { isConnected: true, isCalled: true }

  it.each<[string, string, KnownMember[], number, Partial<Moves>]>([
    ['ends', 'the log has its address', withN2At('new'), 10, {}],
    ['ends', 'an operator has recorded another address', withN2At('third'), 10, {}],
    ['ends', 'the member is removed', [member('n1'), member('n3')], 10, {}],
    ['lasts', 'the log has the former address', RECORDED, 10, {}],
    ['lasts', 'its address is not committed', withN2At('new'), 11, {}],
    ['lasts', 'a copy replays the log of its original', withN2At('third'), 10, { copied: COPIED }],
  ])('%s if %s', (expected, _, recorded, configuredAt, moves) =>
    staged(async (stage) => {
      const { addresses, state, tick } = memberWith(stage, { ...MOVED, ...moves })
      await addresses.markAsCopy('')
      tick(9)
      state.recorded = recorded
      tick(configuredAt)
      await stage.cluster.sleep(1_000)
      const { pending } = readMoves(DATA_DIR, stage.disk)
      expect(pending).toEqual(expected === 'ends' ? [] : MOVED.pending)
    }),
  )

  it.each([
    ['ends if the log had its address from the start', true, OLD],
    ['lasts while only the saved list of members has its address', false, NEW],
  ])('%s', (_, hasAddresses, expected) =>
    staged(async (stage) => {
      const n1 = memberWith(stage, MOVED, { hasAddresses, recorded: withN2At('new') })
      n1.tick()
      n1.state.recorded = RECORDED
      expect(n1.urlsOf('n2')).toEqual(expected)
    }),
  )

  it.each<[string, State, string[], string[]]>([
    ['is recorded once the member calls and answers', THERE, NEW, ['Readdress']],
    ['is not recorded while the member only calls', { isCalled: true }, NEW, []],
    ['is not recorded while the member only answers', { isConnected: true }, NEW, []],
    ['is not recorded by a follower', { ...THERE, leads: false }, NEW, []],
    ['is not recorded again', THERE, OLD, []],
    ['to nowhere removes a member without a copy', {}, [], ['Remove']],
  ])('of another member %s', (_, state, peerUrls, expected) =>
    staged(async (stage) => {
      const { addresses, changes } = memberWith(stage, { pending: [{ id: 'n2', peerUrls }] }, state)
      addresses.record(RECORDED)
      await stage.cluster.sleep(100)
      expect(changes.map(({ type }) => type)).toEqual(expected)
    }),
  )

  it('of the only member is recorded by itself', () =>
    staged(async (stage) => {
      const { addresses, changes } = memberWith(stage, { pending: [{ id: 'n1', peerUrls: NEW }] })
      addresses.record([member('n1')])
      await stage.cluster.sleep(100)
      expect(changes).toMatchObject([{ type: 'Readdress', id: 'n1', peerUrls: NEW }])
    }))

  it('that is refused is tried again after a pause, not at each tick', () =>
    staged(async (stage) => {
      const { addresses, changes } = memberWith(stage, MOVED, { ...THERE, outcome: 'Refused' })
      for (let tick = 0; tick < 8; tick++) {
        addresses.record(RECORDED)
        await stage.cluster.sleep(100)
      }
      expect(changes).toHaveLength(2)
    }))
})

describe('a member of a copied cluster', { tags: ['slow'] }, () => {
  it('calls copies and members that were added since, but none that only the originals have', () =>
    staged(async (stage) => {
      const { addresses } = memberWith(stage, { copied: COPIED })
      const called = addresses.called([member('n2'), member('10@2'), member('11@3')])
      expect(called.map(({ id }) => id)).toEqual(['n2', '11@3'])
    }))

  it.each([
    ['all once a copy serves', 'c', '', RECORDED],
    ['only the newest copy while none serves', 'c', 'no leader', [member('n2')]],
    ['only the newest copy although an original serves', 'b', '', [member('n2')]],
  ])('calls %s', (_, clusterId, notReady, expected) =>
    staged(async (stage) => {
      const { addresses } = memberWith(stage, { copied: COPIED, follows: 'n2' })
      await answers(stage, 'n2', { clusterId }, { notReady })
      await stage.within(1_000, addresses.awaitNewestLog())
      expect(addresses.called(RECORDED)).toEqual(expected)
    }),
  )
})

it('a copy that is closed stops asking for the newest log', { tags: ['slow'] }, () =>
  staged(async (stage) => {
    const { addresses, life } = memberWith(stage, { copied: COPIED, follows: 'n2' })
    const asking = addresses.awaitNewestLog()
    await stage.cluster.sleep(100)
    life.hasEnded = true
    expect(await stage.within(1_000, asking)).toBeUndefined()
  }),
)

describe('a member that is asked about a seeker', { tags: ['slow'] }, () => {
  const met = (more: object) => ({ met: { uid: 'u2', number: 5, incarnation: 2, ...more } })

  async function sighting(stage: Stage, state: State, seeker = N2, relays = true) {
    await stage.serve('n1', memberWith(stage, {}, state).addresses.route())
    const answer = await locate(at('n1'), { seeker, relays }, stage.access)
    return 'sighting' in answer ? answer.sighting : answer
  }

  it.each<[keyof typeof Sighting, string, State, Partial<LocatedProcess>]>([
    ['SILENT', 'nothing answers', {}, {}],
    ['UNSPECIFIED', 'the seeker is of another cluster', met({}), { clusterId: 'd' }],
    ['UNSPECIFIED', 'the seeker has its own id', {}, { nodeId: 'n1' }],
    ['SILENT', 'it does not know the seeker', {}, { nodeId: '9@2' }],
    ['REMOVED', 'the seeker was removed', { isRemoved: true }, {}],
    ['ORIGINAL', 'another process has announced the same start', met({}), {}],
    ['SILENT', 'it has met only an earlier start', met({ number: 4 }), {}],
    ['SILENT', 'it has met only another directory', met({ uid: 'other' }), {}],
    ['SILENT', 'it has met the seeker itself', met({ incarnation: 1 }), {}],
    ['UNCLEAR', 'its call of that member is open', { isConnected: true }, {}],
    ['UNCLEAR', "that member's call is open", { isCalled: true }, {}],
  ])('reports %s if %s', (expected, _, state, seeker) =>
    staged(async (stage) => {
      expect(await sighting(stage, state, { ...N2, ...seeker })).toBe(Sighting[expected])
    }),
  )

  it('asks a quorum before it says that it serves', () =>
    staged(async (stage) => {
      await stage.serve('n1', memberWith(stage, {}, { read: 'NotLeader' }).addresses.route())
      const answer = await locate(at('n1'), { seeker: N2, relays: true }, stage.access)
      expect(answer).toMatchObject({ notReady: 'no leader' })
    }))

  it('reports the seeker if that answers at the recorded address, whatever it has met', () =>
    staged(async (stage) => {
      await answers(stage, 'n2', {})
      expect(await sighting(stage, met({}))).toBe(Sighting.SEEKER)
    }))

  it.each<[keyof typeof Sighting, keyof typeof Sighting, boolean]>([
    ['UNCLEAR', 'UNCLEAR', true],
    ['SILENT', 'SEEKER', true],
    ['SILENT', 'ORIGINAL', false],
  ])('reports %s if a third member reports %s, and relaying is %s', (expected, third, relays) =>
    staged(async (stage) => {
      await answers(stage, 'n3', {}, { sighting: Sighting[third] })
      expect(await sighting(stage, {}, N2, relays)).toBe(Sighting[expected])
    }),
  )
})

describe('a member that its peers cannot call', { tags: ['slow'] }, () => {
  const UNCALLED = { hasAddresses: false, failure: { since: 0, reason: NOT_AT_ADDRESS } }
  const members = [member('n1', 'former'), member('n2'), member('n3')]

  it('learns from them that it is a copy', () =>
    staged(async (stage) => {
      await answers(stage, 'n2', {}, { members, hasAddresses: true, sighting: Sighting.ORIGINAL })
      expect(await memberWith(stage, {}, UNCALLED).addresses.seek(RECORDED)).toContain('knows n1')
    }))

  it.each([
    ['they have no addresses', { members }],
    ['they do not list it', { members: members.slice(1), hasAddresses: true }],
    ['they have its address', { members: RECORDED, hasAddresses: true }],
  ])('concludes nothing if %s', (_, said) =>
    staged(async (stage) => {
      await answers(stage, 'n2', {}, { ...said, sighting: Sighting.ORIGINAL })
      expect(await memberWith(stage, {}, UNCALLED).addresses.seek(RECORDED)).toBeNull()
    }),
  )
})
