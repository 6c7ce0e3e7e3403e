import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { quorate } from './support/cluster.js'
import { embedded, Notes, PATIENT, POLL, read, write } from './support/embedded-nodes.js'

it('a restored machine keeps its chunks, index and time, restarts and grows', async () => {
  const old = await embedded(1)
  const node = await old.start('n1')
  const large = 'x'.repeat(700_000)
  await write(node, large)
  await expect.poll(async () => (await write(node, large)).time, POLL).toBeGreaterThan(300)
  const last = await write(node, 'a')
  const saved = await read(node)
  const restoreFrom = join(old.root, 'backup')
  await node.backup(restoreFrom)
  expect(await node.metrics()).toMatch(/^quorate_last_backup_age_seconds /m)
  const { start, address } = await embedded(1)
  const first = await start('n1', { restoreFrom })
  const next = await write(first, 'b')
  expect(next.index).toBeGreaterThan(last.index)
  expect(next.time).toBeGreaterThanOrEqual(last.time)
  await first.close()
  const n1 = await start('n1', { restoreFrom })
  const n2 = await start('n2', { restoreFrom, ...(await n1.members.add('n2', address('n2'))) })
  expect((await read(n2)) === `${saved},b`).toBe(true)
})

it('the commands save and restore a machine, and a wrong file or directory is refused', async () => {
  const old = await embedded(1)
  const node = await old.start('n1', { listenClient: '127.0.0.1:0' })
  await write(node, 'a')
  const restoreFrom = join(old.root, 'backup')
  await quorate(['snapshot', 'save', restoreFrom, `--endpoints=${node.clientEndpoint}`])
  expect((await quorate(['snapshot', 'status', restoreFrom])).stdout).toMatch(/^machine .*index \d/)
  await expect(node.backup(join(old.root, 'no', 'file'))).rejects.toThrow('no directory')
  await node.close()
  await expect(old.start('n1', { restoreFrom })).rejects.toThrow('already has data')
  const store = await embedded(1, 'raft', true)
  await expect(store.start('n1', { restoreFrom })).rejects.toThrow('runs the key-value store')
  const { start, root } = await embedded(1)
  const whole = readFileSync(restoreFrom)
  const bad = join(root, 'bad')
  for (let at = 0; at < whole.length; at++)
    for (const bytes of [whole.subarray(0, at), whole.map((one, i) => (i === at ? ~one : one))]) {
      writeFileSync(bad, bytes)
      await expect(start('n1', { restoreFrom: bad })).rejects.toMatchObject({ exitCode: 7 })
    }
  expect(existsSync(join(root, 'n1'))).toBe(false)
  await quorate(['snapshot', 'restore', restoreFrom, '--name=n1', '--data-dir', join(root, 'n1')])
  expect(await read(await start('n1'))).toBe('a')
})

it('a backup and the directory restored from it refuse another machine and older code', async () => {
  const named = (name: string, version: number) => ({
    machine: Object.assign(new Notes(), { identity: { name, version } }),
  })
  const old = await embedded(1)
  const node = await old.start('n1', named('notes', 2))
  await write(node, 'a')
  const restoreFrom = join(old.root, 'backup')
  await node.backup(restoreFrom)
  const { start, root } = await embedded(1)
  const refuses = async (more: object) => {
    await expect(start('n1', { ...more, ...named('other', 2) })).rejects.toThrow('"notes"')
    await expect(start('n1', { ...more, ...named('notes', 1) })).rejects.toThrow(
      'version 2 or later',
    )
  }
  await refuses({ restoreFrom })
  await quorate(['snapshot', 'restore', restoreFrom, '--name=n1', '--data-dir', join(root, 'n1')])
  await refuses({})
  expect(await read(await start('n1', named('notes', 3)))).toBe('a')
})

it('the store is saved and restored without a client port', async () => {
  const old = await embedded(1, 'raft', true)
  const node = await old.start('n1')
  await node.client.put('key', 'value')
  const restoreFrom = join(old.root, 'backup')
  await node.backup(restoreFrom)
  await expect((await embedded(1)).start('n1', { restoreFrom })).rejects.toThrow(
    'backup of the key-value store',
  )
  const restored = await (await embedded(1, 'raft', true)).start('n1', { restoreFrom })
  expect((await restored.client.range('key')).kvs).toEqual((await node.client.range('key')).kvs)
})

it('the last PBFT replica saves its state, from which replicas with new keys go on', async () => {
  const four = ({ start }: typeof old, more = {}) =>
    Promise.all([start('n1', more), start('n2', more), start('n3', more), start('n4', more)])
  const old = await embedded(4, 'pbft')
  const nodes = await four(old)
  await write(nodes[0], 'a')
  await Promise.all(nodes.map((node) => node.close()))
  const { clientKeyFile: _, ...pbft } = old.keysOf('n1')
  const last = await old.start('n1', { pbft, listenClient: '127.0.0.1:0' })
  const restoreFrom = join(old.root, 'backup')
  await expect(last.backup(restoreFrom, { timeoutMs: 50 })).rejects.toThrow('stale')
  await last.backup(restoreFrom, { ...PATIENT, consistency: 'stale' })
  const save = await quorate([
    'snapshot',
    'save',
    restoreFrom,
    '--consistency=stale',
    `--endpoints=${last.clientEndpoint}`,
  ])
  expect(save.stderr).toContain('without pbft.clientKeyFile')
  const dataDir = join(old.root, 'empty')
  await expect(old.start('n2', { restoreFrom, dataDir })).rejects.toThrow('the old cluster')
  const [n1, n2] = await four(await embedded(4, 'pbft'), { restoreFrom })
  await write(n1, 'b')
  expect(await read(n2)).toBe('a,b')
})

it("saves a program's machine over PBFT on one replica's word, and says so", async () => {
  const { root, start, keysOf } = await embedded(4, 'pbft')
  const names = ['n1', 'n2', 'n3', 'n4']
  const nodes = await Promise.all(names.map((name) => start(name, { listenClient: '127.0.0.1:0' })))
  await write(nodes[0]!, 'a')
  const { clusterFile, clientKeyFile } = keysOf('n1')
  const { stderr } = await quorate([
    ...['snapshot', 'save', join(root, 'backup'), '--command-timeout', '20s'],
    ...['--cluster-file', clusterFile, '--signing-key', clientKeyFile],
    `--endpoints=${nodes.map((node) => node.clientEndpoint)}`,
  ])
  expect(stderr).toMatch(/one replica and is unconfirmed: .* key-value store/)
  expect(existsSync(join(root, 'backup'))).toBe(true)
})
