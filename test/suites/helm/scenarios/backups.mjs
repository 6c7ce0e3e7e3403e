// Backups on a schedule, and new clusters from them.
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { until } from '../../kubernetes/until.mjs'
import { Cluster } from '../cluster.mjs'
import { folderOfClaim } from '../kubelet/provisioner.mjs'
import { podsOf } from '../namespace.mjs'

export async function backups(namespace) {
  const cluster = new Cluster(namespace)
  const restored = new Cluster(namespace, 'restored')
  await cluster.install(3, '--set backup.keep=2')
  let saved = []
  await cluster.whileWriting(async () => {
    saved = await saveThreeBackups(namespace, cluster)
    await namespace.follow('Backups', { text: 'backup.db' })
    await namespace.sh('kubectl exec quorate-0 -- tee /data/backup.db < backup.db > /dev/null')
    await namespace.sh('kubectl exec quorate-0 -- quorate snapshot status /data/backup.db')
  })
  const { header: old } = await cluster.withClient((client) =>
    client.put('late', 'after all backups'),
  )
  const assertRestored = async (one) => {
    await one.settled(3)
    await one.assertCannotBootstrap()
    const { header, kvs } = await one.withClient((client) => client.range('late'))
    assert.deepEqual(kvs, [])
    assert.ok(header.revision > old.revision, 'the revision has gone back')
    assert.notEqual(header.clusterId, old.clusterId)
  }

  restored.acknowledged = [...saved]
  await restored.neverEmpty(() => namespace.follow('Restore', { text: 'install restored' }))
  await assertRestored(restored)
  await restored.whileWriting(async () => {
    // The pod that has restored the backup must not do so again.
    await restored.replace('restored-0', 3)
    await namespace.follow('Restore', { text: 'upgrade restored' })
    await restored.settled(3)
  })
  await namespace.sh('helm uninstall restored')

  // The same client goes on writing from the loss of all volumes until after the restore.
  await cluster.whileWriting(async () => {
    await namespace.loseVolumes(...podsOf('quorate', 3))
    await cluster.assertWaiting(podsOf('quorate', 3))
    cluster.acknowledged = [...saved]
    await namespace.follow('Restore', { text: 'helm uninstall' })
    await assertRestored(cluster)
  })
}

/** Two by hand and one by the clock, of which two are kept. Returns the writes that the newest must contain. */
async function saveThreeBackups(namespace, cluster) {
  await namespace.follow('Backups')
  const { path } = await folderOfClaim(namespace.kubernetes.api, namespace.name, 'quorate-backups')
  const files = () => readdirSync(path).filter((name) => name !== 'lost+found')
  const [oldest] = files()
  await namespace.runJob('second-backup', 'quorate-backup')
  assert.equal(files().length, 2)

  await cluster.moreWrites()
  const saved = [...cluster.acknowledged]
  const jobs = async () => (await namespace.get('jobs', 'apis/batch/v1')).items
  await cluster.upgrade("--set backup.schedule='* * * * *'")
  await until('the CronJob starts a job', async () =>
    (await jobs()).some(({ metadata }) => metadata.name.startsWith('quorate-backup-')),
  )
  await cluster.upgrade('--set backup.schedule=@yearly')
  await until('all jobs have succeeded', async () =>
    (await jobs()).every(({ status }) => status.succeeded),
  )
  assert.equal(files().length, 2, `the backups are ${files()}`)
  assert.ok(!files().includes(oldest), 'the oldest backup was kept')
  return saved
}
