// The plain manifest, and the two ways from that of the last release.
import assert from 'node:assert/strict'
import { COMMITS } from '../../upgrade/releases.mjs'
import { Cluster } from '../cluster.mjs'
import { run } from '../command.mjs'
import { RELEASED, ROOT } from '../images.mjs'
import { checkServiceNames } from './access.mjs'

export async function plainManifest(namespace) {
  const cluster = new Cluster(namespace)
  await namespace.follow("Without Helm's hooks")
  await cluster.settled(3)
  await cluster.whileWriting(async () => {
    await checkServiceNames(namespace, 'quorate')
    await cluster.replace('quorate-0', 3)
  })
}

export function releasedToChart(namespace) {
  return fromReleased(namespace, 'helm install', async (cluster) => {
    await cluster.upgrade('--set replicas=5')
    await cluster.settled(5)
  })
}

export function releasedToManifest(namespace) {
  return fromReleased(namespace, 'kubectl apply')
}

async function fromReleased(namespace, text, afterwards) {
  const cluster = new Cluster(namespace)
  const manifest = await run('git', ['show', `${COMMITS[RELEASED]}:deploy/kubernetes.yaml`], {
    cwd: ROOT,
  })
  const version = async () =>
    (await namespace.sh('kubectl exec quorate-0 -- quorate --version')).trim()
  // Its pods do not meet the restricted profile. Those that replace them have to.
  await namespace.enforce('baseline')
  await namespace.sh('kubectl apply --filename -', manifest)
  const ids = await cluster.settled(3)
  await namespace.enforce('restricted')
  assert.equal(await version(), RELEASED)
  await cluster.whileWriting(async () => {
    await namespace.follow(`From the manifest of ${RELEASED}`, { text })
    assert.deepEqual(await cluster.settled(3), ids)
    assert.notEqual(await version(), RELEASED)
    for (const pod of Object.keys(ids))
      assert.doesNotMatch(await namespace.sh(`kubectl exec ${pod} -- env`), /PEER_AUTH=optional/)
    await cluster.replace('quorate-0', 3)
    await afterwards?.(cluster)
  })
}
