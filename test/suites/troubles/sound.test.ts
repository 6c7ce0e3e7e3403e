import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { quorate } from '../../process/support/cluster.js'
import { alertsIn, alertsNow, prepared, ready, run, type Scrape, scrape, started } from './signs.js'

const SCRAPE_SECONDS = 5

it.each(['raft', 'pbft'] as const)(
  'a %s cluster shows no problem and no alert in its first hour, and during a rolling restart',
  async (protocol) => {
    const cluster = await started({ protocol, flags: ['--backup-max-age', '26h'] })
    expect(await alertsNow(cluster, { holdMinutes: 60 })).toEqual([])
    let isOver = false
    const again = async (act: () => Promise<unknown>, pauseMs: number) => {
      while (!isOver) await Promise.all([act(), sleep(pauseMs)])
    }
    const scrapes: Scrape[] = []
    const complaints: string[] = []
    const check = async () => {
      const { code, stdout } = await run(cluster, 'status', '--check')
      if (code !== 0 || !stdout.startsWith('name')) complaints.push(stdout)
    }
    const watching = Promise.all([
      again(() => cluster.client.put('key', 'value').catch(() => {}), 20),
      again(async () => scrapes.push(await scrape(cluster)), SCRAPE_SECONDS * 1_000),
      again(check, 1_000),
    ])
    for (const node of cluster.nodes) {
      await node.stop('SIGTERM')
      // Longer than a member may be away that has crashed.
      await sleep(node.name === 'n1' ? 20_000 : 3_000)
      node.start()
      await node.ready()
    }
    isOver = true
    await watching
    scrapes.push(await scrape(cluster))
    expect(complaints).toEqual([])
    expect(await alertsIn(cluster, scrapes, { everySeconds: SCRAPE_SECONDS })).toEqual([])
    expect(cluster.nodes.map(({ log }) => log).join()).not.toContain('"problem":')
  },
)

it('new certificates of 30 days are no problem', async () => {
  const cluster = await prepared({ tls: true, nodes: 1 })
  const renewed = await quorate(['pki', 'renew', '--dir', `${cluster.root}/tls`, '--days', '30'])
  expect(renewed).toMatchObject({ code: 0 })
  cluster.node('n1').start()
  await ready(cluster)
  const days = [...(await scrape(cluster))].filter(([name]) => name.includes('certificate_days'))
  expect(Math.min(...days.map(([, value]) => value))).toBeLessThan(30)
  expect(await run(cluster, 'status', '--check')).toMatchObject({ code: 0 })
  expect(await alertsNow(cluster)).toEqual([])
})
