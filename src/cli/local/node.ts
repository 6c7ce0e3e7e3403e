/** A member of a local cluster: its addresses, its flags, and all of its processes so far. */
import { appendFileSync, readFileSync } from 'node:fs'
import { get as httpGet } from 'node:http'
import { get as httpsGet } from 'node:https'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { NodeTlsFiles } from '../../node/node-options.js'
import { type DevNode, HOST } from '../dev/folder.js'
import { PACKAGE } from '../entry.js'
import { appendLog, LocalProcess, lastLines, POLL_MS, WAIT_MS_MAX } from './process.js'

/** The CLI entry point of this build. */
export const QUORATE = join(PACKAGE, 'bin/quorate.js')
const PROBE_MS_MAX = 5_000

export interface ProgramOptions {
  /**
   * A JavaScript file is run as the CLI of a Quorate build. Any other program, such as `etcd` or
   * `bin/etcd`, gets etcd's flags. Default: this build.
   */
  readonly program?: string
  /** Arguments for Node.js itself, used if `program` is a JavaScript file. */
  readonly execArgv?: readonly string[]
  readonly env?: NodeJS.ProcessEnv
  /** Further flags for the node. They follow the default flags, and so override them. */
  readonly flags?: readonly string[]
}

/** Options for one start of a node. Flags and variables are added to those of the cluster. */
export interface StartOptions extends ProgramOptions {
  /** A program that runs the node, such as fiu-run. */
  readonly wrapper?: readonly string[]
  /** Omits the flags for name and members, because `env` has the output of `member add`. */
  readonly identityInEnv?: boolean
}

interface NodeSetup extends ProgramOptions {
  readonly dataDir: string
  readonly logFile: string | null
  readonly initialCluster: readonly DevNode[]
  /** The TLS files for a client of this node, or null for plaintext. */
  readonly tls: NodeTlsFiles | null
}

export class LocalNode {
  readonly name: string
  readonly clientPort: number
  readonly peerPort: number
  readonly endpoint: string
  readonly clientUrl: string
  readonly peerUrl: string
  readonly dataDir: string
  readonly initialCluster: string
  /** All processes that have run this node, oldest first. */
  readonly processes: LocalProcess[] = []
  /** The recent output of all the node's processes. A test may clear it. */
  log = ''
  readonly #setup: NodeSetup

  constructor({ name, clientPort, peerPort }: DevNode, setup: NodeSetup) {
    const url = (port: number) => `${setup.tls === null ? 'http' : 'https'}://${HOST}:${port}`
    this.name = name
    this.clientPort = clientPort
    this.peerPort = peerPort
    this.endpoint = `${HOST}:${clientPort}`
    this.clientUrl = url(clientPort)
    this.peerUrl = url(peerPort)
    this.dataDir = setup.dataDir
    this.initialCluster = setup.initialCluster
      .map((one) => `${one.name}=${url(one.peerPort)}`)
      .join()
    this.#setup = setup
  }

  /** The latest process, which may have ended. */
  get process(): LocalProcess {
    const latest = this.processes.at(-1)
    if (latest === undefined) throw new Error(`${this.name} was never started`)
    return latest
  }

  get alive(): boolean {
    return this.processes.at(-1)?.alive ?? false
  }

  /** Alive and not paused. */
  get running(): boolean {
    return this.alive && !this.process.paused
  }

  /** The flags with which `start` runs the node by default. */
  get flags(): string[] {
    return [
      ...['--name', this.name, '--initial-cluster', this.initialCluster],
      ...['--initial-advertise-peer-urls', this.peerUrl],
      ...this.#flagsWithoutIdentity,
    ]
  }

  get #flagsWithoutIdentity(): string[] {
    return [
      ...['--data-dir', this.dataDir, '--listen-peer-urls', this.peerUrl],
      ...['--listen-client-urls', this.clientUrl, '--advertise-client-urls', this.clientUrl],
      ...(this.#setup.flags ?? []),
    ]
  }

  start(options: StartOptions = {}): LocalProcess {
    if (this.alive) throw new Error(`${this.name} runs already`)
    const { program = QUORATE, execArgv = [], wrapper = [] } = { ...this.#setup, ...options }
    const command = [
      ...wrapper,
      ...(isScript(program) ? [process.execPath, ...execArgv, program, 'serve'] : [program]),
      ...(options.identityInEnv === true ? this.#flagsWithoutIdentity : this.flags),
      ...(options.flags ?? []),
    ]
    const onOutput = (text: string) => {
      this.log = appendLog(this.log, text)
      if (this.#setup.logFile !== null) appendFileSync(this.#setup.logFile, text)
    }
    const env = { ...this.#setup.env, ...options.env }
    const started = new LocalProcess(command, { env, onOutput })
    started.child.once('close', (code, signal) =>
      onOutput(`[exit code ${code} signal ${signal}]\n`),
    )
    this.processes.push(started)
    return started
  }

  /** Stops the node. Returns the exit code, or null if it was killed or was not running. */
  async stop(signal: 'SIGKILL' | 'SIGTERM'): Promise<number | null> {
    return this.alive ? await this.process.stop(signal) : null
  }

  /** Stops the node as an operator would, starts it again, and waits until it is ready. */
  async restart(options: StartOptions = {}): Promise<void> {
    await this.stop('SIGTERM')
    this.start(options)
    await this.ready()
  }

  /** Waits until the node serves clients. Throws at once if it exits. */
  async ready(msMax = WAIT_MS_MAX): Promise<void> {
    for (const end = performance.now() + msMax; ; await sleep(POLL_MS)) {
      const status = await this.#probe('/readyz')
      // etcd 3.4 has no /readyz.
      if ((status === 404 ? await this.#probe('/health') : status) === 200) return
      if (!this.alive || performance.now() > end)
        throw new Error(`${this.name} is not ready: ${lastLines(this.log, 5)}`)
    }
  }

  /** Returns the HTTP status, or null if there is no response. */
  #probe(path: string): Promise<number | null> {
    const { tls } = this.#setup
    const files = tls === null ? [] : [tls.caFile, tls.certFile, tls.keyFile]
    const [ca, cert, key] = files.map((file) => readFileSync(file))
    const options = { ca, cert, key, agent: false, signal: AbortSignal.timeout(PROBE_MS_MAX) }
    const get = tls === null ? httpGet : httpsGet
    return new Promise((resolve) =>
      get(this.clientUrl + path, options)
        .on('response', (response) => resolve(response.resume().statusCode ?? null))
        .on('error', () => resolve(null)),
    )
  }
}

function isScript(program: string): boolean {
  return /\.c?js$/.test(program)
}
