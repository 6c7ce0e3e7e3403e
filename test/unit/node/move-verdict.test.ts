import { expect, it } from 'vitest'
import { Sighting } from '../../../src/gen/quorate/peer/v1/peer.js'
import {
  judgeMove,
  type ProbedPeer,
  type ProbeResults,
} from '../../../src/node/members/relocation/move-verdict.js'

const url = (id: string, site: string) => `http://${id}.${site}:2380`
/** n1, n2, ... at these sites. An empty one has no address. */
const members = (...sites: string[]) =>
  sites.map((site, at) => {
    const id = `n${at + 1}`
    const peerUrls = site === '' ? [] : [url(id, site)]
    return { id, name: id, peerUrls, isLearner: false, hasJoined: true }
  })
const RECORDED = members('old', 'old', 'old')
const ALL_NEW = members('new', 'new', 'new')

/** By default a member that has stayed, serves, and finds nothing at the former address of n1. */
const peer = (id: string, more: Partial<ProbedPeer> = {}): ProbedPeer => ({
  ...{ id, name: id, isAtListed: true, isAtRecorded: true, waits: false, serves: true },
  ...{ hasAddresses: true, sighting: Sighting.SILENT, members: RECORDED, ...more },
})
const UNLISTED = { isAtListed: false }
const WAITING = { isAtRecorded: false, waits: true, serves: false }

function placeOf(found: Partial<ProbeResults>): string {
  const place = judgeMove({
    ...{ self: RECORDED[0]!, recorded: RECORDED, listed: members('new', 'old', 'old') },
    ...{ atOwn: Sighting.SILENT, peers: [], wasCalled: false, ...found },
  })
  if (place.type !== 'Start') return `${place.type}: ${place.why}`
  return `Start [${place.moves.flatMap(({ peerUrls }) => peerUrls).join()}]`
}

const MOVES = `Start [${url('n1', 'new')}]`
const STAYS = 'Start []'
const EITHER = 'cannot tell a move from a copy'

it.each<[string, Partial<ProbeResults>, string]>([
  ['it answers at its recorded address itself', { atOwn: Sighting.SEEKER }, STAYS],
  ['a peer finds it there', { peers: [peer('n2', { sighting: Sighting.SEEKER })] }, STAYS],
  [
    'a waiting peer finds it at an older address, and has taken the recorded one',
    {
      listed: [ALL_NEW[0]!, { ...RECORDED[1]!, peerUrls: RECORDED[0]!.peerUrls }, ALL_NEW[2]!],
      peers: [peer('n2', { ...WAITING, sighting: Sighting.SEEKER })],
    },
    EITHER,
  ],
  ['a member has called it', { wasCalled: true }, STAYS],
  [
    'a peer has its new address already',
    { peers: [peer('n2', { sighting: Sighting.SEEKER, members: ALL_NEW })] },
    MOVES,
  ],
  ['its original answers', { atOwn: Sighting.ORIGINAL, wasCalled: true }, 'Copy: n1 still runs'],
  [
    'only one peer reaches its original',
    { peers: [peer('n2'), peer('n3', { sighting: Sighting.ORIGINAL })] },
    'Copy: n3 knows n1',
  ],
  [
    'a connection to its former address is still open',
    { peers: [peer('n2'), peer('n3', { sighting: Sighting.UNCLEAR })] },
    'Wait: n1 still answers',
  ],
  [
    'an earlier release answers there',
    { atOwn: Sighting.UNCLEAR, peers: [peer('n2')] },
    'Wait: n1 still answers',
  ],
  ['the others serve without it', { peers: [peer('n2')] }, MOVES],
  ['it completes a majority', { peers: [peer('n2', { serves: false })] }, MOVES],
  ['its list is stale for n3', { listed: members('new', 'old', 'x'), peers: [peer('n2')] }, MOVES],
  ['nobody answers', {}, 'Too few of the listed members answer'],
  [
    'it is a copy in a drill whose original is down',
    { listed: ALL_NEW, peers: [peer('n2', UNLISTED), peer('n3', UNLISTED), peer('n2', WAITING)] },
    EITHER,
  ],
  [
    'it lists only itself',
    { listed: members('new', '', ''), peers: [peer('n2', UNLISTED), peer('n3', UNLISTED)] },
    'Wait',
  ],
  [
    'two of three have moved',
    {
      listed: members('new', 'new', 'old'),
      peers: [peer('n2', WAITING), peer('n3', { serves: false })],
    },
    EITHER,
  ],
  [
    'the others were told that they have moved',
    { listed: ALL_NEW, peers: [peer('n2', { isAtRecorded: false, members: ALL_NEW })] },
    `Start [${url('n1', 'new')},${url('n2', 'new')}]`,
  ],
  ['it was removed', { peers: [peer('n2', { sighting: Sighting.REMOVED })] }, STAYS],
  [
    'it is the copy of a member that was removed',
    { listed: ALL_NEW, peers: [peer('n2', { ...UNLISTED, sighting: Sighting.REMOVED })] },
    'Copy: its cluster has removed',
  ],
])('a member that is listed at another address, if %s', (_, found, expected) => {
  expect(placeOf(found)).toContain(expected)
})
