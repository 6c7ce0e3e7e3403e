import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { planCluster } from '../../../src/cli/dev/folder.js'
import { SUPPORTED_FEATURES } from '../../../src/consensus/features.js'
import { genesisText } from '../../../src/consensus/genesis.js'
import { readClusterFile } from '../../../src/crypto/cluster-file.js'
import { runHere as run } from './run.js'

const dir = mkdtempSync(join(tmpdir(), 'quorate-cluster-file-'))
const at = (name: string) => join(dir, name)
const textOf = (name: string) => readFileSync(at(name), 'utf8').trim()
const REPLICAS = [1, 2, 3, 4].map((i) => at(`n${i}.pub=127.0.0.1:${i}`))

const create = (name: string, ...flags: string[]) =>
  run(['cluster-file', 'create', at(name), '--replicas', REPLICAS.join(), ...flags])

beforeAll(async () => {
  for (const name of ['n1', 'n2', 'n3', 'n4', 'root', 'app', 'later'])
    writeFileSync(at(`${name}.pub`), (await run(['keygen', at(`${name}.key`)])).stdout)
  writeFileSync(at('empty.pub'), '')
  writeFileSync(at('weak.pub'), '0'.repeat(64))
  writeFileSync(at('twin.pub'), textOf('n1.pub'))
  await create('cluster.json', '--root', at('root.pub'), '--clients', at('app.pub'))
})
afterAll(() => rmSync(dir, { recursive: true }))

function changed(fields: object): string {
  const content = { ...JSON.parse(textOf('cluster.json')), ...fields }
  writeFileSync(at('changed.json'), JSON.stringify(content))
  return at('changed.json')
}

it('makes a file from public keys, and keeps its root when a client is added', async () => {
  const add = () => run(['cluster-file', 'add', at('cluster.json'), '--clients', at('later.pub')])
  expect(await add()).toMatchObject({ code: 0 })
  expect((await add()).stderr).toContain('later is listed twice')
  expect((await create('cluster.json')).stderr).toContain('already exists')
  const { genesis, clients, endpoints } = readClusterFile(at('cluster.json'))
  expect(genesis).toEqual({ features: [...SUPPORTED_FEATURES], root: textOf('root.pub') })
  expect(clients.map(({ name }) => name)).toEqual(['root', 'app', 'later'])
  expect(endpoints.get('n3')).toBe('127.0.0.1:3')
})

it.each([
  ['holds a private key', '--root', at('root.key')],
  ['cannot be read', '--root', at('missing.pub')],
  ['64 hex digits', '--clients', at('empty.pub')],
  ['key of weak', '--clients', at('weak.pub')],
  ['have the same key', '--root', at('twin.pub')],
  ['at least 4 nodes', '--replicas', REPLICAS.slice(1).join()],
  ['NAME.pub=HOST:PORT', '--replicas', at('n1.pub')],
])('writes no file, and says: %s', async (why, ...flags) => {
  const made = await create('bad.json', ...flags)
  expect(made).toMatchObject({ code: 2, stderr: expect.stringContaining(why) })
  expect(existsSync(at('bad.json'))).toBe(false)
})

it('the fingerprint changes with each field, and not with the layout', async () => {
  const of = async (file: string) =>
    JSON.parse((await run(['cluster-file', 'show', file, '--json'])).stdout).fingerprint
  const original = await of(at('cluster.json'))
  const { nodes, clients } = JSON.parse(textOf('cluster.json'))
  expect(await of(changed({}))).toBe(original)
  for (const fields of [
    { token: 'other' },
    { root: textOf('app.pub') },
    { features: ['upgrade', 'users', 'genesis'] },
    { allowAnonymousClients: true },
    { clients: clients.slice(0, 1) },
    { nodes: [{ ...nodes[0], endpoint: '127.0.0.1:9' }, ...nodes.slice(1)] },
  ])
    expect(await of(changed(fields))).not.toBe(original)
})

it('member verify refuses a file with another root', async () => {
  const newer = changed({ root: textOf('app.pub') })
  const { stderr } = await run(['member', 'verify', newer, '--cluster-file', at('cluster.json')])
  expect(stderr).toContain('another root')
})

it('member verify lists each difference that no signature covers', async () => {
  const verify = async (fields: object) =>
    (await run(['member', 'verify', changed(fields), '--cluster-file', at('cluster.json')])).stdout
  expect(await verify({})).not.toContain('WARNING')
  const { nodes, clients } = JSON.parse(textOf('cluster.json'))
  const [app, other] = [textOf('app.pub'), (await run(['keygen', at('other.key')])).stdout.trim()]
  nodes[0].endpoint = '127.0.0.1:4'
  clients[1].publicKey = other
  clients.push({ name: 'added', publicKey: app })
  const output = await verify({ nodes, clients, allowAnonymousClients: true })
  expect(output.match(/(?<=^ {2}).+/gm)).toEqual([
    'allowAnonymousClients: false -> true',
    `client app: ${app} -> ${other}`,
    'endpoint of n1: 127.0.0.1:1 -> 127.0.0.1:4',
    `client added: (none) -> ${app}`,
  ])
})

it('the genesis is that of 0.6.0, unless the file has authEnabled', () => {
  const of = (fields: object) => genesisText(readClusterFile(changed(fields)).genesis)
  expect(of({ features: ['users', 'upgrade', 'genesis'] })).toBe(
    `{"features":["genesis","upgrade","users"],"root":"${textOf('root.pub')}"}`,
  )
  expect(of({ root: undefined, version: 2, authEnabled: true })).not.toBe(of({ root: undefined }))
})

it('dev names the first features only for a new PBFT cluster', () => {
  const flags = { protocol: 'pbft', dataDir: dir, restart: true }
  const { features, ...older } = planCluster(flags, null, null)
  expect(features).toEqual([...SUPPORTED_FEATURES])
  expect(planCluster(flags, older, null).features).toBeUndefined()
})
