// Users keep their permissions through an upgrade and back, also one that this build has added.
import { deepEqual, equal, rejects } from 'node:assert/strict'
import { EtcdClient } from '../../../dist/client/index.js'
import { enableUsers, putAsAnn, startAll, TIMEOUT_MS } from '../../released/clusters.mjs'
import { checkWayBack, LAST_FORMATS, ROOT_USER, restartAll } from './rolling.mjs'

/** More than `--snapshot-count`, so that the release before reads a snapshot of this build. */
const WRITES = 400
const NOT_PERMITTED = 6

export async function upgradeWithUsers(cluster, builds) {
  const { before, now } = builds
  const isRaft = cluster.protocol === 'raft'
  const checkRights = async (build) => {
    await putAsAnn(cluster, build, 'ann/key')
    await rejects(putAsAnn(cluster, build, 'count'), { code: NOT_PERMITTED })
  }
  await startAll(cluster)
  const users = await enableUsers(cluster, before)
  const login = isRaft ? { user: ROOT_USER } : {}
  const root = new EtcdClient({
    endpoints: cluster.endpoints,
    requestTimeoutMs: TIMEOUT_MS,
    ...login,
  })
  try {
    await restartAll(cluster, now)
    // Over PBFT a name is a public key.
    const added = 'ab'.repeat(32)
    await root.userAdd(added, isRaft ? 'hers' : null)
    for (let i = 1; i <= WRITES; i++) await root.put('count', String(i))
    await restartAll(cluster, before)
    await checkRights(before)
    equal(String((await root.get('count')).value), String(WRITES))
    deepEqual((await root.userList()).users, [...users, added].sort())

    await restartAll(cluster, now)
    await checkRights(now)
    await root.authDisable()
  } finally {
    root.close()
  }
  await checkWayBack(cluster, builds, LAST_FORMATS)
}
