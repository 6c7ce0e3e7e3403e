/** What an embedded node reports: states that differ, a large store, its failure, a blocked event loop. */

import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { SILENT } from '../../src/base/log.js'
import { Delays } from '../../src/diagnostics/delays.js'
import type { ApplyContext, EmbeddedNode } from '../../src/index.js'
import { KvMachine } from '../../src/machine/kv/kv-machine.js'
import { localClient } from '../../src/node/embedded/local-client.js'
import { realHost } from '../../src/node/host/host.js'
import { MemoryWatch } from '../../src/node/host/memory.js'
import { toConfig } from '../../src/node/node-options.js'
import { startNode } from '../../src/node/start-node.js'
import { embedded, Notes, POLL, read, write } from './support/embedded-nodes.js'

const SLOW = { tags: ['slow'] }
const THREE = ['n1', 'n2', 'n3']
const CHECKED = { stateCheckMs: 200, listenClient: '127.0.0.1:0', log: SILENT }

/** Notes what `instead` returns for the text "odd". The results do not show it. */
function odd(instead: () => string): Notes {
  return new (class extends Notes {
    override apply(command: Uint8Array, context: ApplyContext): Uint8Array {
      return super.apply(
        `${Buffer.from(command)}` === 'odd' ? Buffer.from(instead()) : command,
        context,
      )
    }
  })()
}

const warningsOf = (node: EmbeddedNode) => node.status().warnings?.join()
const probes = ({ clientEndpoint }: EmbeddedNode) =>
  Promise.all(
    ['health', 'readyz'].map(
      async (page) => (await fetch(`http://${clientEndpoint}/${page}`)).status,
    ),
  )

describe.each([
  ['raft', THREE, {}],
  ['pbft', [...THREE, 'n4'], { snapshotEntries: 4 }],
] as const)('over %s', (protocol, names, limits) => {
  it('a member with another state is logged with the indices around the cause', SLOW, async () => {
    const { start } = await embedded(names.length, protocol)
    const logged: { corrupt?: string[]; equalAt?: number; differsAt?: number }[] = []
    const log = { ...SILENT, error: (fields: object) => void logged.push(fields) }
    const more = (name: string) => name === 'n3' && { machine: odd(() => 'other'), log }
    const [node] = await Promise.all(names.map((n) => start(n, { ...CHECKED, limits, ...more(n) })))
    const { index } = await write(node!, 'odd')
    for (let i = 0; i < 4; i++) await write(node!, 'a')
    await expect.poll(() => logged.at(-1)?.corrupt, POLL).toEqual(['n3'])
    expect(logged.at(-1)?.equalAt).toBeLessThan(index)
    expect(logged.at(-1)?.differsAt).toBeGreaterThanOrEqual(index)
  })

  it('members that all differ are not healthy', SLOW, async () => {
    const { start } = await embedded(names.length, protocol)
    const nodes = await Promise.all(
      names.map((n) => start(n, { ...CHECKED, limits, machine: odd(() => n) })),
    )
    for (let i = 0; i < 5; i++) await write(nodes[0]!, 'odd')
    for (const node of nodes) {
      await expect.poll(() => warningsOf(node), POLL).toMatch('no majority')
      await expect.poll(() => probes(node), POLL).toEqual([503, protocol === 'raft' ? 200 : 503])
    }
    await write(nodes[0]!, 'a')
  })

  it('a command that has stopped all members is passed by a mended machine', SLOW, async () => {
    const { start } = await embedded(names.length, protocol)
    const printed = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => printed.mockRestore())
    const broken = () => odd(() => JSON.parse('the cause'))
    const nodes = await Promise.all(names.map((n) => start(n, { machine: broken() })))
    await write(nodes[0]!, 'a')
    const message = expect.stringMatching(/failed at index \d+: SyntaxError/)
    const leader = nodes[names.indexOf(await nodes[0]!.leaderKnown())]!
    await expect(write(leader, 'odd')).rejects.toMatchObject({ cause: { message } })
    await expect.poll(() => printed.mock.calls.flat(), POLL).toContainEqual(message)
    await Promise.all(nodes.map((node) => node.close()))
    await expect(read(leader)).rejects.toMatchObject({ cause: { message } })
    const [node] = await Promise.all(names.map((n) => start(n, { machine: odd(() => 'refused') })))
    await write(node!, 'b')
    expect(await read(node!)).toBe('a,refused,b')
  })
})

it('only the member that differs is not ready, until it is mended', SLOW, async () => {
  const { start } = await embedded(3)
  const machineOf = (name: string) => odd(() => (name === 'n3' ? 'other' : 'odd'))
  const nodes = await Promise.all(THREE.map((n) => start(n, { ...CHECKED, machine: machineOf(n) })))
  await write(nodes[0]!, 'odd')
  for (const node of nodes) await expect.poll(() => warningsOf(node), POLL).toMatch('of n3 differs')
  await expect.poll(() => probes(nodes[0]!), POLL).toEqual([200, 200])
  expect(await probes(nodes[2]!)).toEqual([503, 503])
  await nodes[2]!.close()
  nodes[2] = await start('n3', CHECKED)
  for (const node of nodes) await expect.poll(() => warningsOf(node), POLL).toBe('')
})

it('a store without a client port stops writes if the states differ', SLOW, async () => {
  class Forgetful extends KvMachine {
    override applyInSteps = () => new Uint8Array()
  }
  const { start } = await embedded(3, 'raft', true)
  const more = (name: string) => name === 'n3' && { machine: new Forgetful() }
  const nodes = await Promise.all(
    THREE.map((n) => start(n, { stateCheckMs: 200, log: SILENT, ...more(n) })),
  )
  const [node] = nodes
  await node!.leaderKnown()
  await node!.client.put('a', '1')
  // Only the leader compares the stores periodically. The others learn the result from the alarm.
  const allWarnings = async () => (await Promise.all(nodes.map(warningsOf))).join()
  await expect.poll(allWarnings, POLL).toMatch('of n3 differs')
  await expect.poll(() => warningsOf(node!), POLL).toMatch('replace n3')
  await expect.poll(async () => (await node!.client.alarms()).alarms, POLL).toHaveLength(1)
  await expect(node!.client.put('a', '2')).rejects.toThrow('corrupt cluster')
})

it.each([
  ['the default quota', {}],
  ['a given quota', { limits: { quotaBytes: 9e6 } }],
])('a store without a client port stops writes above %s', SLOW, async (_, more) => {
  const { root, peers, address } = await embedded(1)
  const options = { name: 'n1', peers, listenPeer: address('n1'), dataDir: join(root, 'n1') }
  // It gives the smallest default quota, of 8 MiB.
  const host = { ...realHost(), memory: new MemoryWatch(64 * 1024 * 1024, undefined, () => 0) }
  const node = await startNode(toConfig({ ...options, ...more }), { host })
  onTestFinished(() => node.close())
  await node.status.readiness.started
  const client = localClient(node)
  const fill = async () => {
    for (let i = 0; i < 12; i++) await client.put('k', new Uint8Array(1e6))
  }
  await expect(fill()).rejects.toThrow('database space exceeded')
})

it('a blocked event loop is not logged as a slow disk', SLOW, async () => {
  const { start } = await embedded(3)
  const lines: string[] = []
  const log = { ...SILENT, warn: (_: object, line: string) => void lines.push(line) }
  const nodes = await Promise.all(THREE.map((name) => start(name, { log })))
  await write(nodes[0]!, 'a')
  // Each has had a tick since its start.
  for (const node of nodes)
    await expect.poll(() => node.metrics(), POLL).toMatch(/leader_changes_seen_total [1-9]/)
  const { syncBegan } = Delays.prototype
  const spy = vi.spyOn(Delays.prototype, 'syncBegan').mockImplementation(function (
    this: Delays,
    now,
  ) {
    spy.mockRestore()
    syncBegan.call(this, now)
    // After the write has ended and the sync has begun.
    queueMicrotask(() =>
      process.nextTick(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_200)),
    )
  })
  await write(nodes[0]!, 'b')
  await expect.poll(() => lines.join(), POLL).toMatch('the event loop was blocked')
  expect(lines.join()).not.toMatch(/disk|fdatasync/)
})
