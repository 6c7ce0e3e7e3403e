// Pods and volumes come and go while a majority lives.
import assert from 'node:assert/strict'
import { Cluster } from '../cluster.mjs'
import { CHART, podsOf } from '../namespace.mjs'

export async function lostVolume(namespace) {
  const cluster = new Cluster(namespace)
  await namespace.follow('Install')
  const before = await cluster.settled(3)
  await cluster.whileWriting(async () => {
    await namespace.follow('A lost volume')
    assert.notEqual((await cluster.settled(3))['quorate-2'], before['quorate-2'])
    await cluster.replace(await cluster.leader(), 3)
    // The first pod is the one that a script would let begin a cluster.
    await cluster.replace('quorate-0', 3)
  })
}

/** The operator trusts the pods' readiness, and takes the next volume as soon as the last pod has it. */
export async function renewedVolumes(namespace) {
  const cluster = new Cluster(namespace)
  const before = await cluster.install(3, '--wait')
  const pods = Object.keys(before)
  await cluster.whileWriting(async () => {
    for (const pod of pods) {
      await namespace.sh(`kubectl delete pvc data-${pod} --wait=false`)
      await namespace.sh(`kubectl delete pod ${pod}`)
      await namespace.rolledOut('quorate', 3)
    }
    const after = await cluster.settled(3)
    for (const pod of pods) assert.notEqual(after[pod], before[pod])
  })
}

export async function scaling(namespace) {
  const cluster = new Cluster(namespace)
  const three = await cluster.install(3)
  const staying = podsOf('quorate', 3)
  const uids = namespace.uidsOf(staying)
  const claims = () => namespace.sh('kubectl get pvc --output jsonpath={..uid}')
  await cluster.whileWriting(async () => {
    await namespace.follow('Scale and upgrade')
    const five = await cluster.settled(5)
    const kept = await claims()

    await namespace.sh('kubectl delete pod quorate-4')
    assert.deepEqual(await cluster.settled(5), five, 'a restart has changed the members')

    await assert.rejects(cluster.upgrade('--set replicas=1,storage.size=20Gi'), /Forbidden/)
    assert.deepEqual(await cluster.settled(5), five, 'a failed upgrade has changed the members')

    // The leader is among those that leave.
    await namespace.sh('kubectl exec quorate-0 -- quorate transfer-leader quorate-4')
    const seen = await membersAtDeletions(namespace, cluster, async () => {
      await cluster.upgrade('--set replicas=3')
      assert.deepEqual(await cluster.settled(3), three)
    })
    assert.deepEqual(seen, [staying, staying], 'a pod was deleted before its member had left')
    await cluster.moreWrites()

    await cluster.upgrade('--set replicas=5')
    const again = await cluster.settled(5)
    assert.equal(await claims(), kept)
    for (const pod of ['quorate-3', 'quorate-4']) {
      assert.notEqual(again[pod], five[pod], `${pod} votes as a member that was removed`)
      assert.match(await namespace.sh(`kubectl exec ${pod} -- ls /data/quorate`), /^former-/m)
    }

    await namespace.sh('helm rollback quorate 1')
    assert.deepEqual(await cluster.settled(3), three)
    await cluster.assertCannotBootstrap()
  })
  assert.deepEqual(namespace.uidsOf(staying), uids, 'scaling has replaced pods')
}

/** Returns the names of the members at each moment of `work` at which a pod of theirs was told to stop. */
async function membersAtDeletions(namespace, cluster, work) {
  const { kubelet } = namespace.kubernetes
  const seen = []
  const look = ({ metadata }) => {
    if (metadata.namespace !== namespace.name || metadata.labels.app !== cluster.name) return
    seen.push(cluster.members('quorate-0').then((all) => all.map(({ name }) => name), String))
  }
  kubelet.on('delete', look)
  await work().finally(() => kubelet.off('delete', look))
  return Promise.all(seen)
}

/** A new image, a killed leader, all pods at once, and a new release on the same volumes: the members stay the same. */
export async function rollingUpgrade(namespace) {
  const cluster = new Cluster(namespace)
  const ids = await cluster.install(3)
  const pods = Object.keys(ids)
  const isUnchanged = async () => {
    assert.deepEqual(await cluster.settled(3), ids)
    await cluster.moreWrites()
  }
  await cluster.whileWriting(async () => {
    await cluster.upgrade('--set image.tag=next')
    await isUnchanged()
    for (const pod of pods)
      assert.equal(namespace.pod(pod).object.spec.containers[0].image, 'quorate:next')

    await namespace.crash(await cluster.leader())
    await isUnchanged()

    await namespace.sh(`kubectl delete pod ${pods.join(' ')}`)
    await isUnchanged()

    await namespace.sh('helm uninstall quorate')
    await namespace.sh(`helm install quorate ${CHART} --values values.yaml`)
    await isUnchanged()
  })
}
