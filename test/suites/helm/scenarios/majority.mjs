// Empty pods that reach no majority of their cluster must wait, however many they are.
import assert from 'node:assert/strict'
import { Cluster } from '../cluster.mjs'

export async function twoOfThree(namespace) {
  const cluster = new Cluster(namespace)
  await cluster.install(3)
  await cluster.whileWriting(async () => {
    await loseMajority(namespace, cluster, ['quorate-0', 'quorate-1'], 'quorate-2')
    await namespace.follow('A lost majority')
    const ids = await cluster.settled(3)
    await cluster.moreWrites()
    // The survivor must not begin yet another cluster.
    await namespace.crash('quorate-2')
    assert.deepEqual(await cluster.settled(3), ids)
  })
}

/** The first revision has the Job that formed the cluster, and a rollback runs it again. */
export async function allLost(namespace) {
  const cluster = new Cluster(namespace)
  await cluster.install(1)
  await cluster.whileWriting(() => cluster.upgrade(''))
  await namespace.loseVolumes('quorate-0')
  await cluster.neverEmpty(async () => {
    assert.match(await cluster.upgrade(''), /quorate init/)
    await namespace.sh('helm rollback quorate 1')
    await namespace.sh('kubectl wait job/quorate-init --for condition=complete --timeout 5m')
    await cluster.assertWaiting(['quorate-0'])
  })
}

/** The three were once the whole cluster, and they are a majority of the five. */
export async function firstThreeOfFive(namespace) {
  const cluster = new Cluster(namespace)
  await cluster.install(3)
  await cluster.whileWriting(async () => {
    await cluster.upgrade('--set replicas=5')
    await cluster.settled(5)
    await withBootstrapLeftOn(namespace, () =>
      loseMajority(namespace, cluster, ['quorate-0', 'quorate-1', 'quorate-2'], 'quorate-4'),
    )
    await namespace.follow('A lost majority', {
      edit: (step) => step.replaceAll('quorate-2', 'quorate-4'),
    })
    await namespace.follow('A lost volume', {
      edit: (step) => step.replaceAll('quorate-2', 'quorate-3'),
    })
    await cluster.settled(5)
  })
}

/** The first pod has once formed the cluster alone. It is wiped while the others are down. */
export async function grownFromOne(namespace) {
  const cluster = new Cluster(namespace)
  await cluster.install(1)
  await cluster.whileWriting(async () => {
    await cluster.upgrade('--set replicas=3')
    const { 'quorate-0': lost, ...others } = await cluster.settled(3)
    await withBootstrapLeftOn(namespace, async () => {
      for (const pod of Object.keys(others)) await namespace.pod(pod).powerOff()
      await namespace.loseVolumes('quorate-0')
      await cluster.assertWaiting(['quorate-0'])
    })
    await namespace.sh('kubectl delete pod quorate-1 quorate-2')
    const { 'quorate-0': added, ...after } = await cluster.settled(3)
    assert.notEqual(added, lost)
    assert.deepEqual(after, others)
  })
}

/** The worst case: an operator has forgotten to take the setting away. */
async function withBootstrapLeftOn(namespace, work) {
  await namespace.sh('kubectl create configmap quorate-setup --from-literal=QUORATE_BOOTSTRAP=true')
  await work()
  await namespace.sh('kubectl delete configmap quorate-setup')
}

/** Only the last writes, which had not reached the survivor, may be missing afterwards. */
async function loseMajority(namespace, cluster, lost, survivor) {
  const certain = cluster.acknowledged.length
  await cluster.checkWrites(survivor)
  await namespace.loseVolumes(...lost)
  await cluster.assertWaiting(lost)
  const received = await cluster.stored(survivor, { serializable: true })
  cluster.acknowledged = cluster.acknowledged.filter((key, i) => i < certain || received.has(key))
}
