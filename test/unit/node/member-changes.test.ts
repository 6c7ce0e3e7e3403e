/** What a leader does around a change of the members, and what a program's own calls repeat. */
import { describe, expect, it } from 'vitest'
import type { AnyChange, ChangeOutcome } from '../../../src/consensus/member-change.js'
import { parseJoinToken } from '../../../src/crypto/join-token.js'
import { executeChange, replaceMember, setJoinToken } from '../../../src/node/members/changes.js'
import { LocalMemberChange } from '../../../src/node/members/local-changes.js'
import { changeError } from '../../../src/server/etcd/member-changes.js'
import { nodeOf, type RaftParts } from '../../support/fake-node.js'

const CHANGED = { type: 'Changed' } as ChangeOutcome
const BUSY: ChangeOutcome = { type: 'Refused', refusal: 'busy' }
const NO_QUORUM: ChangeOutcome = { type: 'Refused', refusal: 'no-quorum' }
const REMOVE: AnyChange = { type: 'Remove', id: 'n2' }
const LONG_MS = 60_000

function listed(id: string, name = id, hasJoined = true) {
  return { id, name, peerUrls: [`http://${name}:1`], isLearner: false, hasJoined }
}

interface Scenario {
  readonly outcomes?: ChangeOutcome[]
  /** The outcome of the entry that enables the baseline. Absent if the leader has applied it. */
  readonly enabled?: object
  readonly parts?: RaftParts
}

function leader({ outcomes = [], enabled, parts }: Scenario = {}) {
  const steps: string[] = []
  const client = {
    order: async () => {
      steps.push('enable')
      return enabled
    },
  }
  const node = nodeOf({
    ...{ name: 'n1', leader: 'n1', isConnected: () => true, client: client as never },
    firstFeatures: { hasBaseline: enabled === undefined } as never,
    list: [listed('n1'), listed('n2'), listed('8@2', 'n3')],
    core: { configuration: { members: [] } } as never,
    changeMembers: async ({ type }) => {
      steps.push(type)
      return outcomes.shift() ?? CHANGED
    },
    ...parts,
  })
  return { node, steps }
}

describe('a change of the members', () => {
  const [RESULT, NOT_LEADER] = [{ type: 'Result' }, { type: 'NotLeader', leader: 'n2' }]

  it.each<[string, Scenario, string[], object]>([
    ['enables nothing on a follower', { enabled: RESULT, parts: { leader: 'n2' } }, [], NOT_LEADER],
    ['enables the baseline first', { enabled: RESULT }, ['enable', 'Remove'], CHANGED],
    ['enables the baseline only once', {}, ['Remove'], CHANGED],
    ['is not made if that times out', { enabled: { type: 'Indeterminate' } }, ['enable'], BUSY],
    ['names a leader that took over meanwhile', { enabled: NOT_LEADER }, ['enable'], NOT_LEADER],
  ])('%s', async (_, scenario, expected, outcome) => {
    const { node, steps } = leader(scenario)
    expect(await executeChange(node, REMOVE, LONG_MS)).toEqual(outcome)
    expect(steps).toEqual(expected)
  })

  it.each([
    ['waits for another change', BUSY, LONG_MS, CHANGED],
    ['waits no longer than its timeout', BUSY, 0, BUSY],
    ['does not wait after any other refusal', NO_QUORUM, LONG_MS, NO_QUORUM],
  ])('that is refused %s', async (_, first, timeoutMs, outcome) => {
    expect(await executeChange(leader({ outcomes: [first] }).node, REMOVE, timeoutMs)).toBe(outcome)
  })
})

describe('a replacement', () => {
  it.each([
    ['an initial member that runs, at its own address', 'n2', 'http://n2:1'],
    ['an added member that runs, at another address', 'n3', 'http://n4:1'],
  ])('of %s is not taken for one that is complete', async (_, member, url) => {
    const { node, steps } = leader()
    await replaceMember(node, { member, peerUrls: [url] }, LONG_MS)
    expect(steps).toContain('Add')
  })

  it('waits no longer than its timeout for a change that is not committed', async () => {
    const { node } = leader({ parts: { isChanging: true } })
    expect(await replaceMember(node, { member: 'n2', peerUrls: [] }, 0)).toEqual(BUSY)
  })

  it.each([
    ['a name that nobody has', 'n9'],
    ['a name that two members have', 'n3'],
    ['the empty name of a member that has not started', ''],
  ])('is refused for %s', async (_, member) => {
    const list = [listed('8@2', 'n3'), listed('9@2', 'n3'), listed('10@2', '', false)]
    const { node } = leader({ parts: { list } })
    const outcome = await replaceMember(node, { member, peerUrls: ['http://n4:1'] }, LONG_MS)
    expect(outcome).toEqual({ type: 'Refused', refusal: 'not-found' })
  })
})

it.each([
  ['http://n2:1', CHANGED],
  ['http://n9:1', { type: 'Refused', refusal: 'not-found' }],
])('a join token for %s gets %j', async (peerUrl, outcome) => {
  const token = { peerUrl, tokenHash: new Uint8Array(32) }
  expect(await setJoinToken(leader().node, token, LONG_MS)).toEqual(outcome)
})

describe("a program's own change", () => {
  function own(timeoutMs: number, errors: Error[] = [], authority = new Uint8Array()) {
    const asked: string[] = []
    const call = (name: string) => ({
      run: async () => {
        asked.push(name)
        const error = errors.shift()
        if (error !== undefined) throw error
        return { authority }
      },
    })
    const node = {
      config: { timing: { electionTimeoutMs: 0 }, initialCluster: [], pbft: null },
      members: { list: [listed('n1'), { ...listed('9@2', 'n2', false), name: '' }] },
      replica: { running: null, why: null },
      life: { clock: { now: () => 0 } },
    }
    const calls = { add: call('add'), promote: call('promote'), setJoinToken: call('token') }
    return { asked, change: new LocalMemberChange(node as never, calls as never, timeoutMs) }
  }

  it.each([
    ['only makes a new token if it is repeated', 'http://n2:1', false, ['token']],
    [
      'adds a second member beside one that has not started',
      'http://n3:1',
      false,
      ['add', 'token'],
    ],
    ['does not take a voter for the learner that it adds', 'http://n2:1', true, ['add', 'token']],
    ['does not take a member that runs for the new one', 'http://n1:1', false, ['add', 'token']],
  ])('%s', async (_, url, isLearner, expected) => {
    const { asked, change } = own(LONG_MS)
    await change.add('new', url, isLearner)
    expect(asked).toEqual(expected)
  })

  it('adds no second member with one name', async () => {
    await expect(own(LONG_MS).change.add('n1', 'http://n3:1', false)).rejects.toThrow('already')
  })

  it.each([new Uint8Array(32).fill(7), null])(
    'names in a token the authority of the members, if there is one (%#)',
    async (authority) => {
      const { change } = own(LONG_MS, [], authority ?? undefined)
      const token = parseJoinToken(await change.add('new', 'http://n3:1', false))
      expect(token?.authority && Uint8Array.from(token.authority)).toEqual(authority)
    },
  )

  it.each([
    ['waits for a learner that is behind', 'behind', LONG_MS, true],
    ['waits for it no longer than its timeout', 'behind', 0, false],
    ['does not wait for a member that is no learner', 'not-a-learner', LONG_MS, false],
  ] as const)('that promotes %s', async (_, refusal, timeoutMs, isPromoted) => {
    const error = changeError({ type: 'Refused', refusal })
    const promoted = own(timeoutMs, [error]).change.promote(listed('9@2'))
    expect(await promoted.catch((thrown) => thrown)).toBe(isPromoted ? undefined : error)
  })
})
