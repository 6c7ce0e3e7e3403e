/** `quorate serve` as a process: signals, logs and startup errors. */
import { type ChildProcess, fork, spawn } from 'node:child_process'
import { closeSync, mkdtempSync, openSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { pathToFileURL } from 'node:url'
import { afterAll, afterEach, describe, expect, it } from 'vitest'
import { Client } from '../../../../src/client/index.js'
import { lacks } from '../../../support/facilities.js'
import { freePorts } from '../../../support/ports.js'
import { MAIN, run } from '../run.js'

const root = mkdtempSync(join(tmpdir(), 'quorate-serve-'))
const running: ChildProcess[] = []
afterEach(() => {
  for (const child of running.splice(0)) child.kill('SIGKILL')
})
afterAll(() => rmSync(root, { recursive: true, force: true, maxRetries: 5 }))

interface Served {
  readonly child: ChildProcess
  readonly ended: Promise<number | null>
  readonly lines: () => Record<string, unknown>[]
}

function flags(dir: string, [client, peer]: readonly number[]): string[] {
  return [
    ...['serve', '--name', 'a', '--data-dir', join(root, dir)],
    ...['--listen-client-urls', `http://127.0.0.1:${client}`],
    ...['--listen-peer-urls', `http://127.0.0.1:${peer}`],
    ...['--initial-cluster', `a=http://127.0.0.1:${peer}`],
  ]
}

/** Resolves once it listens. */
async function listening(child: ChildProcess): Promise<Served> {
  running.push(child)
  let text = ''
  const ended = new Promise<number | null>((done) => child.once('exit', (code) => done(code)))
  await new Promise<void>((done, fail) => {
    child.stderr?.on('data', (chunk: Buffer) => {
      text += chunk.toString()
      if (text.includes('"msg":"listening"')) done()
    })
    void ended.then((code) => fail(new Error(`ended with ${code}: ${text}`)))
  })
  const lines = () =>
    text
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as Record<string, unknown>)
  return { child, ended, lines }
}

/** Prints each datagram that arrives at a Unix socket like that of systemd. */
const DATAGRAMS = `
  const { DgramSocketWrap } = require('node-unix-socket-linux-x64-gnu')
  const events = { emit: (name, bytes) => name === '_data' && console.log(String(bytes)) }
  const socket = new DgramSocketWrap(events)
  socket.init(socket)
  socket.startRecv()
  socket.bind(process.argv[1])
  console.log('bound')
  setInterval(() => events, 1_000)`

const stdio = ['ignore', 'ignore', 'pipe'] as const

describe('serve', () => {
  it.skipIf(lacks('signals')).each(['SIGTERM', 'SIGINT'] as const)(
    'stops gracefully on %s, and logs JSON lines',
    async (signal) => {
      const args = flags(signal, await freePorts(2))
      const node = await listening(spawn(process.execPath, [MAIN, ...args], { stdio: [...stdio] }))
      node.child.kill(signal)
      expect(await node.ended).toBe(0)
      const messages = node.lines().map((line) => line.msg)
      expect(messages).toContain('stopping')
      expect(messages.at(-1)).toBe('stopped')
      expect(node.lines().every((line) => line.node === 'a')).toBe(true)
    },
  )

  it.skipIf(process.platform !== 'linux' || process.arch !== 'x64')(
    'notifies systemd, and survives the end of its terminal',
    async () => {
      const socket = join(root, 'notify')
      const systemd = spawn(process.execPath, ['-e', DATAGRAMS, socket], {
        stdio: ['ignore', 'pipe', 'inherit'],
      })
      running.push(systemd)
      const heard = createInterface({ input: systemd.stdout })[Symbol.asyncIterator]()
      expect((await heard.next()).value).toBe('bound')
      const args = flags('systemd', await freePorts(2))
      const env = { ...process.env, NOTIFY_SOCKET: socket }
      const node = await listening(
        spawn(process.execPath, [MAIN, ...args], { stdio: [...stdio], env }),
      )
      node.child.kill('SIGHUP')
      expect((await heard.next()).value).toBe('READY=1')
      node.child.kill('SIGTERM')
      expect((await heard.next()).value).toBe('STOPPING=1')
      expect(await node.ended).toBe(0)
    },
  )

  it.skipIf(lacks('/dev/full'))(
    'continues if its log cannot be written',
    { tags: 'slow' },
    async () => {
      const [client, peer] = await freePorts(2)
      const full = openSync('/dev/full', 'w')
      const args = flags('full', [client!, peer!])
      const child = spawn(process.execPath, [MAIN, ...args], { stdio: ['ignore', 'ignore', full] })
      closeSync(full)
      running.push(child)
      const ended = new Promise<number | null>((done) => child.once('exit', (code) => done(code)))
      const kv = new Client({ endpoints: [`127.0.0.1:${client}`], commandTimeoutMs: 20_000 })
      try {
        const put = kv.put('k', 'v').then(() => 'answered')
        expect(await Promise.race([put, ended.then((code) => `ended with ${code}`)])).toBe(
          'answered',
        )
      } finally {
        kv.close()
      }
      child.kill('SIGTERM')
      expect(await ended).toBe(0)
    },
  )

  it.skipIf(process.platform !== 'linux').each(['darwin', 'win32'])(
    'runs and restarts with the answers of %s',
    { tags: 'slow' },
    async (system) => {
      const answers = `${pathToFileURL(resolve('test/support/elsewhere.mjs'))}?${system}`
      const [client, peer] = await freePorts(2)
      const args = [...flags(system, [client!, peer!]), '--snapshot-count', '2']
      const start = () =>
        listening(
          spawn(process.execPath, ['--import', answers, MAIN, ...args], { stdio: [...stdio] }),
        )
      const kv = new Client({ endpoints: [`127.0.0.1:${client}`], commandTimeoutMs: 20_000 })
      try {
        const first = await start()
        for (const value of ['1', '2', '3', '4', '5']) await kv.put('k', value)
        first.child.kill('SIGTERM')
        expect(await first.ended).toBe(0)
        const second = await start()
        expect(Buffer.from((await kv.get('k'))!.value).toString()).toBe('5')
        second.child.kill('SIGTERM')
        expect(await second.ended).toBe(0)
      } finally {
        kv.close()
      }
    },
  )

  it('ends with its parent', async () => {
    const args = flags('parent', await freePorts(2))
    const child = fork(MAIN, args, { stdio: [...stdio, 'ipc'], execArgv: [] })
    const node = await listening(child)
    child.disconnect()
    expect(await node.ended).toBe(0)
  })

  it('exits with 7 for a locked directory, and with 2 for a taken port', {
    tags: 'slow',
  }, async () => {
    const ports = await freePorts(4)
    const first = flags('locked', ports.slice(0, 2))
    await listening(spawn(process.execPath, [MAIN, ...first], { stdio: [...stdio] }))
    const locked = await run(flags('locked', ports.slice(2)))
    expect(locked.code).toBe(7)
    expect(locked.stderr).toMatch(/quorate: .*locked.*\n$/)
    const taken = await run(flags('other', ports.slice(0, 2)))
    expect(taken.code).toBe(2)
    expect(taken.stderr).toMatch(/quorate: .*port.*\n$/)
    for (const ran of [locked, taken]) expect(ran.stderr).not.toMatch(/\n\s+at /)
  })
})
