import { afterAll, beforeAll, describe } from 'vitest'
import type { LocalCluster } from '../../src/cli/local/cluster.js'
import { EtcdClient } from '../../src/client/index.js'
import { openTables } from '../../src/tables/index.js'
import { tablesContract } from '../support/tables-contract.js'
import { testCluster } from './support/cluster.js'

describe.each(['raft', 'pbft'] as const)('tables over a client: %s', (protocol) => {
  let cluster: LocalCluster
  let client: EtcdClient
  beforeAll(async () => {
    cluster = await testCluster({ protocol, electionTimeoutMs: 2_000, dumpLogsOnFailure: false })
    client = new EtcdClient({ endpoints: cluster.endpoints })
  })
  afterAll(() => {
    client.close()
    return cluster.close()
  })
  tablesContract((layout, options) => openTables(client, layout, options))
})
