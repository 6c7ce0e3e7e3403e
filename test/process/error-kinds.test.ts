/** Every error of a node has a kind from one list, and says whether its call may have had an effect. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { Client, Connections, readPbftTrust } from '../../src/client/index.js'
import { encodePut, encodeRange, putRequest, rangeRequest } from '../../src/client/kv.js'
import {
  createNode,
  type EmbeddedNode,
  isQuorateError,
  MemberError,
  NodeError,
  SubmitError,
} from '../../src/index.js'
import { openTables, table } from '../../src/tables/index.js'
import { embedded, PATIENT, POLL } from './support/embedded-nodes.js'

const BYTES = Uint8Array.of(1)
const BRIEF = { timeoutMs: 50 }

async function errorOf(call: () => unknown) {
  try {
    await call()
  } catch (error) {
    if (isQuorateError(error)) return error
    throw error
  }
  throw new Error('the call has succeeded')
}

/** Returns the class, the kind and the possible effect. */
async function failure(call: () => unknown): Promise<string> {
  const { name, kind, mayHaveEffect } = await errorOf(call)
  return `${name} ${kind} ${mayHaveEffect}`
}

it('wrong arguments, locked data and a closed node have kinds, and keep their classes', async () => {
  const { root } = await embedded(1)
  const dataDir = join(root, 'sole')
  const node = await createNode({ dataDir })
  onTestFinished(() => node.close())
  const db = openTables(node, { rows: table<number>() })
  writeFileSync(join(root, 'file'), '')
  const cases: [() => unknown, string][] = [
    [() => node.submit('text' as never), 'TypeError Invalid'],
    [() => node.submit(new Uint8Array(2_000_000)), 'RangeError TooLarge'],
    [() => node.query(BYTES, { timeoutMs: Number.NaN }), 'TypeError Invalid'],
    [() => node.whileLeading(null as never), 'TypeError Invalid'],
    [() => node.backup(7 as never), 'TypeError Invalid'],
    [() => node.backup(join(root, 'file', 'backup'), PATIENT), 'NodeError DiskFailed'],
    [() => node.members.add('n2', 'no address'), 'TypeError Invalid'],
    [() => node.members.scale(-1), 'TypeError Invalid'],
    [() => node.members.remove('nobody'), 'MemberError Refused'],
    [() => node.client.put('', 'v'), 'ClientError InvalidRequest'],
    [() => db.read(() => 1, { timeoutMs: 0 }), 'TablesError Invalid'],
    [() => new Connections({ clientsMax: 0 }), 'RangeError InvalidRequest'],
    [() => readPbftTrust({ clusterFile: join(root, 'file') }), 'KeyFileError Invalid'],
    [() => createNode({ dataDir, protocol: 'paxos' as never }), 'NodeError Invalid'],
    [() => createNode({ dataDir }), 'NodeError DataRefused'],
    [() => db.close().then(() => db.read(() => 1)), 'TablesError Closed'],
    [() => node.close().then(() => node.submit(BYTES)), 'NodeError Closed'],
    [() => node.client.get('k'), 'ClientError Closed'],
  ]
  for (const [call, expected] of cases) expect(await failure(call)).toBe(`${expected} false`)
})

it('without a quorum only a write may have had an effect, and the messages are plain', async () => {
  const { start, peers } = await embedded(4, 'pbft', true)
  const nodes = await Promise.all(Object.keys(peers).map((name) => start(name)))
  const [node, ...others] = nodes as [EmbeddedNode, ...EmbeddedNode[]]
  const put = encodePut(putRequest('k', 'v', {}))
  await node.submit(put, PATIENT)
  // A write is not sent before its session is open.
  await node.client.put('k', 'v', PATIENT)
  const command = Promise.all(others.map((one) => one.close())).then(() =>
    errorOf(() => node.submit(put, BRIEF)),
  )
  expect(await command).toBeInstanceOf(SubmitError)
  expect(await command).toMatchObject({ kind: 'Indeterminate', mayHaveEffect: true })
  const query = await errorOf(() => node.query(encodeRange(rangeRequest('k', {})), BRIEF))
  expect(query).toMatchObject({
    kind: 'Unavailable',
    mayHaveEffect: false,
    outcome: 'Indeterminate',
  })
  const change = await errorOf(() => node.members.sign('', BRIEF))
  expect(change).toBeInstanceOf(MemberError)
  expect(change).toMatchObject({ kind: 'Unavailable', mayHaveEffect: false, outcome: 'Refused' })
  expect(change.message).toBe('no quorum has responded within 50 ms')
  const written = await errorOf(() => node.client.put('k', 'v', BRIEF))
  expect(written).toMatchObject({ kind: 'Indeterminate', mayHaveEffect: true })
  expect(written.message).toMatch(/^this node: /)
})

it('an isolated leader names the successor that it has heard of', { tags: 'slow' }, async () => {
  const { start, peers } = await embedded(3)
  const names = Object.keys(peers)
  const options = { listenClient: '127.0.0.1:0', enableFaultInjection: true }
  const nodes = await Promise.all(names.map((name) => start(name, options)))
  const node = nodes[names.indexOf(await nodes[0]!.leaderKnown())]!
  const endpoint = node.clientEndpoint!
  const client = new Client({ endpoints: [endpoint] })
  onTestFinished(() => client.close())
  await client.setPartition(endpoint, names)
  await expect
    .poll(() => errorOf(() => node.submit(BYTES, BRIEF)), POLL)
    .toMatchObject({ kind: 'NoLeader', mayHaveEffect: false, leader: expect.stringMatching(/^n/) })
})

it('a node without a leader says so, until it is closed', async () => {
  const node = await (await embedded(3, 'raft', true)).start('n1')
  expect(await failure(() => node.submit(BYTES, BRIEF))).toBe('SubmitError NoLeader false')
  const waiting = failure(() => node.leaderKnown())
  await node.close()
  expect(await waiting).toBe('SubmitError Closed false')
})

it('a node without a name warns under its default name', async () => {
  const printed = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => void vi.restoreAllMocks())
  const node = await createNode({
    dataDir: join((await embedded(1)).root, 'sole'),
    backupMaxAgeMs: 1,
  })
  onTestFinished(() => node.close())
  await expect.poll(() => printed.mock.calls[0]?.[0], POLL).toMatch(/^createNode: n1: a backup/)
})

it('the exit code of a NodeError gives its kind', () => {
  const kinds = [1, 2, 7, 8].map((code) => new NodeError(code, '').kind)
  expect(kinds).toEqual(['NodeFailed', 'Invalid', 'DataRefused', 'DiskFailed'])
})

it('the page lists exactly the kinds', () => {
  const found = (path: string, pattern: RegExp) =>
    Array.from(readFileSync(path, 'utf8').matchAll(pattern), ([, kind]) => kind)
  const listed = found('docs/reference/errors.md', /^\| `([A-Z]\w+)` \| [A-Z]/gm)
  expect(listed).toEqual(found('src/base/error-kind.ts', /^ {2}\| '(\w+)'/gm))
  expect(listed).toContain('Indeterminate')
})
