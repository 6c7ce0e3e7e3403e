/** One definition on real clusters of both protocols, with a caller in another process. */
import { execFile } from 'node:child_process'
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { SILENT } from '../../src/base/log.js'
import { defineMachine, stateMap } from '../../src/define/index.js'
import { createNode, type EmbeddedNode, type NodeOptions } from '../../src/index.js'
import { freePorts } from '../support/ports.js'
import { quorate } from './support/cluster.js'
import { embedded, PATIENT, POLL } from './support/embedded-nodes.js'
import { shopOf } from './support/shop.mjs'

const ROOT = join(import.meta.dirname, '../..')
const run = (script: string, ...args: string[]) =>
  promisify(execFile)(process.execPath, ['-e', script, ...args], { cwd: ROOT })

const CALLER = `
  const { Client, readPbftTrust } = require('quorate/client')
  const [endpoints, files] = JSON.parse(process.argv[1])
  import('./test/process/support/shop.mjs').then(async ({ shopOf }) => {
    const client = new Client({ endpoints, ...(files && { pbft: await readPbftTrust(files) }) })
    const { sell, left } = shopOf(1).connect(client, { timeoutMs: 30000 })
    const results = [await sell('tea', 2), await sell('tea', 99).catch(String), await left('tea')]
    console.log(JSON.stringify(results))
    client.close()
  })`

async function clusterOf(protocol: 'raft' | 'pbft') {
  const names = ['n1', 'n2', 'n3', 'n4'].slice(0, protocol === 'raft' ? 3 : 4)
  const { root, keysOf, start } = await embedded(names.length, protocol)
  const endpoints = (await freePorts(names.length)).map((port) => `127.0.0.1:${port}`)
  const nodes: EmbeddedNode[] = []
  const errors: string[] = []
  const log = { ...SILENT, error: (_: object, text: string) => void errors.push(text) }
  const startOne = async (at: number, version: number, more: Partial<NodeOptions> = {}) => {
    const options = { listenClient: endpoints[at], limits: { snapshotEntries: 10 }, log, ...more }
    nodes[at] = await start(names[at], { machine: shopOf(version).create(), ...options })
  }
  const ready = () => expect.poll(() => nodes.every((node) => node.status().ready), POLL).toBe(true)
  const startAll = async (version: number, more?: Partial<NodeOptions>) => {
    await Promise.all(names.map((_, at) => startOne(at, version, more)))
    await ready()
  }
  const { clusterFile, clientKeyFile: keyFile } = keysOf('n2')
  const access = JSON.stringify([endpoints, protocol === 'pbft' && { clusterFile, keyFile }])
  return { root, nodes, errors, access, startOne, startAll, ready }
}

it.each(['raft', 'pbft'] as const)(
  'over %s, a definition survives a restart, a rolling deploy and a restore',
  async (protocol) => {
    const { root, nodes, errors, access, startOne, startAll, ready } = await clusterOf(protocol)
    const shop = (node = nodes[0]) => shopOf(2).connect(node, PATIENT)
    await startAll(1)
    await shop().stock('tea', 200, new Date(5))
    for (let sold = 0; sold < 150; sold++) await shop().sell('tea', 1)
    expect(JSON.parse((await run(CALLER, access)).stdout)).toEqual([
      48,
      'MachineError: sold out',
      48,
    ])
    await expect(shop().crash()).rejects.toMatchObject({ reason: 'failed' })
    await expect.poll(() => errors.length, POLL).toBe(nodes.length)

    await Promise.all(nodes.map((node) => node.close()))
    await startAll(1)
    expect(await shop().item('tea')).toEqual({ left: 48, since: new Date(5) })

    for (const at of nodes.keys()) {
      await expect(shop().discontinue('tea')).rejects.toMatchObject({ reason: 'unknown' })
      await nodes[at].close()
      await startOne(at, 2)
      await ready()
    }
    await expect
      .poll(() => nodes.every((node) => node.status().machineVersion === 2), POLL)
      .toBe(true)
    const printed = async (...words: string[]) =>
      (await quorate([...words, '--endpoints', JSON.parse(access)[0].join()])).stdout
    expect(await printed('status')).toMatch(
      / \d+ B [\s\S]*^n1, n2, n3.*: version 2 of .*shop.* is active$/m,
    )
    expect(await printed('upgrade', 'status')).toContain('The state machine runs version 2.')
    await shop().stock('coffee', 1, new Date(6))
    expect(await shop().discontinue('coffee')).toBe(true)
    const stateHashes = () => new Set(nodes.map((node) => node.status().stateHash)).size
    await expect.poll(stateHashes, POLL).toBe(1)

    const restoreFrom = join(root, 'backup')
    await nodes[0].backup(restoreFrom, PATIENT)
    await Promise.all(nodes.map((node) => node.close()))
    const next = await clusterOf(protocol)
    // The replay record of another history is ignored.
    cpSync(join(root, 'n1/node.replay'), join(next.root, 'n1/node.replay'))
    await next.startAll(2, { restoreFrom })
    expect(JSON.parse((await run(CALLER, next.access)).stdout)).toEqual([
      46,
      'MachineError: sold out',
      46,
    ])
    expect(await shop(next.nodes[1]).discontinue('tea')).toBe(true)
    expect([...errors, ...next.errors].filter((text) => !text.startsWith('crash of'))).toEqual([])
  },
)

it('a node stops if a restored backup differs from the saved state, unless that is accepted', async () => {
  const [old, next] = [await embedded(1), await embedded(1)]
  const first = await old.start('n1', { machine: shopOf(1).create() })
  await shopOf(1).connect(first, PATIENT).stock('tea', 1, new Date(0))
  const restoreFrom = join(old.root, 'backup')
  await expect
    .poll(() => first.backup(restoreFrom).then(() => readFileSync(restoreFrom, 'latin1')), POLL)
    .toContain('snapshotHashes')
  const start = (acceptReplayedState: boolean) => {
    const restore = (chunks: Iterable<unknown>) => void [...chunks]
    const machine = { ...shopOf(1).create(), restore }
    return next.start('n1', { machine, restoreFrom, acceptReplayedState, log: SILENT })
  }
  const failure = await start(false).then(
    (refused) => new Promise((resolve) => refused.on('failed', resolve)),
    (error: unknown) => error,
  )
  expect(failure).toMatchObject({ kind: 'DataRefused' })
  const node = await start(true)
  expect(await shopOf(1).connect(node, PATIENT).left('tea')).toBe(0)
  expect(node.status().warnings).toEqual([expect.stringContaining('snapshot() or restore()')])
})

it('a restart that rewrites history stops the node, unless the new state is accepted', async () => {
  const dataDir = join((await embedded(1)).root, 'n1')
  const orders = defineMachine({
    name: 'orders',
    state: { ids: stateMap<true>() },
    commands: { order: ({ ids }) => ids.set(id, true) },
    queries: { ids: ({ ids }) => ids.keys() },
  })
  const warnings: string[] = []
  const log = { ...SILENT, warn: (_: object, text: string) => void warnings.push(text) }
  const run = async (call: 'order' | 'ids', acceptReplayedState = false) => {
    const node = await createNode({ dataDir, machine: orders.create(), log, acceptReplayedState })
    const failure = new Promise((resolve) => node.on('failed', resolve))
    const result = await orders
      .connect(node, PATIENT)
      [call]()
      .catch(() => failure)
    await node.close()
    return result
  }
  let id = 'first'
  await run('order')
  id = 'second'
  const refusal = { kind: 'DataRefused', message: expect.stringContaining('acceptReplayedState') }
  expect(await run('ids')).toMatchObject(refusal)
  expect(await run('ids')).toMatchObject(refusal)
  const unheard = await createNode({ dataDir, machine: orders.create(), log })
  await expect(orders.connect(unheard, PATIENT).order()).rejects.toThrow('acceptReplayedState')
  await unheard.close()
  id = 'first'
  expect(await run('ids')).toEqual(['first'])
  id = 'second'
  expect(await run('ids', true)).toEqual(['second'])
  expect(await run('ids')).toEqual(['second'])
  expect(warnings.filter((text) => text.includes('acceptReplayedState'))).toHaveLength(1)
})

it.each(['raft', 'pbft'] as const)(
  'over %s, a watch continues through the loss of the leader, and ends with its node',
  async (protocol) => {
    const { nodes, startAll, startOne, ready } = await clusterOf(protocol)
    await startAll(1)
    const leader = await nodes[0].leaderKnown(PATIENT)
    const at = leader === 'n2' ? 2 : 1
    const shop = () => shopOf(1).connect(nodes[at], PATIENT)
    for (let left = 1; left <= 8; left++) await shop().stock('tea', left)
    await nodes[at].close()

    const machine = shopOf(1).create()
    const starting = startOne(at, 1, { machine })
    const results = machine.watch(({ items }) => items.get('tea')?.left)
    // The states of the replay are not shown.
    expect((await results.next()).value).toBe(8)
    await starting
    await ready()
    await nodes[Number(leader.slice(1)) - 1].close()
    await shop().sell('tea', 3)
    expect((await results.next()).value).toBe(5)
    const last = results.next()
    await nodes[at].close()
    expect([(await last).done, (await machine.watch(() => 1).next()).done]).toEqual([true, true])
  },
)

it('finishUpgrade waits for the replay check', async () => {
  const dataDir = join((await embedded(1)).root, 'n1')
  const options = { dataDir, holdMachineVersion: true }
  const first = await createNode({ ...options, machine: shopOf(1).create() })
  for (let left = 0; left < 300; left++) await shopOf(1).connect(first, PATIENT).stock('tea', left)
  await first.close()
  const node = await createNode({ ...options, machine: shopOf(2).create() })
  await node.finishUpgrade(PATIENT).finally(() => node.close())
  expect(node.status().machineVersion).toBe(2)
})

const GROWER = `
  const { execFile } = require('node:child_process')
  const { promisify } = require('node:util')
  const { createNode } = require('quorate')
  const { defineMachine, stateMap } = require('quorate/machine')
  const add = ({ lines }) => {
    for (let i = 0; i < 1000; i++) lines.set(String(lines.size), 'x'.repeat(1000))
  }
  const audit = defineMachine({ name: 'audit', state: { lines: stateMap() }, commands: { add } })
  createNode({ dataDir: process.argv[1], machine: audit.create() }).then(async (node) => {
    const warning = () => node.status().warnings.find((text) => text.includes('heap'))
    while (warning() === undefined) await audit.connect(node, { timeoutMs: 30000 }).add()
    const bytes = Number(/^quorate_machine_state_bytes (.+)/m.exec(await node.metrics())[1])
    const status = ['bin/quorate.js', 'status', '--check', '--data-dir', process.argv[1]]
    const { stdout } = await promisify(execFile)(process.execPath, status)
    console.log(JSON.stringify({ warning: warning(), bytes, status: stdout }))
    await node.close()
  })`

it('a node warns of a growing state well before its heap is full, and passes status --check', async () => {
  const args = ['--max-old-space-size=100', '-e', GROWER, join((await embedded(1)).root, 'n1')]
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: ROOT })
  const { warning, bytes, status } = JSON.parse(stdout)
  expect(status).toContain('over a third of the heap')
  expect(warning).toContain('over a third of the heap')
  expect(bytes / 2 ** 20).toSatisfy((mebibytes: number) => mebibytes > 33 && mebibytes < 36)
})

it('createNode names the mistake of passing a definition', async () => {
  const dataDir = join((await embedded(1)).root, 'n1')
  await expect(createNode({ dataDir, machine: shopOf(1) })).rejects.toThrow(
    'the result of create()',
  )
})

it('quorate/machine loads no server code', async () => {
  const { stdout } = await run(
    `require('quorate/machine'); console.log(JSON.stringify(Object.keys(require.cache)))`,
  )
  const files = [...JSON.parse(stdout), join(ROOT, 'dist/modules/machine.js')]
  const code = files.map((file) => readFileSync(file, 'utf8')).join('\n')
  expect(code).toContain('function defineMachine')
  expect(code).not.toMatch(/class SessionMachine|SessionMachine = class|node:(net|fs|tls)|from "\./)
})
