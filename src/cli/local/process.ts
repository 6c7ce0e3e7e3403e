/** A child process of a test or benchmark, with its output and its exit status. */
import { type ChildProcess, spawn } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { withoutNodeVariables } from '../dev/child.js'

/** The default timeout of waits. A busy machine may need most of it for dozens of PBFT batches. */
export const WAIT_MS_MAX = 120_000
export const POLL_MS = 25
/** A log in memory that outgrows this loses its older half. */
const LOG_CHARS_MAX = 2_000_000

export interface ProcessOptions {
  readonly cwd?: string
  /** Extra variables. The child inherits all others, except those that configure a node. */
  readonly env?: NodeJS.ProcessEnv
  readonly onOutput?: (text: string) => void
}

export class LocalProcess {
  readonly child: ChildProcess
  /** Resolves with the exit code, or null after a signal, once all output has been read. */
  readonly ended: Promise<number | null>
  /** stdout and stderr so far. */
  log = ''
  /** True until the process has ended, also while it is paused. */
  alive = true
  paused = false
  #expectedCodes: readonly (number | null)[] = []

  constructor(command: readonly string[], { cwd, env, onOutput }: ProcessOptions = {}) {
    const [program = '', ...args] = command
    // Give a Node.js child an IPC channel. A node stops when it closes, even if this process dies.
    const channel = command.includes(process.execPath) ? 'ipc' : 'ignore'
    this.child = spawn(program, args, {
      cwd,
      env: { ...withoutNodeVariables(process.env), ...env },
      stdio: ['ignore', 'pipe', 'pipe', channel],
    })
    const keep = (text: string) => {
      this.log = appendLog(this.log, text)
      onOutput?.(text)
    }
    for (const stream of [this.child.stdout, this.child.stderr])
      stream?.setEncoding('utf8').on('data', keep)
    // Only log the error, because `close` follows even if the program cannot be started.
    this.child.on('error', (error) => keep(`${error.message}\n`))
    this.ended = new Promise((resolve) =>
      this.child.once('close', (code) => {
        this.alive = false
        this.paused = false
        resolve(code)
      }),
    )
  }

  /** Describes how the process exited, or null if it is alive or the exit was expected. */
  get failure(): string | null {
    const { exitCode, signalCode } = this.child
    if (this.alive || this.#expectedCodes.includes(exitCode)) return null
    return `ended with ${signalCode ?? `exit code ${exitCode}`}: ${lastLines(this.log, 3)}`
  }

  /** Declares these exit codes as expected, so that `failure` does not report them. */
  mayExit(...codes: readonly number[]): void {
    this.#expectedCodes = codes
  }

  /** Signals the process and returns its exit code. After SIGTERM, a nonzero code is a failure. */
  stop(signal: 'SIGKILL' | 'SIGTERM'): Promise<number | null> {
    if (this.child.kill(signal)) this.#expectedCodes = [signal === 'SIGKILL' ? null : 0]
    if (this.paused) this.resume()
    return this.exited()
  }

  /** Waits for the process to end and returns its exit code. Throws after `msMax`. */
  exited(msMax = WAIT_MS_MAX): Promise<number | null> {
    return new Promise((resolve, reject) => {
      const limit = setTimeout(
        () => reject(this.#error(`did not finish within ${msMax} ms`)),
        msMax,
      )
      this.ended.then(resolve).finally(() => clearTimeout(limit))
    })
  }

  pause(): void {
    this.paused = this.child.kill('SIGSTOP')
  }

  resume(): void {
    this.child.kill('SIGCONT')
    this.paused = false
  }

  /** Waits until the process logs this text, and returns the match. Throws if it exits first. */
  async logs(text: string | RegExp): Promise<string> {
    for (const end = performance.now() + WAIT_MS_MAX; ; await sleep(POLL_MS)) {
      const match = typeof text === 'string' ? text : text.exec(this.log)?.[0]
      if (match !== undefined && this.log.includes(match)) return match
      if (!this.alive || performance.now() > end) throw this.#error(`did not log ${text}`)
    }
  }

  #error(what: string): Error {
    return new Error(`${this.child.spawnargs.join(' ')} ${what}: ${lastLines(this.log, 20)}`)
  }
}

export function appendLog(log: string, text: string): string {
  return (log.length > LOG_CHARS_MAX ? log.slice(-LOG_CHARS_MAX / 2) : log) + text
}

export function lastLines(log: string, count: number): string {
  return log.trimEnd().split('\n').slice(-count).join('\n')
}
