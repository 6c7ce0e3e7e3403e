/** A node of a development cluster: a `quorate serve` child process that exits with its parent. */
import { type ChildProcess, fork } from 'node:child_process'
import { join } from 'node:path'
import { MAIN } from '../entry.js'
import { RotatingFile } from '../serve/log/rotating-file.js'
import type { Rotation } from '../serve/log/settings.js'
import { CLUSTER_FILE, type Cluster, type DevNode, endpointOf, HOST } from './folder.js'
import { keyFileOf, nodeClientOf, secretFileOf } from './keys.js'

export interface ChildExit {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
  readonly livedMs: number
}

export interface ChildOptions {
  readonly dir: string
  readonly cluster: Cluster
  readonly member: DevNode
  /** The flags of `serve` that select a custom state machine. Default: none. */
  readonly machineArguments?: readonly string[]
  readonly onDeath: (death: ChildExit) => void
}

/** Most objects of a node are short-lived, so a larger young generation helps (docs/sizing.md). */
export const EXEC_ARGV = ['--max-semi-space-size=32', '--min-semi-space-size=4']
/** Makes glibc request memory in pages of 2 MiB, where Linux supports that (docs/sizing.md). */
export const TUNABLES = { GLIBC_TUNABLES: 'glibc.malloc.hugetlb=1' }

/** A node's log keeps one old file. */
const LOG_ROTATION: Rotation = {
  bytesMax: 10 * 1024 * 1024,
  daysMax: 0,
  filesMax: 1,
  isLocalTime: false,
  compresses: false,
}
/** This much of a node's latest output is kept in memory, to be shown if it keeps failing. */
const TAIL_CHARS_MAX = 8 * 1024

export class Child {
  readonly member: DevNode
  readonly #options: ChildOptions
  readonly #log: RotatingFile
  #tail = ''
  #process: ChildProcess | null = null
  #hasStarted = false

  constructor(options: ChildOptions) {
    this.member = options.member
    this.#options = options
    const dataDir = join(options.dir, options.member.name)
    this.#log = new RotatingFile(join(dataDir, 'quorate.log'), LOG_ROTATION)
  }

  get endpoint(): string {
    return endpointOf(this.member)
  }

  get pid(): number | null {
    return this.#process?.pid ?? null
  }

  get running(): boolean {
    return this.#process !== null
  }

  lastLines(count: number): string[] {
    return this.#tail
      .split('\n')
      .filter((line) => line !== '')
      .slice(-count)
  }

  start(): void {
    const bornAt = performance.now()
    // A restart may load an edited module beside members that still run the old one.
    const together = this.#hasStarted ? [] : ['--with-all-members']
    this.#hasStarted = true
    const child = fork(MAIN, [...serveArguments(this.#options), ...together], {
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
      execArgv: EXEC_ARGV,
      // Drop the variables that configure a node, so that only cluster.json determines the cluster.
      env: { ...TUNABLES, ...withoutNodeVariables(process.env) },
    })
    this.#process = child
    child.stderr?.setEncoding('utf8').on('data', (text: string) => this.#record(text))
    const died = (code: number | null, signal: NodeJS.Signals | null) => {
      if (this.#process === child) this.#process = null
      this.#options.onDeath({ code, signal, livedMs: performance.now() - bornAt })
    }
    // Report the exit once stderr has closed, so the log is complete. The child's own `close` event
    // never fires after an IPC disconnect.
    child.once('exit', (code, signal) => {
      if (child.stderr?.closed !== false) died(code, signal)
      else child.stderr.once('close', () => died(code, signal))
    })
    // `error` means that an IPC message failed, or that the process did not start. In the second
    // case no `exit` follows.
    child.on('error', (error) => {
      this.#record(`${error.message}\n`)
      if (child.pid === undefined) died(null, null)
    })
  }

  /** Stops the node by closing the IPC channel. A signal too would count as a second Ctrl-C. */
  stop(): void {
    const child = this.#process
    if (child?.connected === true) child.disconnect()
  }

  kill(): void {
    this.#process?.kill('SIGKILL')
  }

  close(): void {
    this.#log.close()
  }

  #record(text: string): void {
    this.#tail = (this.#tail + text).slice(-TAIL_CHARS_MAX)
    this.#log.write(text)
  }
}

function serveArguments(options: ChildOptions): string[] {
  const { dir, cluster, member, machineArguments = [] } = options
  const members = cluster.nodes.map((one) => `${one.name}=http://${HOST}:${one.peerPort}`)
  return [
    'serve',
    ...['--name', member.name],
    ...['--data-dir', join(dir, member.name)],
    ...['--listen-client-urls', `http://${HOST}:${member.clientPort}`],
    ...['--listen-peer-urls', `http://${HOST}:${member.peerPort}`],
    ...['--initial-cluster', members.join(',')],
    ...['--initial-cluster-token', cluster.token],
    ...['--protocol', cluster.protocol],
    ...(cluster.protocol === 'pbft'
      ? keyArguments(dir, member.name)
      : ['--cluster-secret-file', secretFileOf(dir)]),
    ...['--dashboard', 'write'],
    '--enable-fault-injection',
    ...machineArguments,
  ]
}

export function keyArguments(dir: string, name: string): string[] {
  return [
    ...['--cluster-file', join(dir, CLUSTER_FILE)],
    ...['--signing-key-file', keyFileOf(dir, name)],
    ...['--client-signing-key-file', keyFileOf(dir, nodeClientOf(name))],
  ]
}

/** Removes the variables from which `serve` would read its flags and systemd's socket. */
export function withoutNodeVariables(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const ours = /^(QUORATE_|ETCD_|NOTIFY_SOCKET$)/
  return Object.fromEntries(Object.entries(env).filter(([name]) => !ours.test(name)))
}
