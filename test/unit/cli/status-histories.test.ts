import { expect, it } from 'vitest'
import type { StatusResult } from '../../../src/cli/cluster-view.js'
import { collectProblems, findDivergedMembers } from '../../../src/cli/format/problems.js'
import { statusJson } from '../../../src/cli/format/status.js'
import { Configuration, StatusResponse } from '../../../src/gen/quorate/v1/quorate.js'

function node(name: string, index: number, more: Partial<StatusResponse> = {}): StatusResult {
  const status = {
    ...StatusResponse.decode(new Uint8Array(0)),
    ...{ name, protocol: 'raft', term: 3, lastIndex: index, commitIndex: index },
    role: name === 'n1' ? 'leader' : 'follower',
    configuration: { ...Configuration.decode(new Uint8Array(0)), voters: ['n1', 'n2', 'n3'] },
  }
  return { endpoint: `${name}:1`, status: { ...status, ...more } }
}

const [LEADER, AHEAD] = [node('n1', 8), node('n2', 110)]

it('status names a member that has committed more than its leader has', async () => {
  const seen = [LEADER, AHEAD, node('n3', 8)]
  expect(await findDivergedMembers(seen, async () => seen)).toMatchObject([
    { kind: 'other-history', severity: 'critical', member: 'n2' },
  ])
})

it('the JSON has what the command finds, at the nodes that it concerns', async () => {
  const kinds = async (...seen: StatusResult[]) => {
    const found = [...(await findDivergedMembers(seen, async () => seen)), ...collectProblems(seen)]
    return statusJson(seen, found).map(({ problems }) => problems)
  }
  expect(await kinds(LEADER, AHEAD)).toMatchObject([[], [{ kind: 'other-history' }]])
  const apart = ['a', 'b'].map((clusterId) => node(clusterId, 8, { clusterId, formed: true }))
  expect(await kinds(...apart)).toMatchObject(apart.map(() => [{ kind: 'two-clusters' }]))
})

it.each<[string, StatusResult[], StatusResult[] | null]>([
  ['the leader has answered first', [LEADER, AHEAD], [node('n1', 110), node('n2', 120)]],
  ['the leader is new', [node('n1', 111, { commitIndex: 8 }), AHEAD], null],
  ['the leader was replaced', [LEADER, node('n2', 110, { term: 4 })], null],
  ['the leader answers only once', [LEADER, AHEAD], [AHEAD]],
  ['its entries are not committed', [LEADER, node('n2', 110, { commitIndex: 8 })], null],
  ['it is of another cluster', [LEADER, node('n2', 110, { clusterId: 'b' }), node('n3', 8)], null],
  ['a primary of PBFT lags', [node('n1', 8, { protocol: 'pbft', role: 'primary' }), AHEAD], null],
])('status does not name a member that is ahead if %s', async (_, first, second) => {
  expect(await findDivergedMembers(first, async () => second ?? first)).toEqual([])
})

const hashed = (name: string, stateHash: string, more: Partial<StatusResponse> = {}) =>
  node(name, 8, { formed: true, appliedIndex: 8, stateHash, ...more })

it.each(['raft', 'pbft'])('over %s, status reports two hashes for one index', (protocol) => {
  const seen = ['a', 'b', 'a'].map((hash, at) => hashed(`n${at + 1}`, hash, { protocol }))
  const cause = 'at index 8, the state hash of n1 and n3 differs from that of n2'
  const found = collectProblems(seen)
  expect(found).toMatchObject([{ kind: 'corrupt', severity: 'critical', cause }])
  expect(statusJson(seen, found)).toMatchObject(seen.map(() => ({ problems: [{ cause }] })))
})

it.each<[string, Partial<StatusResponse>]>([
  ['at another index', { appliedIndex: 7 }],
  ['within an entry', { stateHash: '' }],
  ['of another release', { version: '0.9.0' }],
  ['of another cluster', { clusterId: 'b' }],
])('status does not compare the hash of a node %s', (_, more) => {
  const kinds = collectProblems([hashed('n1', 'a'), hashed('n2', 'b', more)]).map(
    ({ kind }) => kind,
  )
  expect(kinds).not.toContain('corrupt')
})
