/** One file for etcd and `bin/etcd`: it is checked while etcd runs, and both listen alike. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { present } from '../../../src/base/assert.js'
import { QUORATE } from '../../../src/cli/local/node.js'
import { LocalProcess } from '../../../src/cli/local/process.js'
import { BIN_ETCD, ctl, READY, run, stoppedCluster } from './support/programs.js'

it("bin/etcd takes etcd's place under its file and unit", async ({ onTestFinished }) => {
  const node = present((await stoppedCluster()).nodes[0])
  const { dataDir, clientPort, peerUrl } = node
  const file = `${dataDir}.yml`
  const lines = [
    ...['name: first', 'name: m', `Data-Dir: ${dataDir}`, `initial-cluster: m=${peerUrl}`],
    ...[`listen-peer-urls: ${peerUrl}`, `initial-advertise-peer-urls: ${peerUrl}`],
    `listen-client-urls: http://0.0.0.0:${clientPort},http://0.0.0.0:${clientPort}`,
    ...['auto-compaction-mode: periodic', 'auto-compaction-retention: 1h0m0s'],
    ...['snapshot-count: 0', 'bcrypt-cost: 0', 'auth-token-ttl: 0', 'unknown: 1'],
    'client-transport-security: { ca-file: "" }',
  ]
  writeFileSync(file, lines.join('\n'))
  const env = { ETCD_NAME: 'host', ETCD_DATA_DIR: `${dataDir}/default` }
  const start = async (program: string) => {
    const started = new LocalProcess([program, '--config-file', file], { env })
    onTestFinished(async () => void (await started.stop('SIGKILL')))
    await started.logs(READY)
    return started
  }
  /** The backlog, and the address, which is `*` for both IP versions. */
  const listening = async () =>
    (await run('ss', ['-Hltn', `sport = :${clientPort}`])).split(/\s+/).slice(2, 4)
  const check = () => run(BIN_ETCD, ['--config-file', file, '--check-config', '-enable-v2=false'])

  const etcd = await start('etcd')
  await ctl(node, 'put', 'k', 'v')
  const ofEtcd = await listening()
  expect(ofEtcd).toHaveLength(2)
  expect(await check()).toContain("etcd's data")
  expect(readdirSync(dataDir)).toEqual(['member'])
  await etcd.stop('SIGTERM')

  const takeOver = new LocalProcess([QUORATE, 'snapshot', 'take-over', dataDir], { env })
  expect(await takeOver.ended).toBe(0)
  // It does not know of the file.
  expect(takeOver.log).toContain('ETCD_DATA_DIR')
  await start(BIN_ETCD)
  expect(await ctl(node, 'get', 'k')).toBe('k\nv\n')
  expect(await listening()).toEqual(ofEtcd)
  expect(await check()).toContain('continue with the data')
  expect(JSON.parse(readFileSync(`${dataDir}/node.json`, 'utf8')).starts).toBe(2)
})
