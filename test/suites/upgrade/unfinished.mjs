// Clusters that run the last release, but never finished an earlier upgrade. This build enables the baseline features
// automatically, except over PBFT with authentication or without a client key (docs/upgrades.md).
import { deepEqual, ok } from 'node:assert/strict'
import { EtcdClient, readPbftTrust } from '../../../dist/client/index.js'
import { BASELINE, FEATURES, releaseOf } from '../../../dist/consensus/features.js'
import { problemsIn } from '../../../dist/diagnostics/problems.js'
import {
  command,
  openCluster,
  pkiFile,
  programOf,
  startAll,
  TIMEOUT_MS,
} from '../../released/clusters.mjs'
import { isBefore, releasesWith, sampleOf, unpackFiles } from '../../released/samples.mjs'
import { checkMaintenance, MAINTENANCE_FLAGS } from './maintenance.mjs'
import { logInAsRoot, ROOT_USER, rollingUpgrade, statusesOf, untilWrites } from './rolling.mjs'

const BASELINE_FORMATS = releaseOf(BASELINE)

export const UNFINISHED = [
  ...[false, true].map((hasAuth) => ({
    name: `unfinished-${hasAuth ? 'with' : 'without'}-auth`,
    create: createUnfinished,
    work: (cluster, builds) => upgradeUnfinished(cluster, builds, { hasAuth, isKeyless: false }),
  })),
  {
    name: 'unfinished-without-client-keys',
    protocols: ['pbft'],
    create: createUnfinished,
    options: { isKeyless: true },
    flagsOf: () => MAINTENANCE_FLAGS,
    async work(cluster, builds) {
      await upgradeUnfinished(cluster, builds, { hasAuth: false, isKeyless: true })
      await checkMaintenance(cluster, builds)
    },
  },
]

/**
 * The oldest sample with users lacks the most features. It has the users of `enableUsers`. Raft's must have `senders`:
 * enabling that under a leader of the last release can expire a client's session (docs/upgrades.md).
 */
function oldestStore(protocol) {
  const name = `${protocol}-store`
  const [release] = releasesWith(name).filter(
    (one) => protocol === 'pbft' || !isBefore(one, FEATURES.senders),
  )
  return sampleOf(release, name)
}

export async function createUnfinished(build, options) {
  const { files, basePort, members } = oldestStore(options.protocol)
  unpackFiles(files, options.root)
  const cluster = await openCluster(build, { ...options, basePort })
  for (const name of members) if (!cluster.names.includes(name)) cluster.add(name)
  for (const name of cluster.names) if (!members.includes(name)) cluster.remove(name)
  return cluster
}

async function upgradeUnfinished(cluster, builds, { hasAuth, isKeyless }) {
  const { before, now } = builds
  await startAll(cluster)
  if (hasAuth) logInAsRoot(cluster)
  else await command(cluster, before, 'auth', 'disable', ...rootFlags(cluster))
  const [{ upgrade }] = await statusesOf(cluster)
  ok(isBefore(upgrade.writes, BASELINE_FORMATS), `the sample has the formats of ${upgrade.writes}`)

  const clients = { hasAuth, hasEtcd: !isKeyless }
  if (cluster.protocol === 'pbft' && (hasAuth || isKeyless)) {
    const check = (build) => build === now && untilReported(cluster, cluster.nodes, true)
    await rollingUpgrade(cluster, builds, { ...clients, formats: upgrade.writes, check })
  } else {
    const first = () => upgradeFirst(cluster, builds, hasAuth)
    await rollingUpgrade(cluster, builds, { ...clients, formats: BASELINE_FORMATS, first })
  }
  await untilReported(cluster, cluster.nodes, false)
  await checkSample(cluster, hasAuth)
}

/** Upgrades the first member while the last is down. Raft enables the features without it, and PBFT waits for it. */
async function upgradeFirst(cluster, { before, now }, hasAuth) {
  const [first, last] = [cluster.nodes[0], cluster.nodes.at(-1)]
  const others = cluster.nodes.slice(0, -1)
  await last.stop('SIGTERM')
  await first.restart({ program: programOf(now) })
  const client = new EtcdClient({
    endpoints: [first.endpoint],
    requestTimeoutMs: TIMEOUT_MS,
    ...(hasAuth && { user: { name: 'ann', password: 'secret' } }),
  })
  await client.put('ann/through the first', '').finally(() => client.close())
  if (cluster.protocol === 'raft') await untilWrites(cluster, BASELINE_FORMATS, others)
  else await untilReported(cluster, [first], true)
  await last.restart({ program: programOf(before) })
  await untilWrites(cluster, BASELINE_FORMATS)
}

function untilReported(cluster, nodes, isReported) {
  const reports = (status) => problemsIn(status).some(({ kind }) => kind === 'upgrade-unfinished')
  return cluster.until(`the problem upgrade-unfinished to be ${isReported}`, async () => {
    const statuses = await statusesOf(cluster, nodes)
    return statuses.every((status) => reports(status) === isReported) || null
  })
}

/** The keys of the sample have their recorded values and revisions. */
async function checkSample(cluster, hasAuth) {
  const [{ answer }] = oldestStore(cluster.protocol).reads
  const files = { clusterFile: cluster.clusterFile, keyFile: pkiFile(cluster, 'door.key') }
  const login = hasAuth ? { user: ROOT_USER } : {}
  const root = cluster.newClient(
    cluster.protocol === 'raft' ? login : { pbft: await readPbftTrust(files) },
  )
  try {
    for (const { key, value, mod_revision } of answer.kvs) {
      const kv = await root.get(Buffer.from(key, 'base64'), { timeoutMs: TIMEOUT_MS })
      const found = kv && [Buffer.from(kv.value).toString('base64'), String(kv.modRevision)]
      deepEqual(found, [value, mod_revision])
    }
  } finally {
    root.close()
  }
}

function rootFlags(cluster) {
  if (cluster.protocol === 'raft') return ['--user', 'root:secret']
  return ['--cluster-file', cluster.clusterFile, '--signing-key', pkiFile(cluster, 'door.key')]
}
