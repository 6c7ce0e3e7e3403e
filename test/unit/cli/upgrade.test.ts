import { expect, it } from 'vitest'
import type { StatusResult } from '../../../src/cli/cluster-view.js'
import { summary, upgradeBlockers, upgradeOf } from '../../../src/cli/commands/upgrade.js'
import { PeerStatus, StatusResponse, UpgradeStatus } from '../../../src/gen/quorate/v1/quorate.js'

const EMPTY = new Uint8Array(0)

function node(name: string, reads: string, peers: Record<string, string> = {}): StatusResult {
  const status = { ...StatusResponse.decode(EMPTY), name, version: reads }
  const upgrade = { ...UpgradeStatus.decode(EMPTY), writes: '0.1.0', reads }
  const heard = Object.entries(peers).map(([peer, of]) => ({
    ...PeerStatus.decode(EMPTY),
    name: peer,
    reads: of,
  }))
  return {
    endpoint: `${name}:1`,
    status: { ...status, peers: heard, upgrade },
  }
}

it.each<[string, StatusResult[], string[]]>([
  ['all members read the same', [node('n1', '0.10.0'), node('n2', '0.10.0')], []],
  [
    'one is older by a number of two digits',
    [node('n1', '0.9.0'), node('n2', '0.10.0')],
    ['n1 runs an earlier release'],
  ],
  [
    'one is known only from its peer, and one is unknown',
    [node('n1', '0.8.0', { n2: '0.8.0', n3: '' })],
    ['n3 has not reported its release'],
  ],
])('an upgrade waits for members that cannot read the newest release: %s', (_, seen, waits) => {
  const upgrade = upgradeOf(seen)
  expect(upgrade === null ? null : upgradeBlockers(upgrade)).toEqual(waits)
})

it.each([
  ['0.8.0', 'The upgrade to 0.8.0 is finished.'],
  ['0.9.0', 'There is nothing left to finish: 0.9.0 has the formats of 0.8.0.'],
])('a finished upgrade names the release that runs: %s', (version, text) => {
  const members = [{ name: 'n1', version, reads: '0.8.0' }]
  const upgrade = { members, writes: '0.8.0', newest: '0.8.0', finished: true, features: [] }
  expect(summary(upgrade)).toBe(`${text} Members of a release before 0.8.0 are refused.`)
})

it('does not take the release of its formats for the one that formed a new cluster', () => {
  const members = [{ name: 'n1', version: '0.9.0', reads: '0.8.0' }]
  const upgrade = { members, writes: '0.1.0', formedBy: '0.8.0', newest: '0.8.0', finished: false }
  expect(summary({ ...upgrade, features: [] })).toMatch(/formed by 0.8.0 or later and needs no/)
})

it('reports nothing if the cluster does not answer', () => {
  expect(upgradeOf([{ endpoint: 'n1:1', error: 'refused' }])).toBeNull()
})

it('names a member that was added by its name, not its id', () => {
  const added = node('6@2', '0.8.0')
  if (!('status' in added)) throw new Error('it answers')
  const seen = [node('n1', '0.8.0'), { ...added, status: { ...added.status, label: 'n2' } }]
  expect(upgradeOf(seen)?.members.map(({ name }) => name)).toEqual(['n1', 'n2'])
})

it.each([
  ['0.10.0', '0.1.0', /^The cluster was formed by 0.10.0 .* Once it is in use.* before 0.10.0.$/],
  ['0.10.0', '0.10.0', /needs no upgrade. Members of a release before 0.10.0 are refused.$/],
  ['0.8.0', '0.1.0', /^Once it is in use.* before 0.8.0.* upgrade finish$/],
  ['0.8.0', '0.8.0', /^Members of a release before 0.8.0 are refused.* upgrade finish$/],
])('a cluster formed by %s that writes %s offers no way further back', (formedBy, writes, text) => {
  const upgrade = { formedBy, writes, reads: '0.10.0', readable: [], finished: writes === '0.10.0' }
  const status = { ...StatusResponse.decode(EMPTY), name: 'n1', version: '0.10.0', upgrade }
  expect(summary(upgradeOf([node('n2', '0.10.0'), { endpoint: 'n1:1', status }])!)).toMatch(text)
})

it('a cluster without the baseline says under which rules it runs', () => {
  const members = [{ name: 'n1', version: '0.10.0', reads: '0.8.0' }]
  const upgrade = { members, writes: '0.5.0', newest: '0.8.0', finished: false, features: [] }
  expect(summary(upgrade)).toMatch(/^The cluster still runs under the rules of 0.5.0.* finish$/)
})
