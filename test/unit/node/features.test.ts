import { expect, it } from 'vitest'
import {
  type Features,
  featureSet,
  NO_FEATURES,
  SUPPORTED_FEATURES,
} from '../../../src/consensus/features.js'
import type { NodeConfig } from '../../../src/node/config.js'
import { RaftMembership } from '../../../src/node/protocols/raft-membership.js'

/** The node n1, with what its peers n2 and n3 have told about what they can read. */
function nodeWith(readable: { readonly [peer: string]: Features | null }): RaftMembership {
  const address = { host: '10.0.0.1', port: 2380 }
  const config: Partial<NodeConfig> = {
    name: 'n1',
    limits: { commandTimeoutMs: 1_000, requestBytesMax: 1_000 } as NodeConfig['limits'],
    initialCluster: ['n1', 'n2', 'n3'].map((name) => ({ name, address })),
  }
  const communicator = { readableBy: (id: string) => readable[id] ?? null }
  const others = { replica: {}, protocol: {}, life: { atEnd() {} } }
  return new RaftMembership({ name: 'n1', config, communicator, ...others } as never)
}

it('a feature can be enabled once every member has reported that it can read it', () => {
  const users = featureSet(['users'])
  const answer = (n3: Features | null) =>
    nodeWith({ n2: SUPPORTED_FEATURES, n3 }).cannotEnable(users)
  expect(answer(SUPPORTED_FEATURES)).toBeNull()
  expect(answer(NO_FEATURES)).toContain('n3 runs a release before 0.2.0')
  expect(answer(null)).toContain('n3 has not been heard from')
  expect(nodeWith({ n2: SUPPORTED_FEATURES }).cannotEnable(users, 'n3')).toBeNull()
})
