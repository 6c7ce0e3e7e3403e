// The steps of docs/upgrades.md while clients write: upgrade, go back, upgrade again, and finish.
import { deepEqual, equal, ok, rejects } from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { VERSION } from '../../../dist/base/version.js'
import {
  annFlags,
  changeMembers,
  command,
  enableUsers,
  formatsOf,
  programOf,
  putAsAnn,
  startAll,
} from '../../released/clusters.mjs'
import { isBefore, LAST_RELEASE } from '../../released/samples.mjs'
import { whileClientsWrite } from './writer.mjs'

const NOT_PERMITTED = 6
const DATA_REFUSED = 7
export const LAST_FORMATS = formatsOf(LAST_RELEASE)
export const ROOT_USER = { name: 'root', password: 'secret' }

/** Clusters that use all that the last release has. */
export const FINISHED = [false, true].map((hasAuth) => ({
  name: `finished-${hasAuth ? 'with' : 'without'}-auth`,
  async work(cluster, builds) {
    await startAll(cluster)
    await command(cluster, builds.before, 'upgrade', 'finish')
    await changeMembers(cluster, builds.before)
    if (hasAuth) await enableUsers(cluster, builds.before)
    if (hasAuth) logInAsRoot(cluster)
    await rollingUpgrade(cluster, builds, { hasAuth })
  },
}))

/** Over Raft, `status` needs a user once authentication is enabled. */
export function logInAsRoot(cluster) {
  if (cluster.protocol !== 'raft') return
  cluster.client.close()
  cluster.client = cluster.newClient({ user: ROOT_USER })
}

/**
 * All members run the last release. `first` is a step before the others, and `check` follows each pass over the
 * members. The cluster must write `formats` from the end of `first` until the upgrade is finished.
 */
export async function rollingUpgrade(cluster, builds, options) {
  const { before, now } = builds
  const { formats = LAST_FORMATS, first, check, ...clients } = options
  const roll = async (build) => {
    if (cluster.protocol === 'raft') {
      await newPageFiles(cluster)
      await leaveBehind(cluster)
    }
    await restartAll(cluster, build)
    for (const { version, upgrade } of await statusesOf(cluster))
      deepEqual([version, upgrade.writes], [build === now ? VERSION : LAST_RELEASE, formats])
    await check?.(build)
  }
  // The clients stop in between, so that the hashes of the two builds can be compared.
  const phases = [
    async () => {
      await first?.()
      await roll(now)
      await roll(before)
      await cluster.nodes[0].restart({ program: programOf(now) })
    },
    async () => {
      await roll(now)
      await command(cluster, now, 'upgrade', 'finish', ...operatorFlags(cluster, clients))
      await checkWayBack(cluster, builds, formatsOf(VERSION))
    },
  ]
  for (const phase of phases) {
    await whileClientsWrite(cluster, before, phase, clients)
    await cluster.converged()
    for (const { name, pbft } of await statusesOf(cluster)) ok(!pbft?.diverged, `${name} diverged`)
    if (clients.hasAuth) await rejects(putAsAnn(cluster, now, 'other'), { code: NOT_PERMITTED })
  }
}

function operatorFlags(cluster, { hasAuth }) {
  if (cluster.protocol === 'pbft') return annFlags(cluster)
  return hasAuth ? ['--user', 'root:secret'] : []
}

export function statusesOf(cluster, nodes = cluster.nodes) {
  return Promise.all(nodes.map(({ name }) => cluster.until(name, () => cluster.statusOf(name))))
}

export function untilWrites(cluster, formats, nodes = cluster.nodes) {
  return cluster.until(`the formats of ${formats}`, async () => {
    const statuses = await statusesOf(cluster, nodes)
    return statuses.every(({ upgrade }) => upgrade.writes === formats) || null
  })
}

export async function restartAll({ nodes }, build) {
  for (const node of nodes) await node.restart({ program: programOf(build) })
}

/** The data has the formats of `needed`. The last release serves it if it knows them, and else names `needed`. */
export async function checkWayBack(cluster, { before, now }, needed) {
  const [node] = cluster.nodes
  await untilWrites(cluster, needed)
  await node.stop('SIGTERM')
  const earlier = node.start({ program: programOf(before) })
  if (isBefore(LAST_RELEASE, needed)) {
    earlier.mayExit(DATA_REFUSED)
    equal(await earlier.exited(), DATA_REFUSED)
    ok(earlier.log.includes(`start ${needed} or later`), earlier.log)
  } else await node.ready()
  await node.restart({ program: programOf(now) })
}

/** Stops the first node until the others have dropped its next entry. It then needs a snapshot of their build. */
async function leaveBehind(cluster) {
  const [first, ...others] = cluster.nodes
  await first.stop('SIGTERM')
  const statuses = () => statusesOf(cluster, others)
  const next = 1 + Math.max(...(await statuses()).map(({ lastIndex }) => lastIndex))
  await cluster.until('compacted logs', async () =>
    (await statuses()).every(({ firstIndex }) => firstIndex > next) ? true : null,
  )
}

/** Waits until each node has written pages, which the next build then has to read. */
async function newPageFiles(cluster) {
  const filesOf = ({ dataDir }) =>
    readdirSync(join(dataDir, 'snap')).filter((file) => file.endsWith('.pages'))
  const old = cluster.nodes.map(filesOf)
  const hasNew = (node, i) => filesOf(node).some((file) => !old[i].includes(file))
  await cluster.until('new page files', async () => (cluster.nodes.every(hasNew) ? true : null))
}
