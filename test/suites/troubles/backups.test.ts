import { execFile } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import type { LocalCluster } from '../../../src/cli/local/cluster.js'
import { alertsNow, recovers, run, scrape, started, statusNames } from './signs.js'
import { smallDisk } from './small-disk.js'

const FAILED = { what: /the last backup has failed/, next: /snapshot save/ }

function etcdctlSave(cluster: LocalCluster, file: string) {
  const args = ['--endpoints', cluster.endpoint('n1'), 'snapshot', 'save', file]
  return promisify(execFile)('etcdctl', args)
}

it('a backup that fails is reported by all members, until one is saved from any of them', async () => {
  const cluster = await started()
  const at = (name: string) => ['--endpoints', cluster.endpoint(name)]
  const save = (name: string, ...args: string[]) =>
    run(cluster, 'snapshot', 'save', ...args, ...at(name))
  const ages = async () =>
    [...(await scrape(cluster)).keys()].filter((name) => name.includes('last_backup_age'))
  const disk = smallDisk(1)
  disk.fill(0)
  const folder = join(cluster.root, 'backups')
  // It is sent whole before the first byte is written.
  await cluster.client.put('key', 'value')

  expect(await save('n1', disk.path)).toMatchObject({ code: 8 })
  await statusNames(cluster, { ...FAILED, cause: /no space left on device/ }, ...at('n2'))
  expect(await ages()).toEqual([])
  expect(await alertsNow(cluster)).toEqual(['QuorateBackupFailed'])

  await expect(etcdctlSave(cluster, join(disk.path, 'backup.db'))).rejects.toThrow('no space')
  expect(await ages()).toEqual([])
  await statusNames(cluster, { ...FAILED, cause: /./ })

  expect(await save('n1', folder, '--keep', '3')).toMatchObject({ code: 2 })
  await statusNames(cluster, { ...FAILED, cause: /--keep needs a folder/ })

  // The file is complete, and cannot get its name.
  mkdirSync(join(folder, 'taken.db.part', 'x'), { recursive: true })
  expect(await save('n2', join(folder, 'taken.db'))).toMatchObject({ code: 8 })
  await statusNames(cluster, { ...FAILED, cause: /taken.db cannot be written/ })

  for (const node of cluster.nodes) await node.restart()
  await statusNames(cluster, { ...FAILED, cause: /taken.db cannot be written/ })

  expect(await save('n3', folder)).toMatchObject({ code: 0 })
  await recovers(cluster)
  expect(await ages()).toEqual([expect.stringContaining(cluster.endpoint('n3'))])
  expect(await alertsNow(cluster, { everySeconds: 120, holdMinutes: 25 * 60 })).toEqual([])
  expect(await alertsNow(cluster, { everySeconds: 120, holdMinutes: 27 * 60 })).toEqual([
    'QuorateNoBackup',
  ])
})

it('etcdctl gives up in the middle of a backup', async () => {
  const cluster = await started({ nodes: 1 })
  for (let i = 0; i < 60; i++) await cluster.client.put(`key/${i}`, 'x'.repeat(1e6))
  const save = (file: string) => etcdctlSave(cluster, file)
  await expect(save(join(smallDisk(1).path, 'backup.db'))).rejects.toThrow('no space')
  await statusNames(cluster, { ...FAILED, cause: /not read to its end/ })
  await save(join(cluster.root, 'backup.db'))
  await recovers(cluster)
})

it('backups that never reach the cluster', async () => {
  const cluster = await started({ flags: ['--backup-max-age', '20s'] })
  const sign = { what: /a backup is overdue/, cause: /unknown/, next: /check the schedule/ }
  await statusNames(cluster, sign)
  expect(await alertsNow(cluster)).toEqual(['QuorateBackupOverdue'])
  expect(await alertsNow(cluster, { everySeconds: 120, holdMinutes: 27 * 60 })).toContain(
    'QuorateNoBackup',
  )
  await run(cluster, 'snapshot', 'save', join(cluster.root, 'backup.db'))
  await recovers(cluster)
  await statusNames(cluster, { ...sign, what: /a backup is overdue: the last one is from 2/ })
})
