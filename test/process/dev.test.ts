/** `quorate dev` as a user runs it: one command, three processes, and the commands that the README shows. */
import { type ChildProcess, spawn } from 'node:child_process'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFailed } from 'vitest'
import { lacks } from '../support/facilities.js'
import { freePorts } from '../support/ports.js'
import { runHere } from '../unit/cli/run.js'
import { MAIN, quorate } from './support/cluster.js'

interface Dev {
  readonly child: ChildProcess
  readonly output: () => string
  /** Resolves with the first line that matches; rejects if the cluster ends without one. */
  line(pattern: RegExp): Promise<string>
  signal(name: NodeJS.Signals): void
  readonly exit: Promise<number | null>
}

/** On Windows, only a console can send Ctrl-C. This module raises the signal that stdin names. */
const SIGNAL_FROM_STDIN =
  "data:text/javascript,process.stdin.on('data', (name) => process.emit(String(name)))"

function startDev(args: readonly string[]): Dev {
  const flags = lacks('signals') ? ['--import', SIGNAL_FROM_STDIN] : []
  const child = spawn(process.execPath, [...flags, MAIN, 'dev', ...args])
  let text = ''
  const waiting = new Set<() => void>()
  const take = (chunk: Buffer) => {
    text += chunk.toString()
    for (const look of [...waiting]) look()
  }
  child.stdout.on('data', take)
  child.stderr.on('data', take)
  onTestFailed(() => console.error(text))
  return {
    child,
    output: () => text,
    signal: (name) => (lacks('signals') ? child.stdin.write(name) : child.kill(name)),
    exit: new Promise((done) => child.once('exit', done)),
    line: (pattern) =>
      new Promise((done, fail) => {
        child.once('close', () => fail(new Error(`ended without a line like ${pattern}: ${text}`)))
        const look = () => {
          const found = text.split('\n').find((line) => pattern.test(line))
          if (found === undefined) return
          waiting.delete(look)
          done(found)
        }
        waiting.add(look)
        look()
      }),
  }
}

interface Row {
  readonly name: string
  readonly pid: number
  readonly role: string
  readonly term: number
  readonly leader: string | null
  readonly stateHash: string
  readonly blocked: readonly string[]
}

it('`quorate dev` serves, survives a partition, restarts killed nodes, stops cleanly and reopens its data', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-dev-'))
  // Three nodes with two ports each, ten ports apart.
  const [base] = await freePorts(22)
  const flags = ['--data-dir', join(dir, 'data'), '--base-port', String(base)]
  let dev = startDev(flags)
  try {
    await dev.line(/^quorate: cluster ready/)
    const { nodes } = JSON.parse(await readFile(join(dir, 'data', 'cluster.json'), 'utf8')) as {
      nodes: { name: string; clientPort: number }[]
    }
    const endpoints = nodes.map((node) => `127.0.0.1:${node.clientPort}`)
    const at = ['--endpoints', endpoints.join(',')]
    const status = async () =>
      JSON.parse((await runHere(['status', '--json', ...at])).stdout) as Row[]

    expect(await quorate(['put', 'hello', 'world', ...at])).toMatchObject({
      code: 0,
      stdout: 'OK\n',
    })
    expect((await quorate(['get', 'hello', ...at])).stdout).toBe('hello\nworld\n')
    expect(await runHere(['get', 'nobody', ...at])).toMatchObject({ code: 0, stdout: '' })

    // The leader is cut off, the majority continues, and after the partition heals all nodes are equal again.
    const leader = (await status()).find((row) => row.role === 'leader')!.name
    const rest = nodes.map((node) => node.name).filter((name) => name !== leader)
    expect((await runHere(['partition', leader, rest.join(','), ...at])).code).toBe(0)
    expect((await runHere(['put', 'k', 'v', '--command-timeout', '15s', ...at])).code).toBe(0)
    const cut = await status()
    expect(cut.find((row) => row.name === leader)!.blocked.toSorted()).toEqual(rest)
    expect((await runHere(['heal', ...at])).code).toBe(0)

    // A killed node is restarted and reported.
    const victim = (await status())[0]!
    process.kill(victim.pid, 'SIGKILL')
    const cause = lacks('signals') ? '.*1' : 'SIGKILL'
    await dev.line(new RegExp(`${victim.name} failed \\(${cause}\\); restarting it$`))
    await dev.line(new RegExp(`${victim.name} restarted`))
    const states = async () => [...new Set((await status()).map((row) => row.stateHash))]
    await expect.poll(states, { timeout: 30_000 }).toEqual([expect.any(String)])

    const pids = (await status()).map(({ pid }) => pid)
    await runHere(['user', 'add', 'root:secret', ...at])
    expect(await runHere(['auth', 'enable', ...at])).toMatchObject({ code: 0 })
    dev.signal('SIGINT')
    expect(await dev.exit).toBe(0)
    for (const pid of pids) expect(() => process.kill(pid, 0)).toThrow('ESRCH')
    expect(await readFile(join(dir, 'data', 'n1', 'quorate.log'), 'utf8')).not.toBe('')

    // A second start with nothing but `--data-dir` reopens all data, and finds the leader without a user.
    dev = startDev(['--data-dir', join(dir, 'data')])
    await dev.line(/^quorate: cluster ready/)
    const anybody = await runHere(['get', 'k', ...at])
    expect(anybody).toMatchObject({ code: 6, stderr: expect.stringContaining('--user') })
    const root = ['--user', 'root:secret']
    expect((await runHere(['get', 'k', ...root, ...at])).stdout).toBe('k\nv\n')
    await writeFile(join(dir, 'data', 'n2', 'root-password'), 'found\n')
    const owner = ['--user', 'root:found', '--endpoints', endpoints[1]!]
    expect((await runHere(['get', 'k', ...owner])).stdout).toBe('k\nv\n')
    const twin = await runHere(['dev', '--data-dir', join(dir, 'data')])
    expect(twin).toMatchObject({ code: 2, stderr: expect.stringContaining('is taken') })
    dev.signal('SIGTERM')
    expect(await dev.exit).toBe(0)
    expect((await runHere(['wal', 'dump', join(dir, 'data')])).stderr).toContain('of one node')
    const verified = await runHere(['wal', 'verify', join(dir, 'data', 'n1')])
    expect(verified).toMatchObject({ code: 0, stdout: expect.stringMatching(/^OK: /) })

    const other = await runHere(['dev', '--data-dir', join(dir, 'data'), '--nodes', '5'])
    expect(other.code).toBe(2)
    expect(other.stderr).toMatch(/a cluster of 3/)
  } finally {
    dev.child.kill('SIGKILL')
    await rm(dir, { recursive: true, force: true })
  }
})

it('`quorate dev` stops within three seconds', { tags: 'timed' }, async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-dev-'))
  const [base] = await freePorts(22)
  const dev = startDev(['--data-dir', dir, '--base-port', String(base)])
  try {
    await dev.line(/^quorate: cluster ready/)
    const at = ['--endpoints', `127.0.0.1:${base}`]
    await runHere(['user', 'add', 'root:secret', ...at])
    expect(await runHere(['auth', 'enable', ...at])).toMatchObject({ code: 0 })
    const stoppedAt = performance.now()
    dev.signal('SIGINT')
    expect(await dev.exit).toBe(0)
    expect(performance.now() - stoppedAt).toBeLessThan(3_000)
  } finally {
    dev.child.kill('SIGKILL')
    await rm(dir, { recursive: true, force: true })
  }
})

it('`quorate dev --protocol pbft` creates keys and serves, and `bench` measures such a cluster', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate dev pbft-'))
  const dev = startDev(['--protocol', 'pbft', '--data-dir', join(dir, 'data'), '--base-port', '0'])
  try {
    await dev.line(/^quorate: cluster ready: 4 nodes on pbft/)
    const file = join(dir, 'data', 'cluster.json')
    expect(await dev.line(/put hello world/)).toContain(`--cluster-file "${file}"`)
    const { nodes } = JSON.parse(await readFile(file, 'utf8')) as {
      nodes: { clientPort: number }[]
    }
    const endpoints = nodes.map((node) => `127.0.0.1:${node.clientPort}`).join(',')
    const at = ['--endpoints', endpoints, '--cluster-file', file]
    expect(await quorate(['put', 'hello', 'world', ...at])).toMatchObject({ stdout: 'OK\n' })
    const { stdout } = await runHere(['status', '--json', '--endpoints', endpoints])
    expect((JSON.parse(stdout) as Row[]).filter((row) => row.role === 'primary')).toHaveLength(1)
    dev.signal('SIGINT')
    expect(await dev.exit).toBe(0)

    const measured = ['--protocol', 'pbft', '--seconds', '1', '--only', 'pbft-1-0b', '--json']
    const bench = await quorate(['bench', ...measured, '--dir', dir])
    expect(bench.code).toBe(0)
    const { results } = JSON.parse(bench.stdout.trim().split('\n').at(-1)!)
    expect(results).toMatchObject([{ name: 'pbft-1-0b', errors: 0 }])
    expect(results[0].acknowledged).toBeGreaterThan(0)
  } finally {
    dev.child.kill('SIGKILL')
    await rm(dir, { recursive: true, force: true })
  }
})

it('`quorate dev --machine` runs a module, and rejects its folder for other code', {
  tags: ['slow'],
}, async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-dev-'))
  const [base] = await freePorts(2)
  const flags = ['--data-dir', join(dir, 'data'), '--base-port', String(base), '--nodes', '1']
  const call = (...words: string[]) =>
    runHere(['machine', 'call', ...words, '--endpoints', `127.0.0.1:${base}`])
  const example = join(import.meta.dirname, '../../examples/shop/shop.mjs')
  const library = new URL('../../dist/modules/machine.js', import.meta.url).href
  const changed = join(dir, 'changed.mjs')
  const source = await readFile(example, 'utf8')
  await writeFile(
    changed,
    source.replace('quorate/machine', library).replace('{ left }', '{ left: 9 }'),
  )
  let dev = startDev([...flags, '--machine', example])
  try {
    await dev.line(/machine call NAME/)
    expect(await call('stock', 'tea', '5')).toMatchObject({ code: 0 })
    expect(await call('left', 'tea')).toMatchObject({ code: 0, stdout: '5\n' })
    dev.signal('SIGTERM')
    expect(await dev.exit).toBe(0)

    const replayed = await runHere([
      'machine',
      'replay',
      join(dir, 'data/n1'),
      '--machine',
      example,
    ])
    expect(replayed.stdout).toMatch(/^\d+ v1 stock "tea" 5 -> ok\n$/)
    expect(await runHere(['dev', ...flags])).toMatchObject({
      code: 7,
      stderr: expect.stringContaining('holds a cluster of the state machine "shop"'),
    })
    dev = startDev([...flags, '--machine', changed])
    await dev.line(/gives a different state .* set --accept-replayed-state/)
    expect(await dev.exit).toBe(7)
    dev = startDev([...flags, '--machine', changed, '--accept-replayed-state'])
    await dev.line(/^quorate: cluster ready/)
    expect(await call('left', 'tea')).toMatchObject({ code: 0, stdout: '9\n' })
    dev.signal('SIGTERM')
    expect(await dev.exit).toBe(0)
  } finally {
    dev.child.kill('SIGKILL')
    await rm(dir, { recursive: true, force: true })
  }
})

it('`quorate dev --machine` accepts a new command, except in a node that restarts alone', {
  tags: ['long'],
}, async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-dev-'))
  const module = join(dir, 'shop.mjs')
  const library = new URL('../../dist/modules/machine.js', import.meta.url).href
  const source = await readFile(join(import.meta.dirname, '../../examples/shop/shop.mjs'), 'utf8')
  const add = (commands: string) =>
    writeFile(
      module,
      source.replace('quorate/machine', library).replace('stock:', `${commands} stock:`),
    )
  const flags = [
    '--data-dir',
    join(dir, 'data'),
    '--base-port',
    '0',
    '--nodes',
    '2',
    '--machine',
    module,
  ]
  const hasRecorded = (name: string) =>
    expect
      .poll(() => readFile(join(dir, 'data/n1/node.json'), 'utf8'), { timeout: 20_000 })
      .toContain(`"${name}"`)
  await add('')
  let dev = startDev(flags)
  try {
    await dev.line(/machine call NAME/)
    await hasRecorded('stock')
    dev.signal('SIGTERM')
    expect(await dev.exit).toBe(0)

    await add('ping() {},')
    dev = startDev(flags)
    const pid = Number(/pid (\d+)/.exec(String(await dev.line(/^ +n1 .* pid \d+/)))?.[1])
    await hasRecorded('ping')
    await add('ping() {}, pong() {},')
    process.kill(pid, 'SIGKILL')
    await dev.line(/n1 ended \(exit code 7\): the state machine adds pong/)
    dev.signal('SIGTERM')
    await dev.exit
  } finally {
    dev.child.kill('SIGKILL')
    await rm(dir, { recursive: true, force: true })
  }
})
