// Child processes of the Node that runs this file.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'

const WAIT_MS_MAX = 300_000
const POLL_INTERVAL_MS = 200

const running = new Set()

export class NodeProcess {
  output = ''
  #child
  #closed

  constructor(args) {
    this.#child = spawn(process.execPath, args)
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream.setEncoding('utf8').on('data', (text) => {
        this.output += text
      })
    running.add(this)
    this.#closed = once(this.#child, 'close').then(() => running.delete(this))
  }

  /** Returns the first match in the output. */
  async prints(pattern) {
    await eventually(() => pattern.test(this.output) || !running.has(this))
    assert.match(this.output, pattern)
    return pattern.exec(this.output)
  }

  async succeeds(pattern = /^/) {
    await eventually(() => !running.has(this))
    assert.equal(this.#child.exitCode, 0, `${this.#child.spawnargs.join(' ')}: ${this.output}`)
    assert.match(this.output, pattern)
  }

  kill() {
    this.#child.kill('SIGKILL')
    return this.#closed
  }
}

export function killAll() {
  return Promise.all([...running].map((one) => one.kill()))
}

/** Returns false if the condition does not hold in time. */
export async function eventually(holds) {
  for (
    const end = performance.now() + WAIT_MS_MAX;
    performance.now() < end;
    await sleep(POLL_INTERVAL_MS)
  )
    if (holds()) return true
  return false
}

export function hasExited(pid) {
  try {
    return !process.kill(pid, 0)
  } catch {
    return true
  }
}
