// Users keep their rights through an upgrade and back. Over Raft the way back to 0.2.0 is open while they use etcd's
// API, and closed once one of them uses `quorate.v1`.
import { deepEqual, equal, rejects } from 'node:assert/strict'
import { EtcdClient } from '../../../dist/client/index.js'
import { FEATURES } from '../../../dist/consensus/features.js'
import {
  enableUsers,
  formatsOf,
  isBefore,
  putAsAnn,
  startAll,
  TIMEOUT_MS,
} from '../../released/clusters.mjs'
import { checkWayBack, restartAll } from './rolling.mjs'

/** More than `--snapshot-count`, so that the release before reads a snapshot of this build. */
const WRITES = 400
const NOT_PERMITTED = 6

export async function upgradeWithUsers(cluster, builds) {
  const { before, now, version } = builds
  const isRaft = cluster.protocol === 'raft'
  const checkRights = async (build) => {
    await putAsAnn(cluster, build, 'ann/key')
    await rejects(putAsAnn(cluster, build, 'count'), { code: NOT_PERMITTED })
  }
  await startAll(cluster)
  const users = await enableUsers(cluster, before)
  const login = isRaft ? { user: { name: 'root', password: 'secret' } } : {}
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
  const used = isRaft ? FEATURES.senders : FEATURES.users
  // From 0.4.0 on, a new cluster has all formats of its release.
  await checkWayBack(cluster, builds, isBefore(version, '0.4.0') ? used : formatsOf(version))
}
