/** `member propose`, `show`, `sign` and `submit`, for a cluster without a root. */
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import fc from 'fast-check'
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest'
import { joinWords, splitWords } from '../../../src/cli/parse/admin-command.js'
import { parseClusterFile } from '../../../src/crypto/cluster-file.js'
import { createNode } from '../../../src/index.js'
import { freePorts } from '../../support/ports.js'
import { runHere } from './run.js'

const NAMES = ['n1', 'n2', 'n3', 'n4']
const dir = mkdtempSync(join(tmpdir(), 'quorate-signed-changes-'))
const at = (name: string) => join(dir, name)
const [clusterFile, changeFile] = [at('cluster.json'), at('change.json')]
const ports = await freePorts(8)
const address = (name: string, plus = 0) => `127.0.0.1:${ports[NAMES.indexOf(name) + plus]}`

const jsonOf = (file: string) => JSON.parse(readFileSync(file, 'utf8'))
const edit = (fields: object) =>
  writeFileSync(changeFile, JSON.stringify({ ...jsonOf(changeFile), ...fields }))
const run = (...words: string[]) => runHere([...words, '--cluster-file', clusterFile])
const TIMEOUTS = ['--command-timeout=1m', '--dial-timeout=20s']
const asApp = (...words: string[]) => run(...words, '--signing-key', at('app.key'), ...TIMEOUTS)
const propose = (...words: string[]) => run('member', 'propose', changeFile, ...words, ...TIMEOUTS)
const sign = (name: string, ...flags: string[]) =>
  run('member', 'sign', changeFile, '--signing-key', at(`${name}.key`), ...flags)
const submit = () => asApp('member', 'submit', changeFile)
const failure = (code: number, cause: string) => ({ code, stderr: expect.stringContaining(cause) })

beforeAll(async () => {
  for (const name of [...NAMES, 'app'])
    writeFileSync(at(`${name}.pub`), (await runHere(['keygen', at(`${name}.key`)])).stdout)
  const replicas = NAMES.map((name) => `${at(name)}.pub=${address(name)}`).join()
  await runHere([
    'cluster-file',
    'create',
    clusterFile,
    '--replicas',
    replicas,
    '--clients',
    at('app.pub'),
    '--enable-auth',
  ])
})
beforeEach(() => rmSync(changeFile, { force: true }))
afterAll(() => rmSync(dir, { recursive: true }))

it('a cluster file without a root has a version that 0.6.0 rejects', () => {
  const content = jsonOf(clusterFile)
  expect(content).toMatchObject({ version: 2, authEnabled: true })
  const root = content.clients[0].publicKey
  for (const fields of [
    { version: 1 },
    { authEnabled: undefined },
    { features: undefined },
    { root },
  ])
    expect(() => parseClusterFile(JSON.stringify({ ...content, ...fields }))).toThrow('authEnabled')
})

it('any words are shown in printable ASCII, and read back unchanged', () => {
  const word = fc.oneof(fc.string(), fc.string({ unit: 'binary' }))
  fc.assert(
    fc.property(fc.array(word), (words) => {
      expect(joinWords(words)).toMatch(/^[ -~]*$/)
      expect(splitWords(joinWords(words))).toEqual(words)
    }),
  )
})

it.each<[string, string[]]>([
  ['at least one command', []],
  ['a whole command in quotes', ['']],
  ['a whole command in quotes', ['role', 'add', 'app']],
  ['a whole command in quotes', ['put key value']],
  ['the name of a client', ['user add nobody']],
  ['expected user grant-role USER ROLE', ['user grant-role app']],
  ['expected role add ROLE', ['role add a\nrole add b']],
  ['role name is empty', ['role add ""']],
  ['quotes around a whole word', ['role add "a b']],
  ['unknown option --prefx', ['role grant-permission app read / --prefx']],
  ['read, write or readwrite', ['role grant-permission app all /']],
  ['the only command', ['upgrade finish', 'role add a']],
  ['lacks the features now', ['upgrade finish now']],
  ['split it', Array(1_025).fill('role add a')],
])('propose writes no file, and says: %s', async (cause, commands) => {
  expect(await propose(...commands, '--number=1')).toMatchObject(failure(2, cause))
  expect(existsSync(changeFile)).toBe(false)
})

it('show signs nothing, and sign rejects a file that was replaced since', async () => {
  await propose('user add app', `user add ${'ab'.repeat(32)}`, '--replace-users', '--number=1')
  const { stdout } = await run('member', 'show', changeFile)
  expect(stdout).toMatch(/deletes ALL users.*the key of app.*NOT in the cluster file/s)
  const fingerprint = `--fingerprint=${/fingerprint: (\w+)/.exec(stdout)?.[1]}`
  expect(await sign('n1', fingerprint)).toMatchObject({ code: 0 })
  edit({ commands: ['auth disable'] })
  expect(await sign('n2', fingerprint)).toMatchObject(failure(2, 'a different change'))
  expect(Object.keys(jsonOf(changeFile).signatures)).toEqual(['n1'])
})

it('show prints a change of the replicas', async () => {
  const key = (await runHere(['keygen', at('new.key')])).stdout.trim()
  await run('member', 'replace', 'n4', '--public-key', key, '--change-file', changeFile)
  expect((await run('member', 'show', changeFile)).stdout).toContain(`n4 gets the key ${key}`)
})

it('submit names what is wrong with the signatures', async () => {
  await propose('user add app', '--number=1')
  for (const name of ['n1', 'n2', 'n2']) await sign(name)
  expect(await submit()).toMatchObject(failure(2, '2 signatures of 3'))
  await sign('n3')
  edit({ commands: ['auth disable'] })
  expect(await submit()).toMatchObject(failure(2, 'the signature of n1 is invalid'))
  edit({ cluster: 'another' })
  for (const result of [await submit(), await sign('n4')])
    expect(result).toMatchObject(failure(2, 'a different cluster'))
})

it('three parties grant each permission, although the fourth adds an invalid signature', {
  tags: 'slow',
}, async () => {
  const peers = Object.fromEntries(NAMES.map((name) => [name, address(name, 4)]))
  const start = (name: string) =>
    createNode({
      ...{
        name,
        peers,
        dataDir: at(name),
        listenClient: address(name),
        listenPeer: address(name, 4),
      },
      protocol: 'pbft',
      pbft: { clusterFile, keyFile: at(`${name}.key`) },
    })
  const nodes = await Promise.all(NAMES.map(start))
  onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.close()))))
  const apply = async (...commands: string[]) => {
    rmSync(changeFile, { force: true })
    expect(await propose(...commands)).toMatchObject({ code: 0 })
    edit({ signatures: { n4: '00'.repeat(64) } })
    for (const name of NAMES.slice(0, 3)) await sign(name)
    expect(await submit()).toMatchObject({ code: 0 })
  }
  const grants: [operation: string[], ...commands: string[]][] = [
    [['alarm', 'list'], 'user add app'],
    [
      ['put', '/a b/key', 'value'],
      'role add app',
      'role grant-permission app readwrite "/a b/" --prefix',
      'user grant-role app app',
    ],
    [['snapshot', 'save', at('backup.db')], 'user grant-role app quorate:backup'],
    [['incident', 'save', '--dir', at('saved')], 'user grant-role app quorate:incidents'],
  ]
  for (const [operation, ...commands] of grants) {
    expect(await asApp(...operation)).toMatchObject({ code: 6 })
    await apply(...commands)
    expect(await asApp(...operation)).toMatchObject({ code: 0 })
  }
  const recording = join(at('saved'), readdirSync(at('saved'))[0]!)
  expect(await runHere(['incident', 'open', recording, '--text'])).toMatchObject({ code: 0 })
  await apply('upgrade finish')
  expect(await submit()).toMatchObject(failure(1, 'change 5 was already applied'))
  expect(await asApp('role', 'list')).toMatchObject({ stdout: 'app\n' })
  expect(await asApp('role', 'add', 'more')).toMatchObject({ code: 6 })
})
