/** A child process of a test or benchmark, with its output and its exit status. */
import { type ChildProcess, spawn } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { withoutFlags } from '../dev/child.js'

/** The default timeout. A busy machine may need most of it for a few dozen PBFT batches. */
export const WAIT_MS_MAX = 120_000
export const POLL_MS = 25
/** A log in memory that outgrows this loses its older half. */
const LOG_CHARS_MAX = 2_000_000

export interface ProcessOptions {
  readonly cwd?: string
  /** Added to this process's environment, minus the variables that configure a node. */
  readonly env?: NodeJS.ProcessEnv
  readonly onOutput?: (text: string) => void
}

export class LocalProcess {
  readonly child: ChildProcess
  /** Resolves once the log is complete, with the exit code, or null after a signal. */
  readonly ended: Promise<number | null>
  /** stdout and stderr so far. */
  log = ''
  /** True until the process has ended, also while it is paused. */
  alive = true
  paused = false
  #expectedCodes: readonly (number | null)[] = []

  constructor(command: readonly string[], { cwd, env, onOutput }: ProcessOptions = {}) {
    const [program = '', ...args] = command
    // A node stops when this channel closes, so it does not outlive a parent that is killed.
    const channel = command.includes(process.execPath) ? 'ipc' : 'ignore'
    this.child = spawn(program, args, {
      cwd,
      env: { ...withoutFlags(process.env), ...env },
      stdio: ['ignore', 'pipe', 'pipe', channel],
    })
    const keep = (text: string) => {
      this.log = appendLog(this.log, text)
      onOutput?.(text)
    }
    for (const stream of [this.child.stdout, this.child.stderr])
      stream?.setEncoding('utf8').on('data', keep)
    // A program that cannot be started emits `close` after this.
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

  /** From now on it is no failure if the process ends with one of these codes. */
  mayExit(...codes: readonly number[]): void {
    this.#expectedCodes = codes
  }

  /** Returns the exit code. After SIGTERM, any but 0 is a failure. */
  stop(signal: 'SIGKILL' | 'SIGTERM'): Promise<number | null> {
    if (this.child.kill(signal)) this.#expectedCodes = [signal === 'SIGKILL' ? null : 0]
    if (this.paused) this.resume()
    return this.exited()
  }

  /** Like `ended`, but throws if the process does not end in time. */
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

  /** Waits until the log has this text, and returns the match. Throws if the process ends before. */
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
