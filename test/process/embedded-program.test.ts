/** What a program does with the node in its process, which has no client port. */
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it, onTestFinished } from 'vitest'
import { createNode, type NodeOptions } from '../../src/index.js'
import { freePorts } from '../support/ports.js'

const PATIENT = { timeout: 30_000 }
const LONG = { timeoutMs: 30_000 }
const text = (bytes: Uint8Array) => Buffer.from(bytes).toString()

class Counter {
  count = 0
  hashes = 0
  apply = () => Buffer.from(`${++this.count}`)
  query = () => Buffer.from(`${this.count}`)
  snapshot = () => [this.query()]
  restore(chunks: Iterable<Uint8Array>) {
    this.count = Number(text(Buffer.concat([...chunks])))
  }
  hash() {
    this.hashes++
    return `${this.count}`
  }
}

async function optionsOf(count: number) {
  const root = mkdtempSync(join(tmpdir(), 'quorate-program-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const peers = Object.fromEntries(
    (await freePorts(count)).map((port, i) => [`n${i}`, `127.0.0.1:${port}`]),
  )
  return Object.entries(peers).map(([name, listenPeer]) => ({
    name,
    listenPeer,
    peers,
    dataDir: join(root, name),
  }))
}

async function start(count: number, more: () => Partial<NodeOptions> = () => ({})) {
  const nodes = await Promise.all(
    (await optionsOf(count)).map((one) => createNode({ ...one, ...more() })),
  )
  for (const node of nodes) onTestFinished(() => node[Symbol.asyncDispose]())
  return nodes
}

it('with `forward`, every member takes a burst of commands and executes each once', async () => {
  const nodes = await start(3, () => ({ machine: new Counter(), forward: true }))
  const results = await Promise.all(
    nodes.flatMap((node) =>
      Array.from({ length: 1_500 }, () => node.submit(Uint8Array.of(1), LONG)),
    ),
  )
  expect(new Set(results.map(text)).size).toBe(4_500)
  for (const node of nodes) expect(text(await node.query(Uint8Array.of()))).toBe('4500')
})

it('a command whose time runs out while it waits for its turn is not executed', async () => {
  const machine = new Counter()
  const [node] = await start(1, () => ({ machine }))
  const first = Array.from({ length: 512 }, () => node!.submit(Uint8Array.of(1), LONG))
  await expect(node!.submit(Uint8Array.of(1), { timeoutMs: 0 })).rejects.toMatchObject({
    outcome: 'Overloaded',
  })
  await Promise.all(first)
  expect(text(await node!.submit(Uint8Array.of(1)))).toBe('513')
})

it('the task of `whileLeading` moves with the leadership, and ends with the majority', async () => {
  const nodes = await start(3)
  const runs: { at: number; term: number; signal: AbortSignal }[] = []
  const ends = nodes.map((node, at) =>
    node.whileLeading(async (signal, { term }) => {
      runs.push({ at, term, signal })
      await once(signal, 'abort')
      signal.throwIfAborted()
    }),
  )
  const active = () => runs.filter(({ signal }) => !signal.aborted)
  await expect.poll(active, PATIENT).toHaveLength(1)
  const first = active()[0]!
  await Promise.all([nodes[first.at]!.close(), ends[first.at]])
  await expect.poll(() => active()[0]?.term ?? 0, PATIENT).toBeGreaterThan(first.term)
  await nodes[3 - first.at - active()[0]!.at]!.close()
  await expect.poll(active, PATIENT).toEqual([])
})

it('`whileLeading` rejects with the error of its task, and ends by a signal', async () => {
  const [node] = await start(1)
  await expect(node!.whileLeading(() => Promise.reject(new Error('mine')))).rejects.toThrow('mine')
  const stop = new AbortController()
  await node!.whileLeading(() => stop.abort(), stop)
  expect(stop.signal.aborted).toBe(true)
})

it('`node.client` has keys, watches and locks on every member, also with users on', async () => {
  const nodes = await start(3)
  const [a, b, c] = nodes.map(({ client }) => client)
  const { header } = await a!.put('k', 'first', LONG)
  await a!.userAdd('root', 'secret')
  await a!.userGrantRole('root', 'root')
  await a!.authEnable()
  expect(text((await b!.get('k'))!.value)).toBe('first')
  // More than a stream holds before its writer has to wait.
  for (let i = 0; i < 20; i++) await b!.put('k', Buffer.alloc(200_000, i))
  const seen: number[] = []
  for await (const { events } of c!.watch('k', { startRevision: header!.revision + 1 }))
    if (seen.push(...events.map(({ kv }) => kv.value[0]!)) === 20) break
  expect(seen).toEqual([...Array(20).keys()])
  const lock = await a!.lock('job')
  expect(await b!.tryLock('job')).toBeNull()
  const next = c!.lock('job')
  await lock.release()
  await (await next).release()
  await nodes[0]!.close()
  await expect(a!.get('k')).rejects.toMatchObject({ kind: 'Closed' })
})

it('`status` hashes only if asked to, and `metrics` needs no port', async () => {
  const machine = new Counter()
  const [node] = await start(1, () => ({ machine }))
  await node!.submit(Uint8Array.of(1), LONG)
  machine.hashes = 0
  const status = node!.status()
  expect([status.leader, machine.hashes]).toEqual(['n0', 0])
  expect({ ...status }.stateHash).not.toBe('')
  expect(await node!.metrics()).toMatch(/^etcd_server_is_leader 1$/m)
  expect(await node!.metrics()).not.toContain('process_cpu')
})

it('a kept `status` has the hash of its index, or none', async () => {
  const [node] = await start(1, () => ({ machine: new Counter() }))
  await node!.submit(Uint8Array.of(1), LONG)
  const [read, unread] = [node!.status(), node!.status()]
  expect(inspect(read)).toContain("stateHash: '1'")
  await node!.submit(Uint8Array.of(1), LONG)
  expect([read, unread, node!.status()].map(({ stateHash }) => stateHash)).toEqual(['1', '', '2'])
})

it('a program hears of a secret that is saved as UTF-16', async () => {
  const [options] = await optionsOf(1)
  const clusterSecretFile = `${options!.dataDir}.secret`
  writeFileSync(clusterSecretFile, `\uFEFF${'ab'.repeat(32)}`, { encoding: 'utf16le', mode: 0o600 })
  const warned = once(process, 'warning')
  const node = await createNode({ ...options!, clusterSecretFile })
  onTestFinished(() => node.close())
  expect(String(await warned)).toContain(`${clusterSecretFile} is saved as UTF-16`)
})

it('a closed node is freed', async () => {
  const [options] = await optionsOf(1)
  const live = async () => {
    const machine = new Counter()
    const node = await createNode({ ...options!, machine, listenClient: '127.0.0.1:0' })
    await node.submit(Uint8Array.of(1), LONG)
    await (await fetch(`http://${node.clientEndpoint}/metrics`)).text()
    await node.close()
    return new WeakRef(machine)
  }
  const machine = await live()
  setFlagsFromString('--expose-gc')
  const collected = () => {
    runInNewContext('gc()')
    return machine.deref() === undefined
  }
  await expect.poll(collected, { ...PATIENT, interval: 500 }).toBe(true)
})
