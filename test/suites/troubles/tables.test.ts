import { execFileSync } from 'node:child_process'
import { expect, it, onTestFinished } from 'vitest'
import type { LocalCluster } from '../../../src/cli/local/cluster.js'
import { EtcdClient } from '../../../src/client/index.js'
import { Database } from '../../../src/tables/database.js'
import { PermanentError, queue, table } from '../../../src/tables/index.js'
import { alertsIn, alertsNow, POLL, run, type Scrape, scrape, started, sumOf } from './signs.js'

const layout = { rows: table<number>(), mail: queue<string>(), idle: queue<string>() }

function instance({ endpoints }: LocalCluster, prefix: string, now = () => Date.now()) {
  const client = new EtcdClient({ endpoints })
  const db = new Database(client, layout, { prefix, onError() {} }, now)
  onTestFinished(() => db.close({ graceMs: 0 }).then(() => client.close()))
  return db
}

function lint(text: string): void {
  execFileSync('promtool', ['check', 'metrics'], { input: text })
}

it('nodes report dead and waiting jobs, a late cron and overdue rows, while no instance runs', async () => {
  const cluster = await started()
  const prefix = '/shop/"é"\\/'
  const anHourAgo = Date.now() - 3_600_000
  const db = instance(cluster, prefix, () => anHourAgo)
  await db.write(({ mail }) => mail.add('fails'))
  db.work('mail', () => Promise.reject(new PermanentError()))
  db.cron('tick', '* * * * *', () => {})
  await db.write(({ rows, idle }) => {
    rows.set('a', 1, { ttlMs: 60_000 })
    idle.add('waits')
  })
  await expect.poll(() => db.metrics(), POLL).toMatch(/queue="mail",state="dead"} 1$/m)
  lint(await db.metrics())
  await db.close()
  await expect
    .poll(() => alertsNow(cluster), POLL)
    .toEqual(['QuorateCronLate', 'QuorateDeadJobs', 'QuorateJobsWait', 'QuorateOverdueRows'])
  expect(await run(cluster, 'status', '--check')).toMatchObject({ code: 0 })

  const mended = instance(cluster, prefix)
  mended.work('idle', () => {})
  await mended.removeCron('tick')
  await mended.write(async ({ mail }) => mail.cancel((await mail.dead())[0]!.id))
  await expect.poll(async () => sumOf(await scrape(cluster), 'quorate_tables_'), POLL).toBe(0)
  const series = [...(await scrape(cluster)).keys()]
  expect(series.filter((name) => name.includes('queue="mail",state="dead"'))).toHaveLength(3)
})

it('conflicts and lost claims raise alerts if they last', async () => {
  const cluster = await started({ nodes: 1 })
  let aheadMs = 0
  const [one, other] = [
    instance(cluster, '/t/'),
    instance(cluster, '/t/', () => Date.now() + aheadMs),
  ]
  const scrapes: Scrape[] = []
  const nodes = await scrape(cluster)
  const note = async (times: number) => {
    const lines = (await other.metrics()).matchAll(/^(\w+_total\{.*\}) (\S+)$/gm)
    const series = Array.from(lines, ([, name, value]) => [name!, times * Number(value)] as const)
    scrapes.push(new Map([...nodes, ...series]))
  }
  const hanging = one.work('mail', () => new Promise(() => {}), { claimMs: 60_000 })
  await one.write(({ mail }) => mail.add('hangs'))
  await expect.poll(() => one.metrics(), POLL).toMatch(/queue="mail",state="running"} 1$/m)
  aheadMs = 120_000
  other.work('mail', () => {})
  await expect.poll(() => other.metrics(), POLL).toMatch(/lost_claims_total.* 1$/m)
  await hanging.close({ graceMs: 0 })
  const count = (db: typeof one) =>
    db.write(async ({ rows }) => rows.set('n', ((await rows.get('n')) ?? 0) + 1))
  while (!/conflicts_total.* [1-9]/.test(await other.metrics()))
    await Promise.all([count(one), count(other)])

  await note(0)
  await note(1)
  expect(await alertsIn(cluster, scrapes)).toEqual([])
  // The same again and again, where each write conflicts.
  for (let minute = 1; minute <= 30; minute++) await note(600 * minute)
  const conflicts = 'quorate_tables_conflicts_total{prefix="/t/"}'
  const writes = 'quorate_tables_writes_total{prefix="/t/"}'
  const contended = scrapes.map((all) => new Map(all).set(writes, all.get(conflicts)!))
  expect(await alertsIn(cluster, contended)).toEqual(['QuorateLostClaims', 'QuorateWriteConflicts'])
})
