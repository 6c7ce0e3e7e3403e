/**
 * Clients of the journal state machine. Every response and replay must match what the first member
 * to apply the command produced.
 */
import { EMPTY } from '../../../base/bytes.js'
import { utf8Decode, utf8Encode } from '../../../base/utf8.js'
import type { Client } from '../../../client/client.js'
import { ClientError } from '../../../client/errors.js'
import type { ApplyContext, MachineIdentity } from '../../../machine/state-machine.js'
import { check, Violation } from '../../../sim/checkers/violation.js'
import { attempt, type Cluster } from '../cluster.js'
import { isValidCommand, type JournalObserver } from '../journal.js'

export class JournalClients implements JournalObserver {
  /** The highest version with which any entry was applied. */
  version = 1
  readonly #cluster: Cluster
  readonly #versions = new Map<number, number>()
  /** The journal line of each command, in log order. */
  readonly #lines = new Map<string, string>()
  readonly #notExecuted = new Set<string>()
  /** The highest number of journal lines that any response has reported. */
  #known = 0
  #lastId = 0

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  advanced({ index, version = 0 }: ApplyContext, code: MachineIdentity): void {
    const first = this.#versions.get(index) ?? version
    const before = this.#versions.get(index - 1) ?? 1
    if (version !== first || version < before || version > code.version)
      this.#fail(
        'one-version',
        `code of version ${code.version} applies index ${index} with ${version}; it had ${first}, after ${before}`,
      )
    this.#versions.set(index, first)
    if (version > this.version) this.#cluster.mark('version-raised')
    if (version < this.version && version < code.version) this.#cluster.mark('past-replayed')
    this.version = Math.max(this.version, version)
  }

  applied(command: string, line: string, version: number): void {
    const first = this.#lines.get(command) ?? line
    if (!isValidCommand(command, version)) this.#fail('checked', `applied: ${JSON.stringify(line)}`)
    if (first !== line) this.#fail('same-past', `"${first}" has become "${line}"`)
    this.#lines.set(command, first)
  }

  async work(machine: string): Promise<void> {
    const cluster = this.#cluster
    const client = await cluster.loadedQuorate(machine)
    while (await cluster.pause(cluster.plan.protocol === 'raft' ? 60 : 200))
      await cluster.one<() => Promise<unknown>>(
        () => this.write(client, 1),
        () => this.write(client, this.version),
        () => this.write(client, cluster.one(this.version + 1, Number.NaN)),
        () => this.#read(client),
        () => this.#strayPut(client),
      )()
  }

  /** Submits a command that needs this version. Returns whether it was acknowledged. */
  async write(client: Client, needs: number): Promise<boolean> {
    const { history, world } = this.#cluster
    const command = `${++this.#lastId} needs ${needs}`
    const least = this.#known + 1
    const result = await attempt(async () => utf8Decode(await client.submit(utf8Encode(command))))
    world.tell(() => `${command}: ${result}`)
    if (result instanceof Error) {
      const kind = result instanceof ClientError ? result.kind : 'Indeterminate'
      history.operations[kind === 'Indeterminate' ? 'unknown' : 'failed']++
      if (kind !== 'Indeterminate') this.#notExecuted.add(command)
      if (kind === 'InvalidRequest') this.#cluster.mark('command-refused')
      return false
    }
    check(result === this.#lines.get(command), 'acknowledged', () => `${command}: ${result}`)
    this.#heard(result, least)
    return true
  }

  /** Whether a journal with this hash has exactly the lines that were ever applied. */
  isComplete(hash: string | null | undefined): boolean {
    for (const command of this.#notExecuted)
      check(!this.#lines.has(command), 'not-executed', () => `"${command}" was applied`)
    return hash === JSON.stringify([...this.#lines.values()])
  }

  async #read(client: Client): Promise<void> {
    const least = this.#known
    const result = await attempt(() => client.query(EMPTY))
    if (!(result instanceof Error)) this.#heard(utf8Decode(result), least)
  }

  async #strayPut(client: Client): Promise<void> {
    const result = await attempt(() => client.put('k', 'v'))
    const isRefused = result instanceof Error && !result.message.includes('no command of version')
    check(isRefused, 'checked', () => 'a put has reached the machine')
  }

  #heard(answer: string, least: number): void {
    const count = Number.parseInt(answer, 10)
    check(count >= least, 'linearizable', () => `${count} lines, expected at least ${least}`)
    this.#known = Math.max(this.#known, count)
    this.#cluster.history.operations.ok++
  }

  /** Fails the run directly. An exception would only stop the node that is applying the entry. */
  #fail(invariant: string, message: string): void {
    this.#cluster.runtime.fail(new Violation(invariant, message))
  }
}
