// The plain manifest, also applied over that of the last release.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { until } from '../../kubernetes/until.mjs'
import { Cluster } from '../cluster.mjs'
import { checkServiceNames } from './access.mjs'
import { fromRelease } from './pipelines.mjs'

/** The command in the manifest's header that accepts its open port. */
const [ACCEPT] = /kubectl create configmap .*/.exec(
  readFileSync(new URL('../../../../deploy/kubernetes.yaml', import.meta.url), 'utf8'),
)

function install(namespace, edit) {
  return namespace.follow('The plain manifest', { text: 'kubectl apply', edit })
}

export async function plainManifest(namespace) {
  const cluster = new Cluster(namespace)
  await namespace.sh(ACCEPT)
  await install(namespace)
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
  await namespace.sh(ACCEPT)
  await install(namespace, edit)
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

export function releasedManifest(namespace) {
  const cluster = new Cluster(namespace)
  const edit = (step) => step.replace('deploy/', `${namespace.kubernetes.released}/deploy/`)
  return fromRelease(namespace, cluster, 3, {
    install: () => install(namespace, edit),
    // An operator who misses the step has one waiting pod, and the other two serve.
    async upgrade() {
      await namespace.sh('kubectl apply --filename deploy/kubernetes.yaml')
      await until('the new pod names the ConfigMap', async () => {
        const status = await namespace.sh('kubectl get pod quorate-2 --output jsonpath={.status}')
        return status.includes('quorate-insecure')
      })
      await cluster.moreWrites()
      await namespace.sh(ACCEPT)
    },
    afterwards: () => cluster.replace('quorate-0', 3),
  })
}
