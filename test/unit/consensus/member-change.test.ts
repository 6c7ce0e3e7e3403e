import { describe, expect, it } from 'vitest'
import { Reader, Writer } from '../../../src/base/varint.js'
import type { Configuration } from '../../../src/consensus/contract.js'
import { readConfiguration, writeConfiguration } from '../../../src/consensus/encoding.js'
import { addedAt, addedId, isNodeId } from '../../../src/consensus/ids.js'
import {
  applyMemberChange,
  hasRemoved,
  isPendingVoter,
  JOIN_TOKEN_MS,
  leaveJoint,
  type MemberChange,
  withDetails,
} from '../../../src/consensus/member-change.js'

const INITIAL: Configuration = {
  members: ['n1', 'n2', 'n3'].map((id) => ({ id, uid: `u-${id}` })),
  voters: ['n1', 'n2', 'n3'],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
}
const URLS = new Map(INITIAL.members.map(({ id }) => [id, [`http://${id}:1`]]))
const NEW = { newId: '9@2', learnersMax: 1, now: 0 }

const adding = { type: 'Add', name: 'n4', peerUrls: ['http://n4:1'], replaces: null } as const

function resultOf(...changes: readonly MemberChange[]): Configuration | string {
  let configuration = withDetails(INITIAL, URLS)
  for (const change of changes) {
    const next = applyMemberChange(configuration, change, NEW)
    if (typeof next === 'string') return next
    configuration = next.votersOutgoing.length > 0 ? leaveJoint(next) : next
  }
  return configuration
}

const LEARNER = { ...adding, promotes: false }
const JOINED = { type: 'Join', id: '9@2', uid: 'u', name: 'n4' } as const
const WITH_TOKEN = { type: 'SetJoinToken', id: '9@2', tokenHash: 'ab' } as const

it.each<[string, MemberChange[], string]>([
  ['an unknown member', [{ type: 'Remove', id: 'n4' }], 'not-found'],
  ['an address in use', [{ ...LEARNER, peerUrls: ['http://n2:1'] }], 'address-taken'],
  [
    'the address of another one than it replaces',
    [{ ...LEARNER, peerUrls: ['http://n2:1'], replaces: 'n3' }],
    'address-taken',
  ],
  ['a second learner', [LEARNER, { ...LEARNER, peerUrls: ['http://n5:1'] }], 'too-many-learners'],
  ['a voter that is promoted', [{ type: 'Promote', id: 'n1' }], 'not-a-learner'],
  ['another data directory', [LEARNER, JOINED, { ...JOINED, uid: 'wiped' }], 'joined-before'],
  ['a token for a member that has joined', [LEARNER, JOINED, WITH_TOKEN], 'joined-before'],
  ['a new member without its token', [LEARNER, WITH_TOKEN, JOINED], 'wrong-token'],
  [
    'an earlier token',
    [LEARNER, { ...WITH_TOKEN, tokenHash: 'cd' }, WITH_TOKEN, { ...JOINED, tokenHash: 'cd' }],
    'wrong-token',
  ],
  ['a replacement of an unknown member', [{ ...LEARNER, replaces: 'n4' }], 'not-found'],
])('%s is rejected', (_, changes, refusal) => {
  expect(resultOf(...changes)).toBe(refusal)
})

describe('a configuration', () => {
  it('is joint when voters change, and the replaced one leaves in the same change', () => {
    const replacing = { ...adding, peerUrls: ['http://n2:1'], promotes: true, replaces: 'n2' }
    const learning = resultOf(replacing, JOINED)
    if (typeof learning === 'string') throw new Error(learning)
    const joint = applyMemberChange(learning, { type: 'Promote', id: '9@2' }, NEW)
    expect(joint).toMatchObject({
      voters: ['9@2', 'n1', 'n3'],
      votersOutgoing: ['n1', 'n2', 'n3'],
      learners: [],
    })
    const end = leaveJoint(joint as Configuration)
    expect(end.members.map(({ id }) => id)).toEqual(['9@2', 'n1', 'n3'])
    expect(end.members[0]?.details).toMatchObject({ promotes: false, replaces: null })
  })

  it('is the same behind its encoding, and as in 0.1.0 until members change', () => {
    const encoded = (configuration: Configuration) => {
      const w = new Writer()
      writeConfiguration(w, configuration)
      return w.finish()
    }
    const changedOnce = resultOf(LEARNER)
    if (typeof changedOnce === 'string') throw new Error(changedOnce)
    expect(readConfiguration(new Reader(encoded(changedOnce)))).toEqual(changedOnce)
    const expected = resultOf({ ...LEARNER, promotes: true }, WITH_TOKEN) as Configuration
    expect(readConfiguration(new Reader(encoded(expected)))).toEqual(expected)
    expect(encoded(INITIAL).at(-1)).toBe(0)
    expect(readConfiguration(new Reader(encoded(INITIAL)))).toEqual(INITIAL)
  })
})

it('a join token is valid for an hour and one data directory, also if the address changes', () => {
  const moved = { type: 'Readdress', id: '9@2', peerUrls: ['http://n5:1'] } as const
  const waiting = resultOf(LEARNER, WITH_TOKEN, moved) as Configuration
  const join = (c: Configuration, now: number, uid = 'u') =>
    applyMemberChange(c, { ...JOINED, uid, tokenHash: 'ab' }, { ...NEW, now })
  expect(join(waiting, JOIN_TOKEN_MS + 1)).toBe('token-expired')
  const joined = join(waiting, JOIN_TOKEN_MS) as Configuration
  expect(joined.members[0]).toEqual({
    id: '9@2',
    uid: 'u',
    details: { name: 'n4', peerUrls: ['http://n5:1'], promotes: false, replaces: null },
  })
  expect(join(joined, 0, 'other')).toBe('joined-before')
  // The member repeats its request, as the first answer was lost.
  expect(join(joined, 2 * JOIN_TOKEN_MS)).toEqual(joined)
})

it('a member is removed once a configuration without it is committed, and not before it was added', () => {
  const status = { configuration: INITIAL, configuredAt: 5, commitIndex: 5 }
  expect(hasRemoved(status, 'n1')).toBe(false)
  expect(hasRemoved(status, 'n4')).toBe(true)
  expect(hasRemoved({ ...status, commitIndex: 4 }, 'n4')).toBe(false)
  expect(hasRemoved(status, '5@1')).toBe(true)
  expect(hasRemoved(status, '6@1')).toBe(false)
})

it('a new member awaits its vote until the configuration after the joint one is committed', () => {
  const step = (from: Configuration, change: MemberChange) =>
    applyMemberChange(from, change, NEW) as Configuration
  const awaits = (configuration: Configuration, commitIndex: number, id = '9@2') =>
    isPendingVoter({ configuration, configuredAt: 12, commitIndex }, id)
  const before = withDetails(INITIAL, URLS)
  const learning = step(before, { ...adding, promotes: true })
  const joint = step(learning, { type: 'Promote', id: '9@2' })
  const voting = leaveJoint(joint)
  expect([before, learning, joint].map((one) => awaits(one, 12))).toEqual([true, true, true])
  expect([awaits(voting, 11), awaits(voting, 12)]).toEqual([true, false])
  expect(awaits(step(voting, { type: 'Remove', id: 'n1' }), 11)).toBe(false)
  expect(awaits(step(before, LEARNER), 11)).toBe(false)
  expect(awaits(voting, 11, 'n1')).toBe(false)
})

it('an id shows when its member was added, and differs from any name', () => {
  const id = addedId({ index: 18, term: 2 })
  expect(id).toBe('18@2')
  expect([addedAt(id), addedAt('n1'), isNodeId(id)]).toEqual([18, 1, false])
})
