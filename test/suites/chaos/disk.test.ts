/** Real nodes whose disks fail while clients work. The clients' history must stay correct. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.js'
import type { LocalCluster } from '../../../src/cli/local/cluster.js'
import type { LocalNode } from '../../../src/cli/local/node.js'
import { SEED } from './support/budget.js'
import { failSyncs, fiuRun, flipBytes, requireFiu, SmallDisk } from './support/disk.js'
import { chaosRun, type Running } from './support/run.js'

const TEST_MS_MAX = 300_000
/** A node checks every second for a full disk; a failed sync shows with the next write. */
const NOTICE_MS_MAX = 30_000
const DISK_FAILED = 8
const MEMBERS = 3

/** Makes `node` the leader, where a failing disk has the most effect. */
async function makeLeader(cluster: LocalCluster, node: LocalNode): Promise<void> {
  await cluster.until(`${node.name} leading`, async () => {
    if ((await cluster.currentLeader())?.name === node.name) return true
    await cluster.client.transferLeadership(node.name).catch(() => {})
    return null
  })
}

/** Waits until the clients have completed `more` further operations. */
async function acknowledged({ cluster, workload }: Running, more: number): Promise<void> {
  const before = workload.acknowledged
  await cluster.until(`${more} operations`, async () =>
    workload.acknowledged >= before + more ? true : null,
  )
}

it.skipIf(process.getuid?.() !== 0)(
  'a leader with a full disk hands over, then stops',
  async () => {
    const path = mkdtempSync(join(tmpdir(), 'quorate-small-'))
    const disk = new SmallDisk(path, 320)
    try {
      await chaosRun({
        name: 'a leader with a full disk hands over, then stops',
        nodes: MEMBERS,
        seed: SEED,
        dataDirs: { n1: join(path, 'n1') },
        nemesis: async (running) => {
          const { cluster } = running
          const victim = cluster.node('n1')
          await makeLeader(cluster, victim)
          await acknowledged(running, 50)
          // Below the reserve: the node hands leadership over and rejects writes.
          disk.fillUpTo(64)
          await cluster.until(
            'another leader',
            async () => {
              const leader = await cluster.currentLeader()
              return leader !== null && leader !== victim ? true : null
            },
            NOTICE_MS_MAX,
          )
          await acknowledged(running, 50)
          // No space at all: the node stops as soon as its log needs a new segment.
          victim.process.mayExit(DISK_FAILED)
          disk.fillUpTo(0)
          await writeUntilDown(cluster, victim)
          await acknowledged(running, 50)
          disk.empty()
          victim.start()
          await cluster.healthy()
        },
      })
    } finally {
      disk.unmount()
      rmSync(path, { recursive: true, force: true })
    }
  },
  TEST_MS_MAX,
)

/** More than a segment and the spare one can hold. */
async function writeUntilDown(cluster: LocalCluster, victim: LocalNode): Promise<void> {
  const value = 'x'.repeat(1_000_000)
  for (let i = 0; i < 80 && victim.alive; i++) await cluster.client.put('filler', value)
  await cluster.client.del('filler')
  await cluster.until(
    `${victim.name} ending`,
    async () => (victim.alive ? null : true),
    NOTICE_MS_MAX,
  )
}

it(
  'a leader whose disk fails to sync is replaced',
  async () => {
    requireFiu()
    await chaosRun({
      name: 'a leader whose disk fails to sync is replaced',
      nodes: MEMBERS,
      seed: SEED,
      nemesis: async (running) => {
        const { cluster } = running
        const victim = cluster.node('n2')
        await victim.stop('SIGTERM')
        victim.start({ wrapper: fiuRun(victim) })
        await cluster.healthy()
        await makeLeader(cluster, victim)
        await acknowledged(running, 50)
        victim.process.mayExit(DISK_FAILED)
        const ended = victim.process.exited()
        failSyncs(victim)
        await ended
        await acknowledged(running, 50)
        victim.start()
        await cluster.healthy()
      },
    })
  },
  TEST_MS_MAX,
)

it(
  'a single node whose disk fails to sync acknowledges no write',
  async () => {
    requireFiu()
    await chaosRun({
      name: 'a single node whose disk fails to sync acknowledges no write',
      nodes: 1,
      seed: SEED,
      nemesis: async (running) => {
        const { cluster, history } = running
        const [victim] = cluster.nodes
        if (victim === undefined) throw new Error('no node')
        await victim.stop('SIGTERM')
        victim.start({ wrapper: fiuRun(victim) })
        await acknowledged(running, 50)
        victim.process.mayExit(DISK_FAILED)
        const ended = victim.process.exited()
        failSyncs(victim)
        const from = history.lines.length
        await ended
        // Writes that were sent after the failure cannot have been synced.
        const asked = new Set<number>()
        const wrong = history.lines.slice(from).filter(({ type, f, process }) => {
          if (type === 'invoke') asked.add(process)
          const changes = f === 'write' || f === 'append' || f === 'cas'
          return type === 'ok' && changes && asked.has(process)
        })
        expect(wrong).toEqual([])
        victim.start()
        await cluster.healthy()
      },
    })
  },
  TEST_MS_MAX,
)

it(
  'a log damaged while its node is down is repaired',
  async () => {
    await chaosRun({
      name: 'a log damaged while its node is down is repaired',
      nodes: MEMBERS,
      seed: SEED,
      nemesis: async (running) => {
        const { cluster } = running
        const victim = cluster.node('n3')
        await acknowledged(running, 200)
        await victim.stop('SIGTERM')
        const where = flipBytes(victim, seededRandom(SEED), 3)
        console.log(`flipped: ${where.join(', ')}`)
        await acknowledged(running, 50)
        victim.start()
        await cluster.healthy()
      },
    })
  },
  TEST_MS_MAX,
)
