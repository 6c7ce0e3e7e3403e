// A cluster that has healed by auto-join keeps its members through an upgrade and back, and heals with mixed builds.
import { deepEqual, equal, notDeepEqual } from 'node:assert/strict'
import { formAndHeal, loseDisk, voters } from '../../released/clusters.mjs'
import { restartAll } from './rolling.mjs'

export async function upgradeHealed(cluster, { before, now }) {
  let ids = await formAndHeal(cluster, before)
  // A node of each build joins members of the other.
  for (const [members, newcomer] of [
    [now, before],
    [before, now],
  ]) {
    await restartAll(cluster, members)
    deepEqual(await voters(cluster), ids)
    const healed = await loseDisk(cluster, 'n1', newcomer)
    notDeepEqual(healed, ids)
    ids = healed
  }
  await restartAll(cluster, now)
  deepEqual(await voters(cluster), ids)
  equal(String((await cluster.client.get('count')).value), '30')
}
