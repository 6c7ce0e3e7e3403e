// Members that join an upgraded cluster have new data directories. They must not take the cluster for a new one.
import { equal } from 'node:assert/strict'
import { changeMembers, command, formatsOf, startAll } from '../../released/clusters.mjs'
import { checkWayBack, restartAll } from './rolling.mjs'

export async function addAfterUpgrade(cluster, builds) {
  const { now, version } = builds
  const formats = formatsOf(version)
  await startAll(cluster)
  await restartAll(cluster, now)
  await changeMembers(cluster, now, version)
  await command(cluster, now, 'put', 'key', 'value')
  for (const name of cluster.names) {
    const { upgrade } = await cluster.until(name, () => cluster.statusOf(name))
    equal(upgrade.formedBy ?? formats, formats)
  }
  await checkWayBack(cluster, builds, formats)
}
