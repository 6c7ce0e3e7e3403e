// `.ci/long chart`: lints and renders variants of the chart, without Kubernetes. It needs helm, or micromamba to install
// it. test/helm runs the chart.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { test } from 'node:test'
import { parse, parseAllDocuments } from 'yaml'
import { onPath } from '../../scripts/on-path.mjs'
import { install } from '../kubernetes/launch.mjs'
import { helmBeside } from './lookup.mjs'

const CHART = 'deploy/helm/quorate'
const scratch = mkdtempSync(join(tmpdir(), 'quorate-chart-'))
process.once('exit', () => rmSync(scratch, { recursive: true, force: true }))
if (onPath('helm') === undefined)
  process.env.PATH += delimiter + install({ 'kubernetes-helm': ['helm'] }, join(scratch, 'helm'))

/** Returns stdout, and throws with all output if the command fails. */
function run(program, args, env = process.env) {
  const { status, stdout, stderr } = spawnSync(program, args, { encoding: 'utf8', env })
  assert.equal(status, 0, stdout + stderr)
  return stdout
}

/** The values go through a file, where helm reads numbers as floats, as it does with `--reuse-values`. */
function argumentsOf(args, values) {
  const file = join(scratch, 'values.json')
  writeFileSync(file, JSON.stringify(values))
  return [...args, CHART, '--namespace', 'shop', '--values', file]
}

const helm = (args, values) => run('helm', argumentsOf(args, values))
const render = (values, ...flags) => objectsOf(helm(['template', ...flags, 'q'], values))

async function renderBeside(object, values, ...flags) {
  const args = argumentsOf(['template', ...flags, 'q'], values)
  return objectsOf(await helmBeside(object, scratch, args))
}

function objectsOf(text) {
  return parseAllDocuments(text).map((document) => {
    assert.deepEqual(document.errors, [])
    return document.toJS()
  })
}

const find = (objects, kind) => objects.find((one) => one.kind === kind)
const podOf = ({ spec }) => (spec?.jobTemplate?.spec ?? spec)?.template
const hookOf = ({ metadata }) => metadata.annotations?.['helm.sh/hook']

/** The variables of q-0 at the installation. */
function variablesOf(objects) {
  const [{ env }] = podOf(find(objects, 'StatefulSet')).spec.containers
  const maps = objects.filter(({ kind }) => kind === 'ConfigMap').map(({ data }) => data)
  const all = Object.assign({ QUORATE_NAME: 'q-0', NAMESPACE: 'shop' }, ...maps)
  for (const { name, value } of env)
    if (value !== undefined) all[name] = value.replace(/\$\((\w+)\)/g, (_, other) => all[other])
  return all
}

function writeSecrets() {
  const pki = join(scratch, 'pki')
  run(process.execPath, ['bin/quorate.js', 'pki', '--protocol=raft', '--nodes=q-0', '--dir', pki])
  for (const folder of ['cluster', 'tls', 'root']) mkdirSync(join(scratch, folder))
  const files = {
    'cluster/secret': 'cluster.secret',
    'root/password': 'cluster.secret',
    'tls/ca.crt': 'ca.crt',
    'tls/tls.crt': 'q-0.crt',
    'tls/tls.key': 'q-0.tls.key',
  }
  for (const [to, from] of Object.entries(files)) copyFileSync(join(pki, from), join(scratch, to))
}
writeSecrets()

const backup = { schedule: '0 3 * * *' }
const VARIANTS = {
  defaults: {},
  'one member': {
    replicas: 1,
    disruptionBudget: false,
    spread: { nodes: 'none', zones: 'none' },
    resources: null,
  },
  'cert-manager': { tls: { issuerRef: { name: 'ca' } }, backup, monitoring: { enabled: true } },
  'TLS with users': {
    tls: { secret: 'own', clientAuth: false },
    rootPasswordSecret: 'root',
    backup,
  },
  'TLS for everybody': { tls: { secret: 'own', clientAuth: false } },
  'a restore': { restore: { from: 'old/monday.db' }, backup: { ...backup, existingClaim: 'old' } },
  'a take-over': { peerAuth: 'optional', compaction: { retention: 0 } },
  'no hooks': { hooks: false, bootstrap: true, clusterSecret: 'own' },
  tuned: {
    replicas: 9,
    spread: { nodes: 'required', zones: 'required' },
    compaction: { mode: 'revision', retention: 5_000_000 },
    image: { pullSecrets: ['registry'] },
    storage: { className: 'fast' },
    nodeSelector: { disk: 'ssd' },
    tolerations: [{ operator: 'Exists' }],
    env: { QUORATE_HOST_WHITELIST: '*' },
  },
}

for (const [name, values] of Object.entries(VARIANTS))
  test(`${name}: passes the lint, has restricted pods, and configures a valid node`, () => {
    helm(['lint', '--strict'], values)
    const objects = render(values)
    for (const object of objects.filter(podOf)) {
      const { metadata, spec } = podOf(object)
      const [{ securityContext, volumeMounts = [], env }] = spec.containers
      assert.equal(metadata.labels.app, object.kind === 'StatefulSet' ? 'q' : undefined)
      assert.equal(spec.enableServiceLinks, false)
      assert.equal(spec.securityContext.runAsNonRoot, true)
      assert.equal(spec.securityContext.seccompProfile.type, 'RuntimeDefault')
      assert.equal(securityContext.allowPrivilegeEscalation, false)
      assert.deepEqual(securityContext.capabilities, { drop: ['ALL'] })
      assert.equal(new Set(env.map((one) => one.name)).size, env.length)
      for (const { value } of env.filter((one) => one.value?.startsWith('/')))
        assert.ok(
          volumeMounts.some(({ mountPath }) => value.startsWith(mountPath)),
          value,
        )
      for (const mount of volumeMounts.filter((one) => one.name !== 'data'))
        assert.ok(
          spec.volumes.some((one) => one.name === mount.name),
          mount.name,
        )
    }
    const placed = Object.entries(variablesOf(objects)).map(([key, value]) => [
      key,
      value.replace(/^\/(etc\/quorate|data|backups)/, scratch),
    ])
    run(process.execPath, ['bin/quorate.js', 'serve', '--check-config'], Object.fromEntries(placed))
  })

for (const [values, reason] of [
  [{ replicas: 0 }, /replicas/],
  [{ replicaCount: 3 }, /replicaCount/],
  [{ backup: { schedule: 'daily' } }, /schedule/],
  [{ backup: { keep: 0 } }, /keep/],
  [{ restore: { from: '/backups' } }, /from/],
  [{ tls: { issuerRef: { kind: 'Issuer' } } }, /issuerRef/],
  [{ compaction: { mode: 'revision' } }, /number of revisions/],
  [{ bootstrap: true }, /only for hooks=false/],
  [{ hooks: false }, /needs clusterSecret/],
  [{ fullnameOverride: 'a.b' }, /no dot/],
  [{ peerAuth: 'optional', tls: { secret: 'own' } }, /cannot go with/],
])
  test(`refuses ${JSON.stringify(values)}`, () => assert.throws(() => render(values), reason))

test('the manifest and the versions are current', () => {
  run(process.execPath, ['scripts/chart.mjs', '--check'])
  const { version } = JSON.parse(readFileSync('package.json', 'utf8'))
  const chart = parse(readFileSync(`${CHART}/Chart.yaml`, 'utf8'))
  assert.deepEqual([chart.version, chart.appVersion], [version, version])
  for (const path of ['docs/helm.md', 'examples/statefulset/Dockerfile'])
    assert.ok(readFileSync(path, 'utf8').includes(`quorate:${version}`), path)
  assert.doesNotMatch(readFileSync('deploy/kubernetes.yaml', 'utf8'), /kind: Secret|BOOTSTRAP:/)
})

test('only a hook of the installation lets members form or restore a cluster', () => {
  const permitting = (...args) =>
    render(...args)
      .filter((one) => /BOOTSTRAP|RESTORE/.test(JSON.stringify(one)))
      .map(hookOf)
  assert.deepEqual(permitting(VARIANTS['a restore']), ['pre-install'])
  assert.deepEqual(permitting(VARIANTS['a restore'], '--is-upgrade'), [])
  assert.deepEqual(permitting(VARIANTS['a take-over']), [])
})

test('only a new release gets the short retention', async () => {
  const of = (objects) => {
    const all = variablesOf(objects)
    return [all.QUORATE_AUTO_COMPACTION_RETENTION, all.QUORATE_COMPACT_WHEN_FULL]
  }
  assert.deepEqual(of(render({})), ['5m', 'true'])
  assert.deepEqual(of(render({ compaction: { whenFull: false } })), ['5m', 'false'])
  assert.deepEqual(of(render({ compaction: { retention: 0 } })), ['0', undefined])
  assert.deepEqual(of(render({}, '--is-upgrade')), ['1h', undefined])
  assert.deepEqual(of(render(VARIANTS['no hooks'])), ['1h', undefined])

  const upgraded = async (before, values = {}) =>
    of(await renderBeside(find(render(before), 'StatefulSet'), values, '--is-upgrade'))
  assert.deepEqual(await upgraded({}), ['5m', 'true'])
  assert.deepEqual(await upgraded({ compaction: { retention: '1h' } }), ['1h', undefined])
  assert.deepEqual(await upgraded({ compaction: { retention: 0 } }), ['0', undefined])
  assert.deepEqual(await upgraded(VARIANTS.tuned), ['1h', undefined])
  assert.deepEqual(await upgraded({}, { compaction: { retention: '2h' } }), ['2h', undefined])
  const volume = { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name: 'data-q-0' } }
  assert.deepEqual(of(await renderBeside(volume, {})), ['1h', undefined])
})

test('scaling tells the cluster first, and changes neither pods nor the certificate', async () => {
  const values = VARIANTS['cert-manager']
  const three = render(values)
  const installed = find(three, 'StatefulSet')
  const five = await renderBeside(installed, { ...values, replicas: 5 }, '--is-upgrade')
  assert.deepEqual(podOf(find(five, 'StatefulSet')), podOf(find(three, 'StatefulSet')))
  assert.deepEqual(find(five, 'Certificate'), find(three, 'Certificate'))
  assert.equal(hookOf(find(five, 'Job')), 'pre-upgrade,pre-rollback')
  assert.equal(podOf(find(five, 'Job')).spec.containers[0].args[1], 'q-0,q-1,q-2,q-3,q-4')
})

test('members and their certificate have all names of the Service', () => {
  const hosts = variablesOf(render({})).QUORATE_HOST_WHITELIST.split(',')
  const { dnsNames } = find(render(VARIANTS['cert-manager']), 'Certificate').spec
  for (const name of ['q', 'q.shop', 'q.shop.svc', 'q.shop.svc.cluster.local'])
    assert.ok(hosts.includes(name) && dnsNames.includes(name), name)
})

test("the backups outlive the release and the deletion of the members' claims", () => {
  const { labels, annotations } = find(render({ backup }), 'PersistentVolumeClaim').metadata
  assert.equal(annotations['helm.sh/resource-policy'], 'keep')
  assert.equal(labels.app, undefined)
})

test('alerts select only this release, and miss backups only if they are scheduled', () => {
  const rulesOf = (values) => find(render(values), 'PrometheusRule').spec.groups[0].rules
  const all = rulesOf(VARIANTS['cert-manager'])
  for (const { expr, labels } of all) {
    assert.match(labels.severity, /^(critical|warning)$/)
    assert.match(expr, /\{job="shop\/q"[,}]/)
    assert.doesNotMatch(expr, /\b(etcd|quorate|grpc|process)_\w+\b(?!\{job)|\}\{/)
  }
  assert.deepEqual(
    rulesOf({ monitoring: { enabled: true } }),
    all.filter(({ alert }) => alert !== 'QuorateNoBackup'),
  )
})
