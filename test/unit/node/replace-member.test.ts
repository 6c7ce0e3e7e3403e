import { expect, it } from 'vitest'
import type { Configuration } from '../../../src/consensus/contract.js'
import type { AnyChange, ChangeOutcome } from '../../../src/consensus/member-change.js'
import { executeChange, replaceMember, setJoinToken } from '../../../src/node/members/changes.js'
import { nodeOf, type RaftParts } from '../../support/fake-node.js'

const configuration: Configuration = {
  ...{ members: [], voters: [], votersOutgoing: [], learners: [], learnersNext: [] },
  autoLeave: false,
}

/** The leader n1 of a cluster in which n2 has this id and the URL `http://n2:1`. */
function leader(id: string, given: { connected: boolean; successor?: string }) {
  const asked: AnyChange[] = []
  const ended = (one: string): ChangeOutcome => ({ type: 'Changed', id: one, configuration })
  const known = { isLearner: false, hasJoined: true }
  const successors =
    given.successor === undefined ? [] : [{ id: given.successor, details: { replaces: id } }]
  const replica: RaftParts = {
    name: 'n1',
    leader: 'n1',
    list: [
      { ...known, id: 'n1', name: 'n1', peerUrls: ['http://n1:1'] },
      { ...known, id, name: 'n2', peerUrls: ['http://n2:1'] },
    ],
    core: { configuration: { members: successors } } as never,
    isConnected: () => given.connected,
    changeMembers: (change) => {
      asked.push(change)
      return Promise.resolve(ended('10@2'))
    },
  }
  const request = { member: 'n2', peerUrls: ['http://n2:1'] }
  return { asked, replica, replace: () => replaceMember(nodeOf(replica), request, 1_000) }
}

it('a lost member is replaced at its own address', async () => {
  const { asked, replace } = leader('n2', { connected: false })
  expect(await replace()).toMatchObject({ type: 'Changed', id: '10@2' })
  expect(asked).toMatchObject([{ type: 'Add', promotes: true, replaces: 'n2' }])
})

it.each([
  ['under way', leader('n2', { connected: false, successor: '8@2' })],
  ['complete', leader('8@2', { connected: true })],
])('a replacement that is %s is not begun again', async (_, { asked, replace }) => {
  expect(await replace()).toMatchObject({ type: 'Changed', id: '8@2' })
  expect(asked).toEqual([])
})

it('a member that was replaced before can be lost as well', async () => {
  const { asked, replace } = leader('8@2', { connected: false })
  await replace()
  expect(asked).toMatchObject([{ replaces: '8@2' }])
})

it('a replacement is not reported before its entry is committed', async () => {
  const { replica, replace } = leader('n2', { connected: false, successor: '8@2' })
  Object.assign(replica, { isChanging: true })
  const outcome = replace()
  Object.assign(replica, { leader: 'n3' })
  expect(await outcome).toEqual({ type: 'NotLeader', leader: 'n3' })
})

it('a follower that does not know a member yet names the leader', async () => {
  const { replica, replace } = leader('n2', { connected: false })
  Object.assign(replica, { leader: 'n3', list: [] })
  const token = { peerUrl: 'http://n2:1', tokenHash: new Uint8Array(32) }
  for (const outcome of [replace(), setJoinToken(nodeOf(replica), token, 1_000)])
    expect(await outcome).toEqual({ type: 'NotLeader', leader: 'n3' })
})

it("another member's IPv6 address is proposed in that member's spelling", async () => {
  const { asked, replica } = leader('n2', { connected: true })
  const [taken, peerUrls] = [['http://[::1]:1'], ['http://[0::1]:1']]
  Object.assign(replica, { list: [{ id: 'n2', peerUrls: taken }] })
  const add = { type: 'Add', name: '', peerUrls, promotes: true } as const
  for (const change of [
    { ...add, replaces: null },
    { type: 'Readdress', id: 'n1', peerUrls },
    { ...add, replaces: 'n2' },
    { type: 'Readdress', id: 'n2', peerUrls },
  ] as const)
    await executeChange(nodeOf(replica), change, 1_000)
  expect(asked).toMatchObject([taken, taken, peerUrls, peerUrls].map((one) => ({ peerUrls: one })))
})
