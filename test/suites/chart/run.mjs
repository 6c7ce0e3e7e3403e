// `.ci/long chart`: lints and renders variants of the chart, without Kubernetes. It needs helm, or micromamba to
// install it. test/suites/helm runs the chart.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import {
  copyFileSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { test } from 'node:test'
import { parse, parseAllDocuments } from 'yaml'
import { onPath } from '../../../scripts/on-path.mjs'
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

const PARENT = join(scratch, 'parent')
cpSync(CHART, join(PARENT, 'charts/quorate'), { recursive: true })
writeFileSync(join(PARENT, 'Chart.yaml'), 'apiVersion: v2\nname: parent\nversion: 1.0.0\n')

/**
 * The values go through a file, where helm reads numbers as floats, as it does with `--reuse-values`. Under the key
 * `quorate` they are for the chart as a dependency. Values without `tls` get `insecure`, unless they set it.
 */
function argumentsOf(args, values) {
  const file = join(scratch, 'values.json')
  const accepted = (own) => ('tls' in own ? own : { insecure: true, ...own })
  const all = 'quorate' in values ? { quorate: accepted(values.quorate) } : accepted(values)
  writeFileSync(file, JSON.stringify(all))
  return [...args, 'quorate' in values ? PARENT : CHART, '--namespace', 'shop', '--values', file]
}

const helm = (args, values) => run('helm', argumentsOf(args, values))
const render = (values, ...flags) => objectsOf(helm(['template', ...flags, 'q'], values))

/** Renders as `helm install` does, or with `--is-upgrade` as `helm upgrade`, in a cluster that has these objects. */
async function renderBeside(objects, values, ...flags) {
  const args = argumentsOf(['template', ...flags, 'q'], values)
  return objectsOf(await helmBeside([objects].flat(), scratch, args))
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
const claimOf = (app, i) => ({
  apiVersion: 'v1',
  kind: 'PersistentVolumeClaim',
  metadata: { name: `data-${app}-${i}`, labels: { app } },
})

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
  const nodes = '--nodes=q-0=*.q-peers.shop.svc'
  run(process.execPath, ['bin/quorate.js', 'pki', '--protocol=raft', nodes, '--dir', pki])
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
  'TLS for everybody': { tls: { secret: 'own', clientAuth: false }, insecure: true },
  'a restore': { restore: { from: 'old/monday.db' }, backup: { ...backup, existingClaim: 'old' } },
  'an archive': {
    archive: { to: 's3://bucket/app?endpoint=http://127.0.0.1:1', credentialsSecret: 's3' },
    restore: { from: 's3://bucket/app?endpoint=http://127.0.0.1:1', at: '2020-01-01T12:00Z' },
  },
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
  'a strict namespace': {
    backup,
    image: { digest: `sha256:${'0'.repeat(64)}` },
    podLabels: { team: 'a' },
    jobs: { annotations: { job: 'b' }, podAnnotations: { pod: 'c' }, podLabels: { tier: 'd' } },
    serviceAccount: { create: true, annotations: { role: 'e' } },
    networkPolicy: { enabled: true, clients: [{ podSelector: { matchLabels: { app: 'web' } } }] },
  },
}

for (const [name, values] of Object.entries(VARIANTS))
  test(`${name}: passes the lint, has restricted pods, and configures a valid node`, async () => {
    helm(['lint', '--strict'], values)
    assert.equal(helm(['template', 'q'], values), helm(['template', 'q'], values))
    const objects = await renderBeside([], values)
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
  [{ archive: { to: '/archive' } }, /archive/],
  [{ restore: { from: '/backups' } }, /from/],
  [{ restore: { bumpRevision: -1 } }, /bumpRevision/],
  [{ tls: { issuerRef: { kind: 'Issuer' } } }, /issuerRef/],
  [{ compaction: { mode: 'revision' } }, /number of revisions/],
  [{ bootstrap: true }, /only for hooks=false/],
  [{ env: { QUORATE_BOOTSTRAP: 'true' } }, /quorate init/],
  [{ env: { QUORATE_FORCE_NEW_CLUSTER: 'true' } }, /A lost majority/],
  [{ fullnameOverride: 'on' }, /no string/],
  [{ podLabels: { app: 'web' } }, /label app/],
  [{ image: { digest: 'latest' } }, /digest/],
  [{ fullnameOverride: 'a.b' }, /no dot/],
  [{ peerAuth: 'optional', tls: { secret: 'own' } }, /cannot go with/],
  [{ insecure: false }, /everything: set tls.secret or tls.issuerRef, .* insecure=true/],
  [{ insecure: null }, /insecure=true/],
  [{ quorate: { insecure: false } }, /insecure=true/],
  [{ insecure: 'false' }, /insecure/],
  [{ insecure: false, rootPasswordSecret: 'root' }, /unencrypted: set tls.secret/],
  [{ tls: { secret: 'own', clientAuth: false } }, /or rootPasswordSecret, .* insecure=true/],
])
  test(`refuses ${JSON.stringify(values)}`, () => assert.throws(() => render(values), reason))

test('members accept an open port only if the values do', async () => {
  for (const name of ['cert-manager', 'TLS with users'])
    assert.equal(variablesOf(render(VARIANTS[name])).QUORATE_INSECURE, undefined)
  const installed = find(render({}), 'StatefulSet')
  const upgrade = renderBeside(installed, { insecure: false }, '--is-upgrade')
  await assert.rejects(upgrade, /restore a backup as a new release .* insecure=true/)
})

test('the manifest and the versions are current', () => {
  run(process.execPath, ['scripts/chart.mjs', '--check'])
  const { version } = JSON.parse(readFileSync('package.json', 'utf8'))
  const chart = parse(readFileSync(`${CHART}/Chart.yaml`, 'utf8'))
  assert.deepEqual([chart.version, chart.appVersion], [version, version])
  for (const path of ['docs/helm.md', 'examples/statefulset/Dockerfile'])
    assert.ok(readFileSync(path, 'utf8').includes(`quorate:${version}`), path)
  assert.ok(readFileSync(`${CHART}/README.md`, 'utf8').includes(`version: ${version},`))
  assert.doesNotMatch(readFileSync('deploy/kubernetes.yaml', 'utf8'), /kind: Secret|BOOTSTRAP:/)
})

test('a restore passes a bump only if one is set, even if it is 0', async () => {
  const { restore, backup } = VARIANTS['a restore']
  const bumpOf = async (bumpRevision) => {
    const objects = await renderBeside([], { backup, restore: { ...restore, bumpRevision } })
    return variablesOf(objects).QUORATE_RESTORE_BUMP_REVISION
  }
  assert.equal(await bumpOf(undefined), undefined)
  assert.equal(await bumpOf(null), undefined)
  assert.equal(await bumpOf(0), '0')
  assert.equal(await bumpOf(1_000_000_000), '1000000000')
})

test('only `helm install` forms a cluster, and only with the permission of its hook', async () => {
  const forming = (objects) =>
    objects
      .filter((one) => /BOOTSTRAP|INSTALLING|exec quorate init/.test(JSON.stringify(one)))
      .map((one) => `${one.metadata.name} ${hookOf(one)}`)
  for (const values of [{}, VARIANTS['a restore']]) {
    const installed = await renderBeside([], values)
    assert.deepEqual(forming(installed), ['q-init undefined', 'q-setup pre-install'])
    assert.deepEqual(forming(await renderBeside([], values, '--is-upgrade')), [])
    assert.deepEqual(forming(render(values)), [])
  }
  assert.deepEqual(forming(await renderBeside([], VARIANTS['a take-over'])), [])
  assert.deepEqual(forming(await renderBeside([], { hooks: false })), [])
  const byHand = await renderBeside([], { initOnInstall: false })
  assert.deepEqual(forming(byHand), [])
  assert.deepEqual(
    byHand.filter(podOf).flatMap((one) => hookOf(one) ?? []),
    ['pre-upgrade,pre-rollback'],
  )
  assert.deepEqual(forming(await renderBeside(claimOf('q', 3), {})), [])
})

test('a dependency has a name of its own, unless 0.4.0 has installed it', async () => {
  const nameOf = (objects) => find(objects, 'StatefulSet').metadata.name
  const added = await renderBeside([], { quorate: {} }, '--is-upgrade')
  for (const objects of [added, render({ quorate: {} })])
    for (const { metadata } of objects) assert.match(metadata.name, /^q-quorate/)
  assert.equal(variablesOf(added).QUORATE_AUTO_COMPACTION_RETENTION, '5m')
  const asIn040 = { quorate: { hooks: false, clusterSecret: 'own' } }
  assert.equal(nameOf(render(asIn040)), 'q')
  assert.equal(nameOf(await renderBeside([], asIn040)), 'q-quorate')
  assert.equal(nameOf(render({ quorate: { hooks: false } })), 'q-quorate')

  const beside = async (metadata) => {
    const map = {
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name: 'q-members', ...metadata },
    }
    map.data = { QUORATE_INITIAL_CLUSTER: 'q-0=http://q-0.q-peers:2380' }
    return nameOf(await renderBeside(map, { quorate: {} }, '--is-upgrade'))
  }
  const labels = { 'app.kubernetes.io/name': 'quorate' }
  assert.equal(await beside({ labels }), 'q')
  assert.equal(await beside({}), 'q-quorate')
  assert.equal(await beside({ labels, annotations: { 'quorate/chart': 'alias' } }), 'q-quorate')
  await assert.rejects(renderBeside(claimOf('q', 0), { quorate: {} }), /set fullnameOverride to q /)
})

test('members leave before an upgrade only if it changes nothing else', async () => {
  const shrunk = async (wrap, more, ready) => {
    const set = find(await renderBeside([], wrap({ replicas: 5 })), 'StatefulSet')
    set.status = { readyReplicas: ready ? 5 : 3, updatedReplicas: 5 }
    const status = { conditions: [{ type: 'Ready', status: ready ? 'True' : 'False' }] }
    const metadata = { name: `${set.metadata.name}-4` }
    const pod = { apiVersion: 'v1', kind: 'Pod', metadata, status }
    const objects = await renderBeside([set, pod], wrap({ replicas: 3, ...more }), '--is-upgrade')
    const hooks = objects.filter(({ kind }) => kind === 'Job').map(hookOf)
    return [find(objects, 'StatefulSet').spec.replicas, ...hooks.sort()]
  }
  const [alone, dependency] = [(values) => values, (quorate) => ({ quorate })]
  const atOnce = [3, 'pre-upgrade,pre-rollback']
  const afterwards = [5, 'post-upgrade', 'pre-rollback']
  assert.deepEqual(await shrunk(alone, {}, true), atOnce)
  assert.deepEqual(await shrunk(alone, { storage: { size: '1Gi' } }, true), afterwards)
  assert.deepEqual(await shrunk(dependency, {}, true), afterwards)
  assert.deepEqual(await shrunk(dependency, {}, false), atOnce)
})

test('all pods and Jobs get the digest, labels, annotations and account', async () => {
  const values = VARIANTS['a strict namespace']
  const objects = await renderBeside([], values)
  const [members, jobs] = ['q', 'q-jobs'].map(
    (name) =>
      objects.find((one) => one.kind === 'NetworkPolicy' && one.metadata.name === name).spec,
  )
  const selects = ({ podSelector }, { labels }) =>
    Object.entries(podSelector.matchLabels).every(([key, value]) => labels[key] === value)
  assert.equal(objects.filter(podOf).length, 5)
  for (const object of objects.filter(podOf)) {
    const { metadata, spec } = podOf(object)
    const isJob = object.kind !== 'StatefulSet'
    assert.equal(spec.containers[0].image, `quorate@${values.image.digest}`)
    assert.equal(spec.serviceAccountName, hookOf(object)?.startsWith('pre-') ? undefined : 'q')
    assert.equal(metadata.labels.team, 'a')
    assert.deepEqual([selects(members, metadata), selects(jobs, metadata)], [!isJob, isJob])
    assert.ok(members.ingress[0].from.some((peer) => selects(peer, metadata)))
    if (!isJob) continue
    const { annotations } = (object.spec.jobTemplate ?? object).metadata
    assert.deepEqual(
      [annotations.job, metadata.annotations.pod, metadata.labels.tier],
      ['b', 'c', 'd'],
    )
  }
  assert.deepEqual(members.ingress[1], {
    from: values.networkPolicy.clients,
    ports: [{ port: 2379 }],
  })
  assert.deepEqual(find(objects, 'ServiceAccount').metadata.annotations, { role: 'e' })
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
  assert.deepEqual(of(await renderBeside(claimOf('q', 0), {})), ['1h', undefined])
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

test("the backups outlive the release, pruning, and the deletion of the members' claims", () => {
  const { labels, annotations } = find(render({ backup }), 'PersistentVolumeClaim').metadata
  assert.equal(annotations['helm.sh/resource-policy'], 'keep')
  assert.equal(annotations['argocd.argoproj.io/sync-options'], 'Prune=false,Delete=false')
  assert.equal(labels.app, undefined)
})

test('a release that has a variable that begins a cluster can be upgraded', async () => {
  const env = { QUORATE_BOOTSTRAP: 'true' }
  const installed = find(render({ env, hooks: false }), 'StatefulSet')
  const upgraded = await renderBeside(installed, { env }, '--is-upgrade')
  assert.equal(variablesOf(upgraded).QUORATE_BOOTSTRAP, 'true')
})

test('a backup is overdue only after the longest pause of its schedule', () => {
  const maxAgeOf = (backup) => variablesOf(render({ backup })).QUORATE_BACKUP_MAX_AGE
  for (const [schedule, maxAge] of [
    ['0 3 * * *', '26h'],
    ['0 3 * * 1-5', '170h'],
    ['@weekly', '170h'],
    ['0 3 31 * *', '1466h'],
    ['0 3 1 6 *', '8786h'],
  ])
    assert.equal(maxAgeOf({ schedule }), maxAge, schedule)
  assert.equal(maxAgeOf({ schedule: '@weekly', maxAge: '0' }), '0')
})

test('alerts select only this release, and miss daily backups only if they are scheduled', () => {
  const rulesOf = (values) => find(render(values), 'PrometheusRule').spec.groups[0].rules
  const all = rulesOf(VARIANTS['cert-manager'])
  for (const { expr, labels } of all) {
    assert.match(labels.severity, /^(critical|warning)$/)
    const isOfPrograms = /quorate_tables_(\w+_total|store_up)/.test(expr)
    assert.match(expr, isOfPrograms ? /\{namespace="shop"\}/ : /\{job="shop\/q"[,}]/)
    const label = isOfPrograms ? 'namespace' : 'job'
    assert.doesNotMatch(
      expr,
      RegExp(`\\b(etcd|quorate|grpc|process)_\\w+\\b(?!\\{${label})|\\}\\{`),
    )
  }
  assert.ok(all.some(({ alert }) => alert === 'QuorateNoBackup'))
  for (const schedule of ['', '@weekly'])
    assert.deepEqual(
      rulesOf({ monitoring: { enabled: true }, backup: { schedule } }),
      all.filter(({ alert }) => alert !== 'QuorateNoBackup'),
    )
})
