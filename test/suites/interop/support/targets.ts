/** The clusters that etcd's clients use: ours, and etcd itself as the reference. */
import { keyFileOf, nodeClientOf } from '../../../../src/cli/dev/keys.js'
import { LocalCluster } from '../../../../src/cli/local/cluster.js'
import { Client } from '../../../../src/client/index.js'
import { startGateway, testCluster } from '../../../process/support/cluster.js'
import { startDev } from './dev-cluster.js'

export interface Target {
  readonly endpoints: readonly string[]
  /** Kills the node at this index of `endpoints`. */
  kill(i: number): Promise<void>
  /** Starts it again with its data. */
  revive(i: number): Promise<void>
  close(): Promise<void>
}

export async function startEtcd(nodes = 1): Promise<Target> {
  return targetOf(await LocalCluster.start({ program: 'etcd', nodes }))
}

export async function startRaft(): Promise<Target> {
  return targetOf(await testCluster({ dumpLogsOnFailure: false }))
}

function targetOf(cluster: LocalCluster): Target {
  return {
    endpoints: cluster.endpoints,
    kill: async (i) => void (await cluster.node(`n${i + 1}`).stop('SIGKILL')),
    revive: async (i) => void cluster.node(`n${i + 1}`).start(),
    close: () => cluster.close(),
  }
}

/** A gateway to four replicas, one of which sends its clients wrong replies. */
async function startThroughGateway(): Promise<Target> {
  const dev = await startDev('pbft', 4)
  const client = new Client({ endpoints: dev.endpoints })
  await client.setByzantine(dev.endpoints[3] ?? '', ['wrong-replies'])
  client.close()
  const gateway = await startGateway(dev.dir, keyFileOf(dev.dir, nodeClientOf('n1')))
  const none = () => Promise.reject(new Error('a gateway is one endpoint'))
  return {
    endpoints: [gateway.endpoint],
    kill: none,
    revive: none,
    close: async () => {
      await gateway.close()
      await dev.close()
    },
  }
}

/** Our clusters: every test runs on each. */
export const OURS: readonly (readonly [string, () => Promise<Target>])[] = [
  ['three nodes on Raft', startRaft],
  ['four nodes on PBFT', () => startDev('pbft', 4)],
]

/** The gateway for clients that cannot check replicas themselves. It cannot be killed here. */
export const OURS_AND_GATEWAY: typeof OURS = [
  ...OURS,
  ['a gateway to PBFT with a liar', startThroughGateway],
]
