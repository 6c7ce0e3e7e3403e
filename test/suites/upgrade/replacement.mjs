// A member is replaced during an upgrade. The command waits until the last node runs this release.
import { equal } from 'node:assert/strict'
import {
  beginReplacement,
  finishReplacement,
  programOf,
  startAll,
} from '../../released/clusters.mjs'
import { whileClientsWrite } from './writer.mjs'

export async function replaceDuringUpgrade(cluster, { before, now }) {
  const { nodes, names } = cluster
  await startAll(cluster)
  await whileClientsWrite(cluster, before, async () => {
    const replacing = beginReplacement(cluster, now)
    for (const node of nodes) {
      await replacing.logs(`${node.name} runs an earlier`)
      for (const name of names) {
        const { upgrade, configuration } = await cluster.until(name, () => cluster.statusOf(name))
        equal(configuration.members.length, names.length)
        equal(upgrade?.writes ?? '0.1.0', '0.1.0')
      }
      await node.restart({ program: programOf(now) })
    }
    await finishReplacement(cluster, now, replacing)
  })
  await cluster.converged()
}
