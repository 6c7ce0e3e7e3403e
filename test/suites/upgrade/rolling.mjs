// The steps of docs/upgrades.md while clients write: upgrade, go back, upgrade again, and finish.
import { equal, ok } from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { VERSION } from '../../../dist/base/version.js'
import { FEATURES } from '../../../dist/consensus/features.js'
import {
  changeMembers,
  command,
  formatsOf,
  isBefore,
  programOf,
  startAll,
} from '../../released/clusters.mjs'
import { whileClientsWrite } from './writer.mjs'

const DATA_REFUSED = 7

export async function rollingUpgrade(cluster, builds) {
  const { before, now, version } = builds
  await startAll(cluster)
  // The cluster uses all that its release has.
  if (version !== '0.1.0') {
    await command(cluster, before, 'upgrade', 'finish')
    await changeMembers(cluster, before, version)
  }
  const hasPages = cluster.protocol === 'raft' && !isBefore(version, FEATURES.checkpoints)
  await whileClientsWrite(cluster, before, async () => {
    for (const [build, runs] of [
      [now, VERSION],
      [before, version],
      [now, VERSION],
    ]) {
      if (hasPages) await newPageFiles(cluster)
      if (cluster.protocol === 'raft') await leaveBehind(cluster)
      await restartAll(cluster, build)
      for (const name of cluster.names) {
        const status = await cluster.until(name, () => cluster.statusOf(name))
        equal(status.version, runs)
        equal(status.upgrade?.writes ?? '0.1.0', formatsOf(version))
      }
    }
    await command(cluster, now, 'upgrade', 'finish')
    await checkWayBack(cluster, builds, formatsOf(VERSION))
  })
}

export async function restartAll({ nodes }, build) {
  for (const node of nodes) await node.restart({ program: programOf(build) })
}

/** The data has the formats of `needed`. An earlier release refuses it and says so; any other serves it. */
export async function checkWayBack(cluster, { before, now, version }, needed) {
  const [node] = cluster.nodes
  await cluster.until(`the formats of ${needed}`, async () =>
    (await cluster.statusOf(node.name))?.upgrade.writes === needed ? true : null,
  )
  await node.stop('SIGTERM')
  const earlier = node.start({ program: programOf(before) })
  if (isBefore(version, needed)) {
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
  const statuses = () =>
    Promise.all(others.map(({ name }) => cluster.until(name, () => cluster.statusOf(name))))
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
