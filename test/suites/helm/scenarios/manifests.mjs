// The plain manifest, and the two ways from that of 0.3.0.
import assert from 'node:assert/strict'
import { until } from '../../kubernetes/until.mjs'
import { COMMITS } from '../../upgrade/releases.mjs'
import { Cluster } from '../cluster.mjs'
import { run } from '../command.mjs'
import { RELEASED, ROOT } from '../images.mjs'
import { checkServiceNames } from './access.mjs'

export async function plainManifest(namespace) {
  const cluster = new Cluster(namespace)
  await namespace.follow('The plain manifest')
  await cluster.settled(3)
  await cluster.whileWriting(async () => {
    await checkServiceNames(namespace, 'quorate')
    await cluster.replace('quorate-0', 3)
  })
}

/** The pods of this namespace have no IPv4 address. Its Services get the family that such a cluster would give them. */
export async function ipv6(namespace) {
  const edit = (step) =>
    step.replace(
      /kubectl apply --filename (\S+)/,
      "sed 's/^  ports:/  ipFamilies: [IPv6]\\n&/' $1 | kubectl apply --filename -",
    )
  const cluster = new Cluster(namespace)
  await namespace.follow('The plain manifest', { edit })
  await cluster.settled(3)
  assert.equal(await namespace.sh('kubectl exec quorate-0 -- ip -4 address show dev eth0'), '')
  await cluster.whileWriting(() => cluster.replace('quorate-0', 3))
  await namespace.sh('kubectl delete statefulset quorate')

  await namespace.follow('An application with embedded nodes', { edit })
  await namespace.rolledOut('visits', 3)
  const url = `http://visits.${namespace.name}.svc:8080/page`
  const answer = await until('the Service answers', () => fetch(url, { method: 'POST' }))
  assert.equal(await answer.text(), '1\n')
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
