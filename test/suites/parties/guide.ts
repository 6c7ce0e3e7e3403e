/**
 * Runs the blocks of docs/pbft.md, with a folder and a shell for each machine. Only the
 * addresses and the size of the quota are replaced, and the replicas accept injected faults.
 * Each replica has its own loopback address but connects from 127.0.0.1, as if it were behind NAT.
 */
import { spawn } from 'node:child_process'
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect } from 'vitest'
import { withoutNodeVariables } from '../../../src/cli/dev/child.js'
import { PACKAGE } from '../../../src/cli/entry.js'
import { QUORATE } from '../../../src/cli/local/node.js'
import type { PortBlock } from '../../../src/cli/local/ports.js'

export const REPLICAS = ['n1', 'n2', 'n3', 'n4']
export const MACHINES = [...REPLICAS, 'app']
export const QUOTA_BYTES = 3_000_000
const END = 'end of the block'
const SECTIONS = new Map(
  readFileSync(join(PACKAGE, 'docs/pbft.md'), 'utf8')
    .split(/^## /m)
    .filter((section) => section.includes('```'))
    .map((section) => [section.split('\n')[0]!, section]),
)
/** A code block, or a link that stands for the block in which the parties sign. */
const STEP = /^```(\w+)\n(.*?)^```|\[sign the change\]/gms
const SIGNING = /^# on .*\nquorate member show[^`]*/m.exec(SECTIONS.get('Permissions')!)![0]
/** Shifts the clock of a process by the ms in the file `clock` of its folder. */
const CLOCK_MODULE = `const { now } = Date, read = () => Number(require('node:fs').readFileSync('clock', 'utf8'))
  let ms = read()
  setInterval(() => { ms = read() }, 100).unref()
  Date.now = () => now() + ms`

interface Variation {
  /** Is called with each block that has run. */
  after?(block: string): unknown
  /** For a procedure of another page that refers to these steps. */
  adapt?(block: string): string
}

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

  get output(): string {
    return this.#output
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
  /** The titles of the sections that have not run yet. */
  readonly remaining = [...SECTIONS.keys()]
  readonly #shells = new Map<string, Shell>()
  readonly #ports: PortBlock

  constructor(ports: PortBlock) {
    this.#ports = ports
    for (const name of [...MACHINES, 'shared', 'bin', 'node_modules']) mkdirSync(this.path(name))
    symlinkSync(QUORATE, this.path('bin/quorate'))
    symlinkSync(PACKAGE, this.path('node_modules/quorate'))
    const PATH = [this.path('bin'), dirname(process.execPath), process.env.PATH].join(':')
    const env = {
      ...withoutNodeVariables(process.env),
      PATH,
      SHARED: this.path('shared'),
      no_proxy: '*',
    }
    writeFileSync(this.path('clock.cjs'), CLOCK_MODULE)
    for (const NAME of MACHINES) {
      this.setClock(NAME, 0)
      const ofReplica = {
        NAME,
        HOST: this.address(NAME).split(':')[0],
        QUORATE_ENABLE_FAULT_INJECTION: 'true',
        NODE_OPTIONS: `--require ${this.path('clock.cjs')}`,
      }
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

  setClock(machine: string, aheadMs: number): void {
    writeFileSync(this.path('clock'), String(aheadMs))
    renameSync(this.path('clock'), this.path(`${machine}/clock`))
  }

  /** Returns what stands for the port 2379 or 2380 of a machine. */
  address(machine: string, port = 2379): string {
    const host = `127.0.0.${REPLICAS.indexOf(machine) + 2}`
    return `${host}:${this.#ports.from + 2 * MACHINES.indexOf(machine) + port - 2379}`
  }

  /** Returns the output. Rejects if a command fails. */
  on(machine: string, commands: string): Promise<string> {
    return this.#shells.get(machine)!.run(this.#local(machine, commands))
  }

  /** Returns what the machine's current or last block has printed. */
  outputOf(machine: string): string {
    return this.#shells.get(machine)!.output
  }

  /** Returns the first command of a section that runs this program. */
  commandOf(title: string, program: string): string {
    const lines = SECTIONS.get(title)!.replaceAll('\\\n', '').split('\n')
    return lines.find((line) => line.startsWith(`${program} `))!
  }

  /** Runs the next section, and returns its output. */
  follow(title: string, after?: Variation['after']): Promise<string> {
    expect(this.remaining.shift()).toBe(title)
    return this.repeat(title, after && { after })
  }

  /** Three parties sign `change.json`. */
  sign(): Promise<string> {
    return this.#run(SIGNING)
  }

  async repeat(title: string, { after, adapt }: Variation = {}): Promise<string> {
    const section = SECTIONS.get(title)!
    let all = ''
    for (const [, kind = 'sh', block = SIGNING] of section.matchAll(STEP)) {
      if (kind === 'sh') all += await this.#run(adapt?.(block) ?? block)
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
      outputs.push(
        ...(await Promise.all(together.split(', ').map((one) => this.#type(one, block)))),
      )
    // The parties compare their fingerprints and sums.
    const compared = outputs.map((text) => text.match(/^fingerprint: .*|^\w{64} .*/gm)?.join())
    expect(new Set(compared).size).toBe(1)
    return outputs.join('')
  }

  /** Fills in `$FINGERPRINT` from the output of the lines before it, as a reader does. */
  async #type(machine: string, block: string): Promise<string> {
    const [first = '', rest] = block.split(/^(?=.*\$FINGERPRINT)/m)
    const output = await this.on(machine, first)
    if (rest === undefined) return output
    const [, fingerprint = ''] = /^fingerprint: (.*)/m.exec(output)!
    return output + (await this.on(machine, rest.replace('$FINGERPRINT', fingerprint)))
  }

  #local(machine: string, text: string): string {
    return text
      .replace(/(?:10\.0\.0\.(\d)|\$HOST|127\.0\.0\.1):(2379|2380)\b/g, (_, i, port) =>
        this.address(i === undefined ? machine : `n${i}`, Number(port)),
      )
      .replace(/(--quota-backend-bytes) \d+/, `$1 ${QUOTA_BYTES}`)
  }
}
