/** What commands make of the reports of four PBFT replicas, of which n1 is faulty. */
import { expect, it } from 'vitest'
import { EMPTY } from '../../../src/base/bytes.js'
import { withVerifiedNames } from '../../../src/cli/agreement.js'
import { MemberNames, successfulStatuses } from '../../../src/cli/cluster-view.js'
import { fileOf } from '../../../src/cli/commands/incident-save.js'
import { upgradeOf } from '../../../src/cli/commands/upgrade.js'
import { agreedList } from '../../../src/cli/replica-list.js'
import { PeerStatus, StatusResponse } from '../../../src/gen/quorate/v1/quorate.js'
import { fileNameOf } from '../../../src/node/status/incident-folder.js'

const NAMES = ['n1', 'n2', 'n3', 'n4']
const cluster = {
  clusterId: 'c',
  replicas: NAMES.map((name) => ({ name, publicKey: EMPTY })),
  endpoints: new Map(NAMES.map((name) => [name, `${name}:1`])),
}
const upgrade = {
  reads: '0.5.0',
  writes: '0.4.0',
  finished: false,
  readable: ['upgrade', 'reserve'],
}

function seenWith(lie: Partial<StatusResponse>) {
  return NAMES.map((name) => ({
    endpoint: `${name}:1`,
    status: { ...StatusResponse.decode(EMPTY), name, upgrade, ...(name === 'n1' && lie) },
  }))
}

it('drops a status under the name of another replica', () => {
  const seen = withVerifiedNames(seenWith({ name: 'n2' }), cluster)
  expect(successfulStatuses(seen).map(({ endpoint }) => endpoint)).toEqual(['n2:1', 'n3:1', 'n4:1'])
})

it('ignores members and labels that one replica invents', () => {
  const peers = ['n2', 'n9', 'n9'].map((name) => ({
    ...PeerStatus.decode(EMPTY),
    name,
    label: 'x',
  }))
  expect(new MemberNames(withVerifiedNames(seenWith({ peers, label: 'y' }), cluster)).all).toEqual(
    NAMES,
  )
})

it.each([
  { finished: true, writes: '0.5.0', formedBy: '0.5.0' },
  { finished: true, reads: '9.0.0' },
  { readable: ['upgrade', 'invented'] },
])('takes the state of an upgrade from f+1 replicas, against %j', (lie) => {
  const { members: _, ...facts } = upgradeOf(seenWith({ upgrade: { ...upgrade, ...lie } }), 2)!
  expect(facts).toEqual({
    newest: '0.5.0',
    writes: '0.4.0',
    finished: false,
    features: upgrade.readable,
  })
})

it('lists the members and addresses that f+1 replicas list', () => {
  const list = (names: string[], host = 'true') => ({
    header: undefined,
    members: names.map((name) => ({
      ID: name.slice(1),
      name,
      peerURLs: [host],
      clientURLs: [host, name],
      isLearner: false,
    })),
  })
  for (const lie of [list(NAMES, 'false'), list(['n1']), list([...NAMES, 'n5'])]) {
    const { members } = agreedList([list(NAMES), lie, list(NAMES)], 2)
    expect(members).toEqual(list(NAMES).members)
  }
  expect(() => agreedList([list(['n1']), list(NAMES)], 2)).toThrow('different members')
})

it('saves no recording under the name of another replica', () => {
  const name = fileNameOf(0, 'saved', 'n2')
  expect([fileOf('n2', name), fileOf('n1', name)]).toEqual([name, `from-n1-${name}`])
})
