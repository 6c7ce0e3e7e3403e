import { expect, it } from 'vitest'
import { MemberNames, type StatusResult } from '../../../src/cli/cluster-view.js'
import { missingMemberLines, statusTable } from '../../../src/cli/format/status.js'
import { memberIds } from '../../../src/cli/named-nodes.js'
import type { StatusResponse } from '../../../src/gen/quorate/v1/quorate.js'

type Peer = { readonly name: string; readonly label?: string }

function seen(status: Peer, ...peers: readonly Peer[]): StatusResult {
  const known = { ...status, peers } as unknown as StatusResponse
  return { endpoint: status.name, status: known }
}

it('a member that was added later is known by its name and by its id', () => {
  const names = new MemberNames([seen({ name: 'n1' }, { name: '18@2', label: 'n2' })])
  expect([names.of('18@2'), names.idOf('n2'), names.idOf('18@2')]).toEqual(['n2', '18@2', '18@2'])
  expect([names.of('n1'), names.idOf('n1'), names.idOf('n3')]).toEqual(['n1', 'n1', null])
})

it('a name that two members have stands for the one with this id', () => {
  const replacing = [seen({ name: 'n1' }, { name: 'n2' }, { name: '18@2', label: 'n2' })]
  const names = new MemberNames(replacing)
  expect([names.of('18@2'), names.of('n2'), names.idOf('n2')]).toEqual(['n2 (18@2)', 'n2', 'n2'])
  const both = new MemberNames([seen({ name: '18@2', label: 'n2' }, { name: '30@4', label: 'n2' })])
  expect([both.of('18@2'), both.idOf('n2')]).toEqual(['n2 (18@2)', null])
  expect(memberIds(['n1', '18@2'], replacing)).toEqual(['n1', '18@2'])
  expect(() => memberIds(['n4'], replacing)).toThrow('n4: expected names of')
})

it('names members that no endpoint is, and says why an endpoint does not answer', () => {
  const one = seen({ name: 'n1' }, { name: 'n2' }, { name: '18@2', label: 'n3' })
  if ('status' in one) Object.assign(one.status, { term: 2, leader: '18@2' })
  const refused = { endpoint: 'h:1', error: 'h:1: connection refused' }
  expect(missingMemberLines([one, refused])).toEqual([
    'n3: the leader, not connected; not among the endpoints that answer',
    'n2: not connected; not among the endpoints that answer',
  ])
  expect(statusTable([refused]).rows[0]).toContain('no answer: connection refused')
})
