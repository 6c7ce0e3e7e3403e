import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { alertsNow, prepared, ready, recovers, statusNames } from './signs.js'

/** Returns a module that shifts the clock for as long as its file exists. */
function shiftedClock(folder: string, ms: number): string {
  const file = join(folder, 'clock.cjs')
  writeFileSync(
    file,
    `const { now } = Date, { existsSync } = require('node:fs')
    Date.now = () => now() + (existsSync(__filename) ? ${ms} : 0)`,
  )
  return file
}

it('a primary whose clock is a minute behind', async () => {
  const cluster = await prepared({ protocol: 'pbft' })
  const clock = shiftedClock(cluster.root, -60_000)
  for (const node of cluster.nodes)
    node.start({ execArgv: node.name === 'n1' ? ['--require', clock] : [] })
  await ready(cluster)
  await cluster.client.put('key', 'value')
  const sign = { what: /the clock of n1 is wrong/, cause: /[56]\d\.\d s behind/, next: /NTP/ }
  expect((await statusNames(cluster, sign)).stdout).not.toMatch(/the clock of n[234]/)
  expect(await alertsNow(cluster)).toContain('QuorateWrongClock')
  rmSync(clock)
  await recovers(cluster)
})

it('all clocks are set back by two hours', async () => {
  const cluster = await prepared({ protocol: 'pbft' })
  const clock = shiftedClock(cluster.root, 7_200_000)
  for (const node of cluster.nodes) node.start({ execArgv: ['--require', clock] })
  await ready(cluster)
  await cluster.client.put('key', 'value')
  rmSync(clock)
  const sign = { what: /no lease expires/, cause: /another 1(19|20) min/, next: /lease revoke/ }
  expect((await statusNames(cluster, sign, '--check')).code).toBe(1)
  expect(await alertsNow(cluster)).toContain('QuorateTimeAhead')
  shiftedClock(cluster.root, 7_200_000)
  await recovers(cluster)
})
