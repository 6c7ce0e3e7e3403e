import { mkdirSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { createNode } from '../../../src/index.js'
import {
  alertsNow,
  POLL,
  prepared,
  ready,
  recovers,
  run,
  scrape,
  statusNames,
  sumOf,
} from './signs.js'

it('an archive that is away, has a gap, and is forked', async () => {
  const cluster = await prepared({ nodes: 1 })
  const volume = join(cluster.root, 'volume')
  const archive = join(volume, 'archive')
  const isSent = () =>
    expect
      .poll(() => run(cluster, 'status'), POLL)
      .toMatchObject({
        stdout: expect.stringMatching(/^archive .*: up to date, at revision \d+; backup of/m),
      })
  mkdirSync(volume)
  cluster.node('n1').start({ flags: ['--archive', archive] })
  await ready(cluster)
  await isSent()
  await recovers(cluster)

  renameSync(volume, `${volume}.away`)
  for (const value of ['1', '2', '3']) await cluster.client.put('key', value)
  await statusNames(cluster, { what: /cannot keep the archive/, cause: /no folder/, next: /mount/ })
  expect(await alertsNow(cluster)).toEqual(['QuorateArchiveBehind'])
  expect(await run(cluster, 'compaction', '4')).toMatchObject({ code: 0 })
  // The leader holds compacted changes for ten seconds.
  await sleep(12_000)
  expect(sumOf(await scrape(cluster), 'quorate_archive_behind_seconds')).toBeGreaterThan(12)
  renameSync(`${volume}.away`, volume)
  await statusNames(cluster, { what: /has a gap from/, cause: /compacted/, next: /backup/ })
  await isSent()
  expect(await alertsNow(cluster)).toEqual(['QuorateArchiveGap'])

  const stranger = await createNode({ dataDir: join(cluster.root, 'empty'), archive })
  await stranger.client.put('key', 'other')
  await stranger.close()
  await cluster.node('n1').restart({ flags: ['--archive', archive] })
  await statusNames(cluster, { what: /several stores/, cause: /empty store/, next: /forget/ })
  expect(await alertsNow(cluster)).toEqual(['QuorateArchiveForked'])
})
