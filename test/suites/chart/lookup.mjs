// As much of an API server as the function `lookup` of a chart needs.
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { promisify } from 'node:util'

const KINDS = {
  v1: ['ConfigMap', 'Secret', 'PersistentVolumeClaim', 'Pod', 'Service', 'ServiceAccount'],
  'apps/v1': ['StatefulSet'],
  'batch/v1': ['Job', 'CronJob'],
  'networking.k8s.io/v1': ['NetworkPolicy'],
  'policy/v1': ['PodDisruptionBudget'],
  'cert-manager.io/v1': ['Certificate'],
  'monitoring.coreos.com/v1': ['PodMonitor', 'ServiceMonitor', 'PrometheusRule'],
}
const pluralOf = (kind) => `${kind.toLowerCase().replace(/y$/, 'ie')}s`
const pathOf = (apiVersion) => (apiVersion === 'v1' ? '/api/v1' : `/apis/${apiVersion}`)

function discovery() {
  const groups = []
  const answers = {
    '/version': { major: '1', minor: '34', gitVersion: 'v1.34.0' },
    '/api': { versions: ['v1'] },
    '/apis': { groups },
  }
  for (const [groupVersion, kinds] of Object.entries(KINDS)) {
    const [name, version] = groupVersion.split('/')
    if (version !== undefined) groups.push({ name, versions: [{ groupVersion, version }] })
    const resources = kinds.map((kind) => ({ name: pluralOf(kind), kind, namespaced: true }))
    answers[pathOf(groupVersion)] = { groupVersion, resources }
  }
  return answers
}

/** Runs helm against a cluster that has only these objects, in the namespace `shop`. Returns what it prints. */
export async function helmBeside(objects, scratch, args) {
  const answers = discovery()
  answers['/apis/apps/v1/namespaces/shop/statefulsets'] = {
    apiVersion: 'apps/v1',
    kind: 'StatefulSetList',
    items: objects.filter(({ kind }) => kind === 'StatefulSet'),
  }
  for (const object of objects) {
    const { apiVersion, kind, metadata } = object
    answers[`${pathOf(apiVersion)}/namespaces/shop/${pluralOf(kind)}/${metadata.name}`] = object
  }
  const server = createServer((request, response) => {
    const answer = answers[request.url.split('?')[0]]
    response.writeHead(answer === undefined ? 404 : 200, { 'content-type': 'application/json' })
    response.end(answer === undefined ? '' : JSON.stringify(answer))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const file = join(scratch, 'kubeconfig')
  const config = {
    clusters: [{ name: 'c', cluster: { server: `http://127.0.0.1:${server.address().port}` } }],
    contexts: [{ name: 'c', context: { cluster: 'c' } }],
    'current-context': 'c',
  }
  writeFileSync(file, JSON.stringify(config), { mode: 0o600 })
  try {
    const flags = ['--dry-run=server', '--disable-openapi-validation', '--kubeconfig', file]
    return (await promisify(execFile)('helm', [...args, ...flags])).stdout
  } finally {
    server.close()
  }
}
