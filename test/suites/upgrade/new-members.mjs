// Members that join an upgraded cluster have new data directories. They must not take the cluster for a new one.
import { equal } from 'node:assert/strict'
import { changeMembers, command, startAll } from '../../released/clusters.mjs'
import { checkWayBack, LAST_FORMATS, restartAll } from './rolling.mjs'

export async function addAfterUpgrade(cluster, builds) {
  const { now } = builds
  await startAll(cluster)
  await restartAll(cluster, now)
  await changeMembers(cluster, now)
  await command(cluster, now, 'put', 'key', 'value')
  for (const name of cluster.names) {
    const { upgrade } = await cluster.until(name, () => cluster.statusOf(name))
    equal(upgrade.formedBy ?? LAST_FORMATS, LAST_FORMATS)
  }
  await checkWayBack(cluster, builds, LAST_FORMATS)
}
