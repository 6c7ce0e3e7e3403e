/** Members that are started with etcd's command line: etcd itself, or `bin/etcd`. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { freePorts } from '../../support/ports.js'
import { startProgram } from './etcdctl.js'

export const BIN_ETCD = resolve(import.meta.dirname, '../../../bin/etcd')
export const QUORATE = resolve(import.meta.dirname, '../../../bin/quorate.js')
/** etcd 3.4 has only the second line in its JSON. */
export const READY = /ready to serve client requests|serving client traffic/

export interface Member {
  readonly pid: number
  readonly ended: Promise<number | null>
  /** stdout and stderr so far. */
  log(): string
  logs(text: string | RegExp): Promise<void>
  stop(signal?: NodeJS.Signals): Promise<void>
}

export interface Place {
  readonly name: string
  readonly dataDir: string
  readonly clientUrl: string
  readonly peerUrl: string
  /** All flags of this member. */
  readonly flags: readonly string[]
}

/** A folder and members that are removed when the test ends. */
export class Bench {
  readonly dir = mkdtempSync(join(tmpdir(), 'quorate-members-'))
  readonly #members: Member[] = []

  constructor() {
    onTestFinished(async () => {
      await Promise.all(this.#members.map((member) => member.stop('SIGKILL')))
      rmSync(this.dir, { recursive: true, force: true })
    })
  }

  /** Returns the places of the members m1, m2 ... of one cluster. */
  async places(count: number): Promise<Place[]> {
    const ports = await freePorts(2 * count)
    const url = (at: number) => `http://127.0.0.1:${ports[at]}`
    const all = Array.from({ length: count }, (_, i) => ({
      name: `m${i + 1}`,
      dataDir: join(this.dir, `m${i + 1}`),
      clientUrl: url(2 * i),
      peerUrl: url(2 * i + 1),
    }))
    const cluster = all.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join()
    return all.map((one) => ({
      ...one,
      flags: [
        ...['--name', one.name, '--data-dir', one.dataDir, '--initial-cluster', cluster],
        ...['--listen-client-urls', one.clientUrl, '--advertise-client-urls', one.clientUrl],
        ...['--listen-peer-urls', one.peerUrl, '--initial-advertise-peer-urls', one.peerUrl],
      ],
    }))
  }

  start(program: string, flags: readonly string[], env: NodeJS.ProcessEnv = {}): Member {
    const options = { cwd: this.dir, env: { ...process.env, ...env } }
    const member = memberOf(
      spawn(program, flags, { ...options, stdio: ['ignore', 'pipe', 'pipe'] }),
    )
    this.#members.push(member)
    return member
  }
}

function memberOf(child: ChildProcess): Member {
  let log = ''
  for (const stream of [child.stdout, child.stderr])
    stream?.setEncoding('utf8').on('data', (text: string) => {
      log += text
    })
  const ended = once(child, 'close').then(() => child.exitCode)
  return {
    pid: child.pid ?? 0,
    ended,
    log: () => log,
    logs: (text) => expect.poll(() => log).toMatch(text),
    stop: async (signal = 'SIGTERM') => {
      child.kill(signal)
      await ended
    },
  }
}

/** Returns the output of a program that has to succeed. */
export async function run(program: string, args: readonly string[], input = ''): Promise<string> {
  const { child, ended } = startProgram(program, args)
  child.stdin?.end(input)
  const { code, stdout, stderr } = await ended
  expect(code, `${program} ${args.join(' ')}: ${stderr}`).toBe(0)
  return stdout
}

export function ctl({ clientUrl }: Pick<Place, 'clientUrl'>, ...args: string[]): Promise<string> {
  return run('etcdctl', [
    '--endpoints',
    clientUrl,
    '--dial-timeout=10s',
    '--command-timeout=15s',
    ...args,
  ])
}
