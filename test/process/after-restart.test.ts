/** What a restarted member serves while no other member runs. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { createNode, type NodeOptions, type QuorateNode } from '../../src/index.js'
import { freePorts } from '../support/ports.js'

const NAMES = ['n1', 'n2', 'n3']
const KEY = Buffer.from('k').toString('base64')
const ELECTION_MS = 300

let dir = ''
let options: NodeOptions[] = []

/** Sends a request to `node` over HTTP; returns status and body. */
async function ask(node: QuorateNode, path: string, body?: unknown): Promise<string> {
  const init = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) }
  const response = await fetch(`http://${node.clientEndpoint}${path}`, init)
  return `${response.status} ${await response.text()}`
}

const read = (node: QuorateNode) => ask(node, '/v3/kv/range', { key: KEY, serializable: true })

beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-restart-'))
  const ports = await freePorts(3)
  const peers = Object.fromEntries(NAMES.map((name, i) => [name, `127.0.0.1:${ports[i]}`]))
  options = NAMES.map((name) => ({
    name,
    dataDir: join(dir, name),
    listenPeer: peers[name] ?? '',
    listenClient: '127.0.0.1:0',
    peers,
    timing: { electionTimeoutMs: ELECTION_MS, heartbeatMs: 50 },
  }))
  const nodes = await Promise.all(options.map((one) => createNode(one)))
  const [first] = nodes
  if (first === undefined) throw new Error('no node')
  const until = async (told: () => Promise<string>, part: string) => {
    while (!(await told()).includes(part)) await sleep(20)
  }
  await until(() => ask(first, '/v3/kv/put', { key: KEY, value: KEY }), '200')
  await until(() => read(first), '"count":"1"')
  await Promise.all(nodes.map((node) => node.close()))
})

afterAll(() => rm(dir, { recursive: true, force: true }))

it('a member that restarts alone serves the state it had served before, or an error until it is ready', async () => {
  const node = await createNode(options[0] as NodeOptions)
  try {
    // A stale query of an embedding program waits for the same state.
    const waits = node.query(new Uint8Array(0), { consistency: 'stale' })
    const answers = new Set<string>()
    for (let last = ''; !last.startsWith('200'); answers.add(last)) last = await read(node)
    const [served] = [...answers].filter((answer) => answer.startsWith('200'))
    expect(served).toContain('"count":"1"')
    for (const refused of answers) if (refused !== served) expect(refused).toMatch(/^503/)
    await waits
    expect(await ask(node, '/health?serializable=true')).toMatch(/^200/)
    expect(await ask(node, '/health')).toBe('503 {"health":"false","reason":"no leader"}')
  } finally {
    await node.close()
  }
})

it('a member that restarts alone without its commit record serves nothing and reports why', async () => {
  await rm(join(dir, 'n1', 'committed'))
  // A start that learns nothing must not leave a commit record for the next start.
  await (await createNode(options[0] as NodeOptions)).close()
  const node = await createNode(options[0] as NodeOptions)
  try {
    const timeoutMs = 3 * ELECTION_MS
    const stale = node.query(new Uint8Array(0), { consistency: 'stale', timeoutMs })
    await expect(stale).rejects.toThrow('no leader has confirmed the commit index yet')
    expect(await read(node)).toMatch(/^503/)
    for (const path of ['/readyz', '/health', '/health?serializable=true'])
      expect(await ask(node, path)).toMatch(/^503 .*catching up: no leader/s)
    for (const path of ['/livez', '/version', '/metrics'])
      expect(await ask(node, path)).toMatch(/^200/)
  } finally {
    await node.close()
  }
})
