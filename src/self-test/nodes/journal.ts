/** A custom state machine that lists each command with the version that applied it. */
import { concat } from '../../base/bytes.js'
import { utf8Decode, utf8Encode } from '../../base/utf8.js'
import type { ApplyContext, MachineIdentity, StateMachine } from '../../machine/state-machine.js'

/** Observes everything that any member applies, including replays after a restart. */
export interface JournalObserver {
  advanced(context: ApplyContext, code: MachineIdentity): void
  /** Called for each applied command. `line` is its journal line, and also its result. */
  applied(command: string, line: string, version: number): void
}

/** Whether a command is valid in this version. Its text is "ID needs MINIMUM_VERSION". */
export function isValidCommand(command: string, version: number): boolean {
  return Number(/^\d+ needs (\d+)$/.exec(command)?.[1]) <= version
}

export class Journal implements StateMachine {
  readonly identity: MachineIdentity
  readonly #witness: JournalObserver
  #lines: string[] = []

  constructor(identity: MachineIdentity, witness: JournalObserver) {
    this.identity = identity
    this.#witness = witness
  }

  check(command: Uint8Array, { version }: { readonly version: number }): void {
    if (!isValidCommand(utf8Decode(command), version))
      throw new Error(`no command of version ${version}`)
  }

  advance(context: ApplyContext): void {
    this.#witness.advanced(context, this.identity)
  }

  apply(bytes: Uint8Array, { version = 0 }: ApplyContext): Uint8Array {
    const command = utf8Decode(bytes)
    const line = `${this.#lines.length + 1}: ${command}, got ${version}`
    this.#lines.push(line)
    this.#witness.applied(command, line, version)
    return utf8Encode(line)
  }

  /** Returns the number of lines. */
  query(): Uint8Array {
    return utf8Encode(String(this.#lines.length))
  }

  snapshot(): Iterable<Uint8Array> {
    return [utf8Encode(this.hash())]
  }

  restore(chunks: Iterable<Uint8Array>): void {
    this.#lines = JSON.parse(utf8Decode(concat([...chunks])))
  }

  hash(): string {
    return JSON.stringify(this.#lines)
  }
}
