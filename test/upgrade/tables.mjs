// Rows and jobs in each state pass from a service of the release to one of this build, and back.
import { command, runTables, startAll } from '../released/clusters.mjs'
import { restartAll } from './rolling.mjs'

export async function upgradeTables(cluster, { before, now }) {
  const place = cluster.endpoints.join()
  await startAll(cluster)
  await runTables(before, 'write', place)
  await restartAll(cluster, now)
  await runTables(now, 'resume', place)

  await command(cluster, now, 'del', '/tables/', '--prefix')
  await runTables(now, 'write', place)
  await restartAll(cluster, before)
  await runTables(before, 'resume', place)
}
