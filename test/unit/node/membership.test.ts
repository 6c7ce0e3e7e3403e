/** What the members of both protocols have in common. */
import { expect, it } from 'vitest'
import { EMPTY } from '../../../src/base/bytes.js'
import { NO_SEALS } from '../../../src/consensus/authentication/handshake-seals.js'
import { type Features, featureSet, SUPPORTED_FEATURES } from '../../../src/consensus/features.js'
import { encodeAnnouncement } from '../../../src/consensus/formation/announcement.js'
import { FIRST_VOTE } from '../../../src/consensus/formation/majority.js'
import { RaftMembership } from '../../../src/node/protocols/raft-membership.js'
import { diskFailed } from '../../../src/replica/errors.js'

/** n1, whose only peer has this id and has not joined. */
function membership(peer: string, readable: Features | null, config: object = {}) {
  const ends: string[] = []
  const address = { host: 'host', port: 1 }
  const initialCluster = ['n1', peer].map((name) => ({ name, address }))
  const members = new RaftMembership({
    name: 'n1',
    config: { name: 'n1', limits: {}, initialCluster, ...config },
    communicator: {
      connected: (id: string) => id === peer,
      readableBy: () => readable,
      setBootstrap: () => {},
    },
    dataDir: { identity: { formed: false }, refuse: () => ends.push('directory') },
    replica: { core: { configuration: { members: [{ id: peer, uid: '' }] } } },
    protocol: { seals: NO_SEALS, weakQuorum: 1 },
    host: { network: 'its network' },
    tls: { toPeers: 'its certificate' },
    life: { atEnd: () => {}, fail: () => ends.push('node') },
  } as never)
  return { members, ends }
}

it('a feature waits for an added member that has not started, but not for an initial one', () => {
  const answer = (peer: string) =>
    membership(peer, null).members.cannotEnable(featureSet(['users']))
  expect(answer('n2')).toBeNull()
  expect(answer('9@2')).toContain('has not been heard from')
})

it.each([
  ['the same features', [...SUPPORTED_FEATURES], true],
  ['one fewer', [...SUPPORTED_FEATURES].slice(1), false],
  ['one more', [...SUPPORTED_FEATURES, 'later'], false],
  ['another one', [...[...SUPPORTED_FEATURES].slice(1), 'later'], false],
])('knows whether a member that reads %s is of the same release', (_, features, isSame) => {
  const { members } = membership('n2', new Set(features) as never)
  expect(members.isOfSameRelease('n2')).toBe(isSame)
})

it.each([
  ['is given up by a node that joins by itself', { autoJoin: {} }, ['directory', 'node']],
  ['is left as it is by any other node', {}, ['node']],
])('a directory that the cluster has formed without %s', (_, config, expected) => {
  const { members, ends } = membership('n2', null, config)
  void members.forming.begin({ id: 'n1', uid: 'new' }, ['n1', 'n2'])
  const formation = { formed: true, members: ['n1', 'n2'].map((id) => ({ id, uid: `u-${id}` })) }
  const said = { formation, clientEndpoint: '', start: null, met: [], seal: EMPTY }
  members.forming.heard({ nodeId: 'n2', uid: 'u-n2', bootstrap: encodeAnnouncement(said) })
  expect(ends).toEqual(expected)
})

it('a node that joins by itself does not give its directory up because a write has failed', () => {
  const { members, ends } = membership('n2', null, { autoJoin: {} })
  const majority = { vote: FIRST_VOTE, save: () => diskFailed('EIO'), afterWait: () => {} }
  void members.forming.begin({ id: 'n1', uid: 'new' }, ['n1'], majority)
  expect(ends).toEqual(['node'])
})

it('single calls to other members show the certificate of this one', () => {
  const { toPeers } = membership('n2', null).members
  expect(toPeers).toEqual({ network: 'its network', tls: 'its certificate' })
})

it('a member counts itself as connected, and others by their streams', () => {
  const { members } = membership('n2', null)
  expect(['n1', 'n2', 'n3'].filter((id) => members.isConnected(id))).toEqual(['n1', 'n2'])
})

it('a member names its own endpoint for clients only for itself', () => {
  const { members } = membership('n2', null)
  members.listensAt('n1:2379')
  expect(['n1', 'n2'].map((id) => members.clientEndpointOf(id))).toEqual(['n1:2379', ''])
})
