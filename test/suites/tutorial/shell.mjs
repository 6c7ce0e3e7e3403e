// One bash for all commands of a page, so that its folder and variables last as they do in a terminal.
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { on } from 'node:events'

/** An installation from git builds the package, on a machine that may be busy. */
const COMMAND_MS_MAX = 900_000

export class Shell {
  #bash

  constructor(cwd, env) {
    // A process group of its own lets `kill` reach what the commands have left in the background.
    this.#bash = spawn('bash', { cwd, env, detached: true, stdio: ['pipe', 'pipe', 'inherit'] })
    this.#bash.stdout.setEncoding('utf8')
  }

  /** Resolves with the exit code, and with stdout and stderr together. */
  async run(command) {
    const end = randomUUID()
    const options = { signal: AbortSignal.timeout(COMMAND_MS_MAX), close: ['end'] }
    this.#bash.stdin.write(`{ ${command}\n} </dev/null 2>&1; echo ${end} $?\n`)
    let text = ''
    for await (const [chunk] of on(this.#bash.stdout, 'data', options)) {
      text += chunk
      const [printed, code] = text.split(end)
      if (code?.endsWith('\n')) return { printed, code: Number(code) }
    }
    throw new Error(`the shell has ended:\n${text}`)
  }

  kill() {
    try {
      process.kill(-this.#bash.pid, 'SIGKILL')
    } catch (error) {
      if (error.code !== 'ESRCH') throw error
    }
  }
}
