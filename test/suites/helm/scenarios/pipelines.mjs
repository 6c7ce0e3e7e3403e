// The chart as a dependency, as output of `helm template`, and after the chart of the last release.
import assert from 'node:assert/strict'
import { parseAllDocuments, stringify } from 'yaml'
import { until } from '../../kubernetes/until.mjs'
import { Cluster } from '../cluster.mjs'
import { DIGEST, ROOT, versionOf } from '../images.mjs'
import { CHART, podsOf } from '../namespace.mjs'

const VERSION = versionOf(ROOT)
/** The application has the name of its release. With `breaks`, the API server refuses this object. */
const APPLICATION = `apiVersion: v1
kind: Service
metadata: { name: {{ .Release.Name }} }
spec:
  ports: [{ port: {{ if .Values.breaks }}0{{ else }}80{{ end }} }]
`

/** Writes the chart `shop`, which depends on the chart in the `checkout` if there is one. */
function writeParent(namespace, checkout) {
  const dependencies = checkout && [
    { name: 'quorate', version: versionOf(checkout), repository: `file://${checkout}/${CHART}` },
  ]
  namespace.write(
    'shop/Chart.yaml',
    stringify({ apiVersion: 'v2', name: 'shop', version: '1.0.0', dependencies }),
  )
}

export async function dependency(namespace) {
  const cluster = new Cluster(namespace, 'shop-quorate')
  const upgrade = (values) => namespace.sh(`helm upgrade shop ./shop --set ${values}`)
  writeParent(namespace)
  namespace.write('shop/templates/service.yaml', APPLICATION)
  await namespace.sh('helm install shop ./shop')

  writeParent(namespace, ROOT)
  const quorate = {
    insecure: true,
    image: { digest: DIGEST },
    podLabels: { team: 'shop' },
    jobs: { annotations: { team: 'shop' }, podAnnotations: { 'sidecar.istio.io/inject': 'false' } },
    serviceAccount: { create: true },
    networkPolicy: { enabled: true },
  }
  namespace.write('shop/values.yaml', stringify({ quorate }))
  await namespace.follow('As a dependency')
  await cluster.assertWaiting(podsOf(cluster.name, 3))
  await namespace.follow('As a dependency', { text: 'quorate init' })
  const three = await cluster.settled(3)
  assert.equal(await retentionOf(namespace, 'shop-quorate-0'), '5m')

  await cluster.whileWriting(async () => {
    await upgrade('quorate.replicas=4')
    const four = await cluster.settled(4)
    await assert.rejects(upgrade('quorate.replicas=1,breaks=true'), /Service "shop" is invalid/)
    assert.deepEqual(await cluster.settled(4), four, 'a failed upgrade has changed the members')

    await namespace.follow('Shrinking a dependency', {
      edit: (step) => step.replace('pod/shop-quorate-4', ''),
    })
    assert.deepEqual(await cluster.settled(3), three)
  })
}

/** What Argo CD does with the output: it runs the hooks that precede an installation or upgrade, and applies the rest. */
async function sync(namespace, values) {
  const render = () =>
    namespace.sh(`helm template quorate ${CHART} --values values.yaml --set ${values}`)
  const output = await render()
  assert.equal(await render(), output)
  const objects = parseAllDocuments(output).map((document) => document.toJS())
  const hookOf = ({ metadata }) => metadata.annotations?.['helm.sh/hook']
  const apply = (items) =>
    namespace.sh('kubectl apply --filename -', stringify({ apiVersion: 'v1', kind: 'List', items }))
  for (const hook of objects.filter(hookOf)) {
    assert.deepEqual([hook.kind, hookOf(hook)], ['Job', 'pre-upgrade,pre-rollback'])
    await namespace.sh(`kubectl delete job ${hook.metadata.name} --ignore-not-found`)
    await apply([hook])
    const { type } = await until('the hook has ended', async () => {
      const { status } = await namespace.get(`jobs/${hook.metadata.name}`, 'apis/batch/v1')
      return status.conditions.find((one) => ['Complete', 'Failed'].includes(one.type))
    })
    assert.equal(type, 'Complete', 'the hook has failed')
  }
  await apply(objects.filter((one) => !hookOf(one)))
}

export async function rendered(namespace) {
  const cluster = new Cluster(namespace)
  const syncWith = (count) => sync(namespace, `serviceAccount.create=true,replicas=${count}`)
  await syncWith(2)
  await namespace.follow('With Argo CD or helm template', { text: 'create secret' })
  await namespace.follow('With Argo CD or helm template', { text: 'quorate init' })
  await cluster.settled(2)
  await cluster.whileWriting(async () => {
    await syncWith(3)
    const three = await cluster.settled(3)
    await assert.rejects(syncWith(1), /the hook has failed/)
    assert.deepEqual(await cluster.settled(3), three)
    await namespace.sh('kubectl exec quorate-0 -- quorate scale quorate-0')
    await syncWith(1)
    await cluster.settled(1)
  })
  await namespace.loseVolumes('quorate-0')
  await cluster.neverEmpty(async () => {
    await syncWith(1)
    await cluster.assertWaiting(['quorate-0'])
  })
}

export function releasedChart(namespace) {
  const checkout = namespace.kubernetes.released
  const cluster = new Cluster(namespace)
  return fromRelease(namespace, cluster, 3, {
    install: () =>
      namespace.sh(`helm install quorate ${checkout}/${CHART} --set backup.schedule=@yearly`),
    async upgrade() {
      await assert.rejects(cluster.upgrade(''), /as a new release .* insecure=true/)
      await cluster.upgrade('--set insecure=true')
    },
    async afterwards() {
      await namespace.sh('kubectl exec quorate-0 -- quorate upgrade finish')
      // Without `--reuse-values`, the defaults are those of this chart.
      await namespace.sh(
        `helm upgrade quorate ${CHART} --set backup.schedule=@yearly,insecure=true`,
      )
      await cluster.replace('quorate-0', 3)
      await namespace.runJob('now', 'quorate-backup')
    },
  })
}

export function releasedDependency(namespace) {
  const deploy = async (checkout) => {
    writeParent(namespace, checkout)
    await namespace.sh('helm dependency update ./shop')
    const insecure = checkout === ROOT ? ',quorate.insecure=true' : ''
    await namespace.sh(`helm upgrade --install shop ./shop --set quorate.replicas=1${insecure}`)
  }
  return fromRelease(namespace, new Cluster(namespace, 'shop-quorate'), 1, {
    install: () => deploy(namespace.kubernetes.released),
    upgrade: () => deploy(ROOT),
    async afterwards() {
      await namespace.sh('helm uninstall shop')
      await deploy(ROOT)
    },
  })
}

export async function fromRelease(namespace, cluster, count, { install, upgrade, afterwards }) {
  const pod = `${cluster.name}-0`
  const version = async () =>
    (await namespace.sh(`kubectl exec ${pod} -- quorate --version`)).trim()
  const kept = () =>
    namespace.sh(
      'kubectl get pvc,statefulsets,services,secrets --selector !owner --output jsonpath={..metadata.uid}',
    )
  await install()
  const ids = await cluster.settled(count)
  const before = await kept()
  const retention = await retentionOf(namespace, pod)
  assert.equal(await version(), versionOf(namespace.kubernetes.released))
  await cluster.whileWriting(async () => {
    await upgrade()
    assert.deepEqual(await cluster.settled(count), ids)
    assert.equal(await version(), VERSION)
    assert.equal(await kept(), before)
    assert.equal(await retentionOf(namespace, pod), retention)
    await afterwards()
    await cluster.settled(count)
  })
  // A new installation on old claims cannot know their retention, and keeps an hour.
  assert([retention, '1h'].includes(await retentionOf(namespace, pod)))
}

async function retentionOf(namespace, pod) {
  const command = `kubectl exec ${pod} -- printenv QUORATE_AUTO_COMPACTION_RETENTION`
  return (await namespace.sh(command)).trim()
}
