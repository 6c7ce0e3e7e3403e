/** The `machine` commands and `--machine`, against a sole node in this process and its files. */
import {
  chmodSync,
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { visitAll } from '../../../src/cli/machine/report.js'
import { createNode } from '../../../src/node/create-node.js'
import { readOnlyFileSystem } from '../../../src/node/host/file-system.js'
import type { File } from '../../../src/wal/file-system.js'
import { type Ran, runHere } from './run.js'

const LIBRARY = pathToFileURL(resolve(import.meta.dirname, '../../../dist/define/index.js')).href
const SOURCE = `import { defineMachine, stateMap } from '${LIBRARY}'
export const auctions = defineMachine({
  name: 'auctions',
  state: { lots: stateMap(), notes: stateMap() },
  commands: {
    bid({ lots }, id, amount) {
      if (amount <= lots.get(id)?.high) throw Object.assign(new Error('too low'), { code: 'LOW' })
      lots.set(id, { high: amount, fee: amount / 10 })
      return amount
    },
    note: ({ notes }, id, text) => notes.set(id, text),
  },
  queries: { echo: (_, value) => [value instanceof Date ? 'Date' : typeof value, value] },
})`
const MODULES = {
  old: SOURCE,
  same: SOURCE.replace('amount / 10', 'amount / 5 / 2'),
  fee: SOURCE.replace('amount / 10', 'amount > 50 ? 1 : amount / 10'),
  bug: SOURCE.replace('lots.get(id)?.high', 'lots.get(id).high'),
  expiry: SOURCE.replace('queries:', 'advance: ({ typo }) => typo.size, queries:'),
  added: SOURCE.replace('note:', 'ping() {}, note:'),
  since: SOURCE.replace('note:', 'ping: { since: 2, run() {} }, note:').replace(
    'state:',
    'version: 2, state:',
  ),
  other: SOURCE.replace("'auctions'", "'other'"),
  throws: "\nthrow new Error('no configuration')",
  syntax: 'export const = 1',
  imports: "import 'no-such-package'",
  awaits: `${SOURCE}\nawait 1`,
  instance: `${SOURCE.replace('export ', '')}\nexport default auctions.create()`,
  two: `${SOURCE}\nexport const second = { ...auctions }`,
}

const root = mkdtempSync(join(tmpdir(), 'quorate-machine-'))
const at = (name: string): string => join(root, name)
afterAll(() => rmSync(root, { recursive: true, force: true }))

/** Runs a command in which `@name` is a path in the test's folder, and shortens the paths again. */
async function quorate(line: string, ...more: string[]): Promise<Ran> {
  const words = line.split(' ').map((word) => word.replace(/^@(.*)/, (_, name) => at(name)))
  const { code, stdout, stderr } = await runHere([...words, ...more])
  return { code, stdout, stderr: stderr.replaceAll(at('x').slice(0, -1), '') }
}

const linesOf = ({ stdout }: Ran): Record<string, unknown>[] =>
  stdout
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line))

function filesIn(dir: string): string[] {
  const paths = readdirSync(dir, { recursive: true }).map((name) => join(dir, String(name)))
  return paths.filter((path) => statSync(path).isFile()).sort()
}

function open(dir: string, more: { limits?: object; restoreFrom?: string } = {}) {
  const limits = { segmentBytes: 1024 * 1024, ...more.limits }
  const machine = createRequire(root)(at('old.mjs')).auctions.create()
  return createNode({ dataDir: at(dir), machine, listenClient: '127.0.0.1:0', ...more, limits })
}

beforeAll(async () => {
  for (const [name, text] of Object.entries(MODULES)) writeFileSync(at(`${name}.mjs`), text)
  for (const [dir, limits] of [
    ['data', {}],
    ['snapshots', { snapshotEntries: 4 }],
  ] as const) {
    const node = await open(dir, { limits })
    const call = (words: string) =>
      quorate(`machine call ${words} --endpoints ${node.clientEndpoint}`)
    for (const words of ['bid vase 10', 'bid lamp 20', 'note lamp old']) await call(words)
    await node.backup(at(`${dir}-early.backup`))
    for (const words of ['bid vase 80', 'bid vase 70']) await call(words)
    await node.backup(at(`${dir}-late.backup`))
    await node.close()
  }
  const store = await createNode({ dataDir: at('store') })
  await store.backup(at('store.backup'))
  await store.close()
  await (await open('idle')).close()
  const restored = await open('restored', { restoreFrom: at('data-early.backup') })
  await quorate(`machine call bid vase 80 --endpoints ${restored.clientEndpoint}`)
  await restored.close()
})

describe('machine call', () => {
  let node: Awaited<ReturnType<typeof open>>
  const call = (words: string, ...more: string[]) =>
    quorate(`machine call --endpoints ${node.clientEndpoint} ${words}`, ...more)
  beforeAll(async () => {
    node = await open('live')
    return () => node.close()
  })

  it.each([
    ['vase', '["string","vase"]'],
    ['007', '["string","007"]'],
    ['"5"', '["string","5"]'],
    ['-5', '["number",-5]'],
    ['{"a":[null]}', '["object",{"a":[null]}]'],
    ['2027-01-03T10:00:00Z', '["Date","2027-01-03T10:00:00.000Z"]'],
  ])('passes the argument %s', async (word, printed) => {
    expect(await call('echo', word)).toEqual({ code: 0, stdout: `${printed}\n`, stderr: '' })
  })

  it.each([
    ['{a:1}', 'is not JSON'],
    ['2027-02-30T10:00:00Z', 'is not a valid timestamp'],
    ['12345678901234567890', 'is too large for a number'],
    ['1e999', 'argument 1 of echo'],
  ])('rejects the argument %s', async (word, message) => {
    expect(await call('echo', word)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(message),
    })
  })

  it('prints a result, and exits with 1 for an error of the machine', async () => {
    expect(await call('bid vase 5 --json')).toMatchObject({ code: 0, stdout: '{"result":5}\n' })
    expect(await call('note vase blue')).toMatchObject({ code: 0, stdout: '' })
    expect(await call('bid vase 4')).toEqual({ code: 1, stdout: '', stderr: 'quorate: too low\n' })
    expect(linesOf(await call('bid vase 4 --json'))).toEqual([
      { error: { reason: 'rejected', message: 'too low', code: 'LOW' } },
    ])
    expect((await call('sell')).stderr).toContain('the cluster does not have sell')
    expect((await call('echo 1 --trace')).stderr).toContain('only commands can be traced')
  })

  it('leaves a key-value store unchanged, and says what it is not', async () => {
    const store = await createNode({ dataDir: at('served-store'), listenClient: '127.0.0.1:0' })
    onTestFinished(() => store.close())
    const ran = await quorate(`machine call bid vase 5 --endpoints ${store.clientEndpoint}`)
    expect(ran).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('no defined state machine'),
    })
  })

  it('is visible in the directory while the node runs', async () => {
    await call('note rug red')
    const list = async () => (await quorate('machine state @live --machine @old.mjs')).stdout
    await expect.poll(list).toContain('notes "rug" "red"')
  })
})

describe('machine state', () => {
  const LATE =
    'lots "lamp" {"high":20,"fee":2}\nlots "vase" {"high":80,"fee":8}\nnotes "lamp" "old"\n'

  it.each(['@data-late.backup', '@data --machine @old.mjs', '@snapshots --machine @old.mjs'])(
    'lists %s',
    async (source) => {
      expect(await quorate(`machine state ${source}`)).toMatchObject({ code: 0, stdout: LATE })
    },
  )

  it('selects by map and prefix', async () => {
    expect(
      linesOf(await quorate('machine state @data-late.backup --map lots --prefix la --json')),
    ).toMatchObject([
      { type: 'entry', map: 'lots', key: 'lamp', value: { high: 20, fee: 2 } },
      { type: 'summary', keys: 1 },
    ])
  })

  it('prints the keys in which two states differ', async () => {
    expect(await quorate('machine state @data-early.backup @data-late.backup')).toMatchObject({
      code: 5,
      stdout: '- lots "vase" {"high":10,"fee":1}\n+ lots "vase" {"high":80,"fee":8}\n',
    })
    const [vase] = linesOf(
      await quorate('machine state @data-early.backup @data-late.backup --json'),
    )
    expect(vase).toEqual({
      type: 'difference',
      map: 'lots',
      key: 'vase',
      first: { high: 10, fee: 1 },
      second: { high: 80, fee: 8 },
    })
  })

  it('replays a directory to the index of the backup', async () => {
    const ran = await quorate('machine state @data @data-early.backup --machine @old.mjs')
    expect(ran).toMatchObject({
      code: 0,
      stdout: '',
      stderr: expect.stringContaining('\nverified'),
    })
  })

  it('rejects wrong code, even if it differs only after the index', async () => {
    expect(await quorate('machine state @data --machine @fee.mjs --at 1')).toMatchObject({
      code: 7,
      stdout: '',
      stderr: expect.stringContaining('fee.mjs does not reproduce the state'),
    })
  })

  it('reads the directory of a restored cluster', async () => {
    expect(await quorate('machine state @restored --machine @old.mjs')).toMatchObject({
      stdout: LATE,
      stderr: expect.stringContaining('\nverified'),
    })
  })
})

describe('machine replay', () => {
  const replay = async (words: string) => {
    const ran = await quorate(`machine replay @data --machine ${words}`)
    return { ...ran, stdout: ran.stdout.replace(/\d+ v1 /g, '') }
  }

  it('prints each command with its result', async () => {
    const { stdout, stderr } = await replay('@old.mjs')
    expect(stdout.split('\n')).toEqual([
      'bid "vase" 10 -> ok 10',
      'bid "lamp" 20 -> ok 20',
      'note "lamp" "old" -> ok',
      'bid "vase" 80 -> ok 80',
      'bid "vase" 70 -> rejected {"message":"too low","code":"LOW"}',
      '',
    ])
    expect(stderr).toMatch(/4 bid, 1 note\n.*need the code of version 1 .*\nverified/)
  })

  it('prints the history of a key', async () => {
    expect(linesOf(await replay('@old.mjs --map lots --key vase --json'))).toMatchObject([
      {
        type: 'step',
        name: 'bid',
        args: ['vase', 10],
        status: 'ok',
        result: 10,
        value: { fee: 1 },
      },
      { type: 'step', args: ['vase', 80], value: { fee: 8 } },
      { type: 'summary', commands: { bid: 4, note: 1 }, oldestVersion: 1 },
    ])
  })

  it('passes a harmless change, but not a log without commands', async () => {
    expect(await replay('@same.mjs --against @old.mjs')).toMatchObject({ code: 0, stdout: '' })
    const idle = await quorate('machine replay @idle --machine @fee.mjs --against @old.mjs')
    expect(idle).toMatchObject({
      code: 4,
      stderr: expect.stringContaining('no command to compare'),
    })
  })

  it('stops at the first different write', async () => {
    expect(await replay('@fee.mjs --against @old.mjs')).toMatchObject({
      code: 5,
      stdout:
        '  bid "vase" 80 -> ok 80\n- lots "vase" {"high":80,"fee":8}\n+ lots "vase" {"high":80,"fee":1}\n',
    })
  })

  it('stops where only the new advance throws, but passes its fix', async () => {
    expect(await replay('@expiry.mjs --against @old.mjs')).toMatchObject({
      code: 5,
      stdout: expect.stringMatching(/\(advance\) \(TypeError: .*size/),
    })
    expect(await replay('@old.mjs --against @expiry.mjs')).toMatchObject({ code: 0 })
  })

  it('fails for other commands at the active version, although the log has no call of them', async () => {
    expect(await replay('@added.mjs --against @old.mjs')).toMatchObject({
      code: 5,
      stderr: expect.stringContaining('added.mjs adds ping at the active version 1'),
    })
    expect(linesOf(await replay('@old.mjs --against @added.mjs --json'))).toMatchObject([
      { type: 'summary', differsAt: null, added: [], removed: ['ping'] },
    ])
    expect(await replay('@since.mjs --against @old.mjs')).toMatchObject({ code: 0 })
  })

  it('prints a failed advance for every entry', async () => {
    const lines = linesOf(await replay('@expiry.mjs --json'))
    const failed = lines.filter(({ name }) => name === '(advance)')
    expect(failed.length).toBeGreaterThan(10)
    expect(failed.length).toBe(lines.at(-1)?.lastIndex)
  })

  it('shows the exception of a command that fails only with the new code', async () => {
    expect(linesOf(await replay('@bug.mjs --against @old.mjs --json'))).toMatchObject([
      {
        type: 'mismatch',
        first: { status: 'ok' },
        second: { status: 'failed', error: expect.stringMatching(/^TypeError: .*high/) },
      },
      { type: 'difference', map: 'lots', key: 'vase', first: { high: 10 } },
      { type: 'summary', differsAt: expect.any(Number) },
    ])
  })
})

describe('a message names the cause', () => {
  it.each([
    ['missing', /there is no file missing.mjs/],
    ['throws', /throws.mjs cannot be loaded: no configuration \(line 2\)/],
    ['syntax', /syntax.mjs cannot be loaded: Unexpected token/],
    ['imports', /imports.mjs cannot be loaded: Cannot find package 'no-such-package'/],
    ['awaits', /awaits.mjs cannot be loaded: it uses top-level await/],
    ['instance', /instance.mjs exports no state machine: .*without calling create/],
    ['two', /two.mjs exports several state machines \(auctions, second\)/],
  ])('for the module %s, and creates no directory', async (name, message) => {
    for (const command of ['machine replay @data', 'dev --data-dir @new', 'serve --data-dir @new'])
      expect(await quorate(`${command} --machine @${name}.mjs`)).toMatchObject({
        code: 2,
        stderr: expect.stringMatching(message),
      })
    expect(readdirSync(root)).not.toContain('new')
  })

  it.each([
    [
      'machine replay @data --machine @other.mjs',
      7,
      'data belongs to the state machine "auctions", but other.mjs defines "other"',
    ],
    [
      'machine replay @data --machine @old.mjs --against @other.mjs',
      7,
      'other.mjs defines "other"',
    ],
    ['machine replay @data --machine @fee.mjs --against @fee.mjs', 7, 'fee.mjs does not reproduce'],
    ['machine replay @store --machine @old.mjs', 7, 'store belongs to the key-value store'],
    ['machine replay @nowhere --machine @old.mjs', 2, 'there is no directory nowhere'],
    ['machine replay @data/wal --machine @old.mjs', 2, 'name the data directory of one node'],
    ['machine replay @data --machine @old.mjs --key vase', 2, 'give both --map and --key'],
    [
      'machine replay @data --machine @old.mjs --map lot --key vase',
      2,
      'expected one of lots, notes',
    ],
    ['machine state @data', 2, 'add --machine FILE'],
    ['machine state @data --machine @old.mjs --at 999', 2, 'has the indices 0 to'],
    ['machine state @data-late.backup --at 1', 2, 'has only index'],
    ['machine state @store.backup', 7, 'is a backup of the key-value store'],
    ['serve --data-dir @new --accept-replayed-state', 2, 'it needs --machine'],
    [
      'serve --data-dir @new --machine @old.mjs --initial-root-password-file @old.mjs',
      2,
      'only the key-value store has users',
    ],
  ])('for %s', async (command, code, message) => {
    expect(await quorate(command)).toMatchObject({ code, stderr: expect.stringContaining(message) })
  })

  /** Copies a directory, and inverts a byte of stored data in each file in one of its folders. */
  function corrupted(dir: string, folder: string, copy: string): void {
    cpSync(at(dir), at(copy), { recursive: true })
    for (const path of filesIn(join(at(copy), folder))) {
      const bytes = readFileSync(path)
      if (bytes.includes('vase')) bytes[bytes.indexOf('vase')]! ^= 0xff
      writeFileSync(path, bytes)
    }
  }

  it('for an attempt to salvage a custom machine', async () => {
    expect(await quorate('snapshot salvage @data @salvaged.db')).toMatchObject({
      code: 7,
      stderr: expect.stringContaining('"auctions", and only the key-value store can be salvaged'),
    })
  })

  it('for a corrupted log', async () => {
    corrupted('data', 'wal', 'bad-log')
    expect(await quorate('machine replay @bad-log --machine @old.mjs')).toMatchObject({
      code: 7,
      stdout: '',
      stderr: expect.stringMatching(
        /bad-log is corrupted: WAL_CORRUPT: .* at byte .*another member/,
      ),
    })
  })

  it('for a corrupted snapshot that the log cannot replace', async () => {
    corrupted('restored', 'snap', 'bad-snapshot')
    expect(await quorate('machine state @bad-snapshot --machine @old.mjs')).toMatchObject({
      code: 7,
      stderr: expect.stringContaining('bad-snapshot is corrupted: SNAPSHOT_CORRUPT'),
    })
  })
})

it('the offline commands read a read-only copy, and change no file', async () => {
  cpSync(at('snapshots'), at('copy'), { recursive: true })
  const contents = () => filesIn(at('copy')).map((path) => [path, statSync(path).mtimeMs])
  const before = contents()
  for (const path of filesIn(at('copy'))) chmodSync(path, 0o400)
  for (const command of ['machine state', 'machine replay'])
    expect(await quorate(`${command} @copy --machine @old.mjs`)).toMatchObject({ code: 0 })
  for (const command of ['wal dump', 'wal verify'])
    expect(await quorate(`${command} @copy`)).toMatchObject({ code: 0 })
  expect(contents()).toEqual(before)
  // File modes do not bind root, so also check that the files are not opened for writing.
  const file = await new Promise<File | null>((done) =>
    readOnlyFileSystem.open(at('copy/committed'), 'existing', (_, opened) => done(opened)),
  )
  expect(file?.writeNow(0, Uint8Array.of(1))).toMatchObject({ operation: 'write' })
  file?.close(() => {})
})

it('a long replay shows its progress on a terminal, and erases it', async () => {
  const { isTTY } = process.stderr
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'performance'] })
  process.stderr.isTTY = true
  onTestFinished(() => {
    process.stderr.isTTY = isTTY
    vi.useRealTimers()
    write.mockRestore()
  })
  await visitAll('entries replayed', [1, 2, 3], () => vi.advanceTimersByTime(750))
  expect(write.mock.calls.flat()).toContain('\x1b[K2 of 3 entries replayed, 2 s\r')
  expect(write).toHaveBeenLastCalledWith('\x1b[K')
})
