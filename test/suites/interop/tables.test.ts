import { afterAll, beforeAll, describe } from 'vitest'
import { EtcdClient } from '../../../src/client/index.js'
import { openTables } from '../../../src/tables/index.js'
import { tablesContract } from '../../support/tables-contract.js'
import { startEtcd, type Target } from './support/targets.js'

describe('tables on three members of etcd', () => {
  let etcd: Target
  let client: EtcdClient
  beforeAll(async () => {
    etcd = await startEtcd(3)
    client = new EtcdClient({ endpoints: etcd.endpoints })
  })
  afterAll(() => {
    client.close()
    return etcd.close()
  })
  tablesContract((layout, options) => openTables(client, layout, options))
})
