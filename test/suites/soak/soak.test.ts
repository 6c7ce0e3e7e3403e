/** Hours of mixed load on a cluster whose members are restarted and replaced. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { nextInt, pick, seededRandom } from '../../../src/base/random.js'
import { EtcdClient } from '../../../src/client/index.js'
import { judgeProcesses } from '../chaos/support/verdict.js'
import { Growth } from './support/growth.js'
import { Usages } from './support/limits.js'
import { Load, PREFIX } from './support/load.js'
import { Members } from './support/members.js'
import { WatchedState } from './support/watched.js'

const FOR_MS = Number(process.env['SOAK_FOR_MS'] ?? 7_200_000)
const SEED = Number(process.env['SOAK_SEED'] ?? 1)
const CLIENTS = 16
const WATCHES = 3
const LOOK_MS = 5_000
const REPORT_MS = 60_000
const COMPACT_MS = 20_000
const SNAPSHOT_MS = 45_000
const RESTART_MS = { min: 5_000, max: 40_000 } as const
/** One of so many restarts is a replacement. */
const REPLACED_OF = 4
/** Without a successful operation for so long, the cluster has stopped. */
const STALL_MS_MAX = 60_000
/** Time for the last leases to expire, and for the watches to get the last changes. */
const SETTLE_MS = 20_000
const OVERHEAD_MS = 900_000

it(
  'a cluster stays within its limits and loses nothing',
  async () => {
    const base = process.env['SOAK_DIR'] ?? join(tmpdir(), 'quorate-soak')
    mkdirSync(base, { recursive: true })
    const root = mkdtempSync(join(base, `${SEED}-`))
    const random = seededRandom(SEED)
    const members = await Members.start(root)
    const { cluster, endpoints } = members
    const client = new EtcdClient({ endpoints })
    const load = new Load(endpoints, random)
    const usages = new Usages()
    const growth = new Growth()
    const over = new AbortController()
    const watches = Array.from({ length: WATCHES }, () => new WatchedState(client, PREFIX, 1))
    const began = performance.now()
    const counts = { changes: 0, snapshots: 0, compactions: 0 }

    /** Repeats a task until the run is over. */
    const every = async (ms: () => number, task: () => Promise<void>) => {
      while (!over.signal.aborted) {
        await sleep(ms(), undefined, { signal: over.signal }).catch(() => {})
        if (!over.signal.aborted) await task()
      }
    }
    const tell = (what: string) => {
      const minutes = ((performance.now() - began) / 60_000).toFixed(1)
      console.log(`${minutes} min: ${what}`)
    }
    const look = async () => {
      for (const node of cluster.nodes) {
        const usage = await usages.check(node)
        if (usage !== null && node === members.lasting) growth.add(performance.now() - began, usage)
      }
      const stalledMs = performance.now() - load.succeededAt
      if (stalledMs > STALL_MS_MAX)
        throw new Error(`no operation has succeeded for ${Math.round(stalledMs / 1_000)} s`)
    }
    const report = async () => {
      const { done, failed, locks, leases } = load.counts
      const most = Object.entries(usages.most).map(
        ([name, value]) => `${name} ${Math.round(value)}`,
      )
      const events = watches.map((watch) => watch.events).join(', ')
      tell(
        `${done} operations, ${failed} failed, ${locks} locks, ${leases} leases, ${events} events; ` +
          `${Object.entries(counts).flat().join(' ')}; at most ${most.join(', ')}; ` +
          `${members.lasting.name}: ${growth.describeLast(REPORT_MS)}`,
      )
    }
    const disturb = async () => {
      const isReplaced = ++counts.changes % REPLACED_OF === 0
      tell(await (isReplaced ? members.replace(random) : members.restart(random)))
    }
    /** Not above what the watches have received, so that none of them can miss a change. */
    let reached = 1
    const compact = async () => {
      const revision = reached
      reached = Math.min(...watches.map((watch) => watch.revision))
      if (revision > 1) await client.compact(revision).catch(() => {})
      counts.compactions++
    }
    const snapshot = async () => {
      try {
        const { endpoint } = pick(random, cluster.nodes)
        for await (const _ of client.snapshot(endpoint));
        counts.snapshots++
      } catch {
        // The member may be down.
      }
    }

    const problems: string[] = []
    try {
      const tasks = [
        load.run(CLIENTS),
        ...watches.map((watch) => watch.ended),
        every(() => LOOK_MS, look),
        every(() => REPORT_MS, report),
        every(() => COMPACT_MS, compact),
        every(() => SNAPSHOT_MS, snapshot),
        every(() => nextInt(random, RESTART_MS.min, RESTART_MS.max), disturb),
      ]
      const end = sleep(FOR_MS, undefined, { signal: over.signal })
      // The first problem ends the run.
      await Promise.race([end, ...tasks.map((task) => task.then(() => end))])
      load.stop()
      over.abort()
      await Promise.all([tasks[0], ...tasks.slice(1 + WATCHES)])
      const { lines, grown } = growth.compare(FOR_MS)
      for (const line of lines) tell(`${members.lasting.name}: ${line}`)
      problems.push(...grown)
      await cluster.healthy()
      await sleep(SETTLE_MS)
      await cluster.converged()
      problems.push(...(await load.verify()))
      const { kvs, header } = await client.range(PREFIX, { prefix: true })
      const wanted = new Map(kvs.map((kv) => [textOf(kv.key), `${kv.version} ${textOf(kv.value)}`]))
      for (const [i, watch] of watches.entries()) {
        const seen = new Map(
          [...watch.keys].map(([key, { version, value }]) => [key, `${version} ${value}`]),
        )
        const other = [...new Set([...wanted.keys(), ...seen.keys()])].filter(
          (key) => wanted.get(key) !== seen.get(key),
        )
        if (other.length > 0)
          problems.push(
            `watch ${i} ends at ${watch.revision} of ${header?.revision} with another state of ${other.length} keys: ${other.slice(0, 5).join()}`,
          )
      }
      await report()
    } catch (error) {
      problems.push(error instanceof Error ? (error.stack ?? error.message) : String(error))
    } finally {
      load.stop()
      over.abort()
      for (const watch of watches) watch.close()
      load.close()
      client.close()
      await members.close()
    }
    problems.push(...judgeProcesses(cluster))
    if (problems.length === 0) rmSync(root, { recursive: true })
    else problems.push(`evidence: ${root}`)
    expect(problems).toEqual([])
  },
  FOR_MS + OVERHEAD_MS,
)

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString()
}
