/**
 * Runs the blocks of docs/four-parties.md, with a folder and a shell for each machine. Only the
 * addresses and the size of the quota are replaced, and the replicas accept injected faults.
 */
import { spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect } from 'vitest'
import { withoutFlags } from '../../src/cli/dev/child.js'
import { PACKAGE } from '../../src/cli/entry.js'
import { QUORATE } from '../../src/cli/local/node.js'
import type { PortBlock } from '../../src/cli/local/ports.js'

export const REPLICAS = ['n1', 'n2', 'n3', 'n4']
export const MACHINES = [...REPLICAS, 'admin', 'app']
export const QUOTA_BYTES = 3_000_000
const END = 'end of the block'

/** It ends at the first command that fails. */
class Shell {
  readonly #child
  #output = ''
  #look = (): void => {}

  constructor(cwd: string, env: NodeJS.ProcessEnv) {
    this.#child = spawn('bash', ['-eu'], { cwd, env, detached: true })
    // Its background jobs end with it, also if the test's process is killed.
    this.#child.stdin.write("exec 2>&1; trap 'kill -KILL 0' EXIT\n")
    this.#child.on('close', () => this.#look())
    this.#child.stdout.setEncoding('utf8').on('data', (text) => {
      this.#output += text
      this.#look()
    })
  }

  run(commands: string): Promise<string> {
    this.#output = ''
    this.#child.stdin.write(`{\n${commands}\n} < /dev/null\necho ${END}\n`)
    return new Promise((resolve, reject) => {
      this.#look = () => {
        if (this.#output.includes(END)) resolve(this.#output.replace(`${END}\n`, ''))
        else if (this.#child.signalCode !== null) reject(new Error(`${commands}\n${this.#output}`))
      }
    })
  }

  close(): void {
    const { pid, signalCode } = this.#child
    if (pid !== undefined && signalCode === null) process.kill(-pid, 'SIGKILL')
  }
}

export class Guide {
  readonly root = mkdtempSync(join(tmpdir(), 'quorate-parties-'))
  /** The sections with blocks that have not run yet. */
  readonly sections = readFileSync(join(PACKAGE, 'docs/four-parties.md'), 'utf8')
    .split(/^## /m)
    .filter((section) => section.includes('```'))
  readonly #shells = new Map<string, Shell>()
  readonly #ports: PortBlock

  constructor(ports: PortBlock) {
    this.#ports = ports
    for (const name of [...MACHINES, 'shared', 'bin', 'node_modules']) mkdirSync(this.path(name))
    symlinkSync(QUORATE, this.path('bin/quorate'))
    symlinkSync(PACKAGE, this.path('node_modules/quorate'))
    const PATH = [this.path('bin'), dirname(process.execPath), process.env.PATH].join(':')
    const env = { ...withoutFlags(process.env), PATH, SHARED: this.path('shared'), no_proxy: '*' }
    for (const NAME of MACHINES) {
      const ofReplica = { NAME, HOST: '127.0.0.1', QUORATE_ENABLE_FAULT_INJECTION: 'true' }
      const own = REPLICAS.includes(NAME) ? ofReplica : {}
      this.#shells.set(NAME, new Shell(this.path(NAME), { ...env, ...own }))
    }
  }

  path(name: string): string {
    return join(this.root, name)
  }

  read(name: string): string {
    return readFileSync(this.path(name), 'utf8')
  }

  /** Returns what stands for the port 2379 or 2380 of a machine. */
  address(machine: string, port = 2379): string {
    return `127.0.0.1:${this.#ports.from + 2 * MACHINES.indexOf(machine) + port - 2379}`
  }

  /** Returns the output. Rejects if a command fails. */
  on(machine: string, commands: string): Promise<string> {
    return this.#shells.get(machine)!.run(this.#local(machine, commands))
  }

  /** Runs the next section, and returns its output. `after` is called with each block that has run. */
  async follow(title: string, after?: (block: string) => unknown): Promise<string> {
    const section = this.sections.shift() ?? ''
    expect(section.split('\n')[0]).toBe(title)
    let all = ''
    for (const [, kind, block = ''] of section.matchAll(/^```(\w+)\n(.*?)^```/gms)) {
      if (kind === 'sh') all += await this.#run(block)
      else {
        const [, file, machine = ''] = /Save this as `(.+)` on `(.+)`/.exec(section)!
        writeFileSync(this.path(`${machine}/${file}`), this.#local(machine, block))
      }
      await after?.(block)
    }
    return all
  }

  close(): void {
    for (const shell of this.#shells.values()) shell.close()
    this.#ports.release()
    rmSync(this.root, { recursive: true, force: true, maxRetries: 5 })
  }

  async #run(block: string): Promise<string> {
    const outputs: string[] = []
    for (const together of /^# on (.+)/.exec(block)![1]!.split(', then '))
      outputs.push(...(await Promise.all(together.split(', ').map((one) => this.on(one, block)))))
    // The parties compare their fingerprints and sums.
    const compared = outputs.map((text) => text.match(/^fingerprint: .*|^\w{64} .*/gm)?.join())
    expect(new Set(compared).size).toBe(1)
    return outputs.join('')
  }

  #local(machine: string, text: string): string {
    return text
      .replace(/(?:10\.0\.0\.(\d)|\$HOST|127\.0\.0\.1):(2379|2380)\b/g, (_, i, port) =>
        this.address(i === undefined ? machine : `n${i}`, Number(port)),
      )
      .replace(/(--quota-backend-bytes) \d+/, `$1 ${QUOTA_BYTES}`)
  }
}
