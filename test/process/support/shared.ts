/**
 * One cluster for all tests of a file or of a `describe`. Before each test every node runs, is connected and
 * has the same state. The logs since then are printed when the test fails.
 */
import { afterAll, beforeAll, beforeEach } from 'vitest'
import type { LocalCluster } from '../../../src/cli/local/cluster.js'
import { type ClusterOptions, dumpLogs, testCluster } from './cluster.js'

export interface Shared {
  /** Available inside a test. */
  readonly cluster: LocalCluster
}

export function sharedCluster(
  options: ClusterOptions = {},
  prepare: (cluster: LocalCluster) => Promise<void> = async () => {},
): Shared {
  let cluster: LocalCluster | null = null
  beforeAll(async () => {
    cluster = await testCluster({ ...options, dumpLogsOnFailure: false })
    await prepare(cluster)
  })
  beforeEach(async ({ onTestFailed }) => {
    onTestFailed(() => dumpLogs(shared.cluster))
    await restore(shared.cluster)
  })
  afterAll(async () => {
    await cluster?.close()
  })
  const shared = {
    get cluster() {
      if (cluster === null) throw new Error('there is no cluster outside the tests')
      return cluster
    },
  }
  return shared
}

/** Clears the logs, starts stopped nodes, heals partitions, and waits until all nodes are equal. */
async function restore(cluster: LocalCluster): Promise<void> {
  for (const node of cluster.nodes) {
    node.log = ''
    if (!node.alive) node.start()
  }
  for (const { name, endpoint } of cluster.nodes) {
    await cluster.until(`an answer of ${name}`, () => cluster.statusOf(name))
    await cluster.client.setPartition(endpoint, [])
  }
  await cluster.converged()
}
