import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { alertsNow, prepared, ready, recovers, statusNames } from './signs.js'

it('a primary whose clock is a minute behind', async () => {
  const cluster = await prepared({ protocol: 'pbft' })
  // The clock is wrong for as long as this file exists.
  const clock = join(cluster.root, 'clock.cjs')
  writeFileSync(
    clock,
    `const { now } = Date, { existsSync } = require('node:fs')
    Date.now = () => now() - (existsSync(__filename) ? 60_000 : 0)`,
  )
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
