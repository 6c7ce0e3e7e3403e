// An operator gives wrong values. The chart refuses them, or there is a way back.
import assert from 'node:assert/strict'
import { until } from '../../kubernetes/until.mjs'
import { Cluster } from '../cluster.mjs'

const DELETE_PODS = 'kubectl delete pod --selector app=quorate'

/** Both ways out of a failed installation take away the permission to form a cluster. */
export async function failedInstall(namespace) {
  const cluster = new Cluster(namespace)
  const fail = () =>
    assert.rejects(cluster.install(3, '--set image.tag=missing --timeout 10s'), /post-install/)
  await fail()
  await namespace.sh('helm uninstall quorate')
  await cluster.assertCannotBootstrap()
  await fail()
  const notes = await cluster.upgrade('--set image.tag=next')
  await cluster.assertCannotBootstrap()
  await namespace.sh(DELETE_PODS)
  await cluster.initAsIn(notes)
  await cluster.settled(3)
}

/** A cluster that a wrong value has brought down cannot be scaled, but it can be rolled back. */
export async function failedUpgrade(namespace) {
  const cluster = new Cluster(namespace)
  const ids = await cluster.install(3)
  await cluster.whileWriting(async () => {
    await assert.rejects(cluster.upgrade('--set tls.secret=tls'), /cannot turn TLS on or off/)
    await assert.rejects(
      new Cluster(namespace, 'second').install(3, '--set fullnameOverride=quorate'),
      /already exists/,
    )
    await cluster.upgrade('--set clusterSecret=missing')
    await namespace.sh(DELETE_PODS)
    // Its job goes on waiting after helm has given up, and must not shrink the cluster once that is back.
    await assert.rejects(cluster.upgrade('--set replicas=1 --timeout 10s'), /pre-upgrade/)
    assert.equal((await namespace.get('statefulsets/quorate', 'apis/apps/v1')).spec.replicas, 3)
    await namespace.sh('helm rollback quorate 1')
    await namespace.sh(DELETE_PODS)
    assert.deepEqual(await cluster.settled(3), ids)
  })
}

/** A backup that does not exist gives no empty cluster. The right one is in a claim that only one node can mount. */
export async function failedRestore(namespace) {
  const cluster = new Cluster(namespace)
  const deleteClaims = () => namespace.sh('kubectl delete pvc --selector app=quorate')
  const from = '--set restore.from=quorate-backups'
  await cluster.install(1, '--set backup.schedule=@yearly,backup.accessMode=ReadWriteOnce')
  await cluster.whileWriting(() => cluster.moreWrites())
  await namespace.runJob('now', 'quorate-backup')
  await namespace.sh('helm uninstall quorate')
  await assert.rejects(cluster.install(1, from), /needs empty members/)
  await deleteClaims()
  await cluster.neverEmpty(async () => {
    await assert.rejects(cluster.install(1, `${from}/missing.db --timeout 10s`), /post-install/)
    await until(
      'init fails',
      async () => (await namespace.get('jobs/quorate-init', 'apis/batch/v1')).status.failed > 0,
    )
    await namespace.sh('helm uninstall quorate')
    await deleteClaims()
    await cluster.install(1, from)
    await cluster.upgrade('--set restore.from=')
    await cluster.upgrade('--set replicas=3')
    await cluster.settled(3)
  })
}
