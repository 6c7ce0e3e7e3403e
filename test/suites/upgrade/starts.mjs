// Each way to begin a cluster, done by the last release. The nodes keep the settings of their first start, which
// operators seldom remove, through a restart of all at once with this build, the way back, and a rolling upgrade.
import { deepEqual, equal } from 'node:assert/strict'
import { join } from 'node:path'
import { VERSION } from '../../../dist/base/version.js'
import { LocalCluster } from '../../../dist/cli/local/cluster.js'
import { EtcdClient } from '../../../dist/client/index.js'
import { AUTO_JOIN, command, programOf, quorate, voters } from '../../released/clusters.mjs'
import { LAST_RELEASE } from '../../released/samples.mjs'
import { serveRecords } from '../../support/dns.mjs'
import { whileClientsWrite } from './writer.mjs'

const KEY = 'from the first start'

/**
 * `form` starts the nodes with the last release, and returns each one's options for `start`. `hasKey`: the cluster
 * begins with data. `late`: an initial member that first starts after the upgrade.
 */
const WAYS = {
  alone: { options: { nodes: 1 }, form: each(() => ({ identityInEnv: true })) },
  all: { form: each(() => ({})) },
  majority: { late: 'n3', form: each(() => ({ flags: ['--first-start', 'majority'] })) },
  dns: { form: byDns },
  service: { form: byService },
  bootstrap: { options: AUTO_JOIN, form: each(() => ({ flags: ['--bootstrap'] })) },
  restore: { hasKey: true, form: byRestoreCommand },
  'restore-from': { hasKey: true, form: fromBackup([]) },
  'restore-auto-join': { hasKey: true, options: AUTO_JOIN, form: fromBackup(['--bootstrap']) },
  'take-over': { hasKey: true, form: byTakeOver },
  force: { hasKey: true, form: byForce },
}

export const STARTS = Object.entries(WAYS).map(([name, way]) => ({
  name: `start-${name}`,
  options: way.options,
  work: (cluster, builds) => upgradeUnchanged(cluster, builds, way),
}))

async function upgradeUnchanged(cluster, { before, now }, way) {
  const settingsOf = await way.form(cluster, before, way)
  const nodes = cluster.nodes.filter(({ name }) => name !== way.late)
  const names = nodes.map(({ name }) => name)
  if (way.late === undefined) await voters(cluster)
  if (way.hasKey !== true) await cluster.client.put(KEY, 'kept')
  const identities = async (runs) => {
    await cluster.converged(names)
    const all = await cluster.status(names)
    deepEqual(new Set(all.map((one) => one.version)), new Set([runs]))
    equal(String((await cluster.client.get(KEY))?.value), 'kept')
    return all.map(({ name, uid, clusterId, etcdClusterId, configuration }) => ({
      ...{ name, uid, clusterId, etcdClusterId },
      voters: configuration.voters,
    }))
  }
  const first = await identities(LAST_RELEASE)

  await Promise.all(nodes.map((node) => node.stop('SIGKILL')))
  await startWith(nodes, now, settingsOf)
  deepEqual(await identities(VERSION), first)
  const roll = async (build) => {
    for (const node of nodes) {
      await node.stop('SIGTERM')
      await startWith([node], build, settingsOf)
    }
  }
  await whileClientsWrite(cluster, before, async () => {
    await roll(before)
    await roll(now)
  })
  deepEqual(await identities(VERSION), first)
  if (way.late !== undefined) await startWith([cluster.node(way.late)], now, settingsOf)
  await voters(cluster)
  await command(cluster, now, 'upgrade', 'finish')
}

async function startWith(nodes, build, settingsOf) {
  for (const node of nodes) {
    const { isEtcd, ...settings } = settingsOf(node)
    node.start({ ...settings, program: isEtcd ? join(build, 'bin/etcd') : programOf(build) })
  }
  await Promise.all(nodes.map((node) => node.ready()))
}

/** Returns a `form` that only starts the nodes. */
function each(settingsOf) {
  return async (cluster, build, { late } = {}) => {
    const nodes = cluster.nodes.filter(({ name }) => name !== late)
    await startWith(nodes, build, settingsOf)
    return settingsOf
  }
}

function discovering(flags, env = {}) {
  return each(({ name, peerUrl }) => ({
    identityInEnv: true,
    flags: ['--name', name, '--initial-advertise-peer-urls', peerUrl, ...flags],
    env,
  }))
}

/** Later starts ask nobody, so the server ends after the first. */
async function byDns(cluster, build) {
  const dns = await serveRecords()
  const ports = cluster.nodes.map(({ peerPort }) => peerPort)
  dns.records.set('_etcd-server._tcp.cluster.test', ports)
  const form = discovering(['--discovery-srv', 'cluster.test.'], dns.env)
  return await form(cluster, build).finally(dns.close)
}

function byService(cluster, build) {
  return withOtherCluster(build, async (service) => {
    await service.client.put('/_etcd/registry/token/_config/size', String(cluster.nodes.length))
    const flags = [
      '--discovery-token',
      'token',
      '--discovery-endpoints',
      service.nodes[0].clientUrl,
    ]
    return await discovering(flags)(cluster, build)
  })
}

async function byRestoreCommand(cluster, build) {
  const file = await backupIn(cluster.root, build)
  const flags = ['--initial-cluster-token', 'restored']
  for (const { name, dataDir, initialCluster } of cluster.nodes) {
    const member = ['--name', name, '--data-dir', dataDir, '--initial-cluster', initialCluster]
    await quorate(build, 'snapshot', 'restore', file, ...member, ...flags)
  }
  return await each(() => ({ flags }))(cluster, build)
}

function fromBackup(more) {
  return async (cluster, build) => {
    const flags = ['--restore-from', await backupIn(cluster.root, build), ...more]
    return await each(() => ({ flags }))(cluster, build)
  }
}

/** The steps of docs/moving-from-etcd.md. n1 has answered the write, so its directory has it. */
async function byTakeOver(cluster, build) {
  const [first, ...others] = cluster.nodes
  for (const node of cluster.nodes) node.start({ program: 'etcd' })
  await Promise.all(cluster.nodes.map((node) => node.ready()))
  const client = new EtcdClient({ endpoints: [first.endpoint] })
  await client.put(KEY, 'kept').finally(() => client.close())
  // After SIGTERM etcd ends by that signal, which counts as a failure of a node here.
  await Promise.all(cluster.nodes.map((node) => node.stop('SIGKILL')))
  await quorate(build, 'snapshot', 'take-over', first.dataDir)
  const settingsOf = (node) => ({
    isEtcd: true,
    flags: node === first ? [] : ['--initial-cluster-state', 'existing'],
  })
  await startWith([first], build, settingsOf)
  await startWith(others, build, settingsOf)
  return settingsOf
}

/** A member is added afterwards, which a second use of the flag would drop. */
async function byForce(cluster, build) {
  await each(() => ({}))(cluster, build)
  await cluster.client.put(KEY, 'kept')
  await cluster.converged()
  await Promise.all(cluster.nodes.map((node) => node.stop('SIGKILL')))
  for (const name of ['n2', 'n3']) cluster.remove(name)
  const forced = { flags: ['--force-new-cluster'] }
  await startWith(cluster.nodes, build, () => forced)
  const added = cluster.add('n4')
  const printed = await command(cluster, build, 'member', 'add', 'n4', '--peer-urls', added.peerUrl)
  const variables = [...printed.matchAll(/^(\w+)="(.*)"$/gm)].map((match) => match.slice(1))
  const joining = { identityInEnv: true, env: Object.fromEntries(variables) }
  await startWith([added], build, () => joining)
  return (node) => (node === added ? joining : forced)
}

function backupIn(folder, build) {
  return withOtherCluster(build, async (source) => {
    const file = join(folder, 'backup.db')
    await source.client.put(KEY, 'kept')
    await command(source, build, 'snapshot', 'save', file)
    return file
  })
}

async function withOtherCluster(build, work) {
  const other = await LocalCluster.start({ nodes: 1, program: programOf(build) })
  return await work(other).finally(() => other.close())
}
