/** Executes a history with a module's code, inside the sessions and versions that a node has. */
import { EMPTY } from '../../base/bytes.js'
import { messageOf } from '../../base/error-code.js'
import type { Entry } from '../../consensus/contract.js'
import type { Index } from '../../consensus/ids.js'
import { definedPartsOf } from '../../machine/defined.js'
import { machineDisplayName, UNNAMED } from '../../machine/identity.js'
import type { SessionMachine } from '../../machine/machine.js'
import type { ApplyContext, StateMachine } from '../../machine/state-machine.js'
import { LocalReplica } from '../../node/local-replica.js'
import { dataRefused } from '../../replica/errors.js'
import type { Directory, History, Start } from './history.js'
import type { Instance, MachineModule } from './module.js'

/** One executed command, or one call of `advance`. */
export interface Step {
  readonly context: ApplyContext
  /** Null for `advance`. */
  readonly command: Uint8Array | null
  readonly result: Uint8Array
  /** The exception of a function that has failed. For commands, at most ten a second have one. */
  readonly error: string | undefined
}

/** Throws NodeError unless the module can execute the directory's log. */
export function requireSameMachine({ path, identity }: Directory, module: MachineModule): void {
  const { file, identity: own } = module
  const { name, version } = identity.machine ?? own
  const owner = name === UNNAMED.name ? 'a handwritten state machine' : machineDisplayName(name)
  if (name !== own.name)
    throw dataRefused(`${path} belongs to ${owner}, but ${file} defines "${own.name}"`)
  if (version > own.version)
    throw dataRefused(
      `${path} has reached version ${version} of "${name}", but ${file} has version ${own.version}`,
    )
}

export class Replay {
  readonly instance: Instance
  /** Called after each step, while `instance` has the state that the step has left. */
  onStep: (step: Step) => void = () => {}
  /** The index at which the state has matched the node's recorded hash, or null. */
  verifiedAt: Index | null = null
  readonly #machine: SessionMachine
  readonly #history: History
  readonly #file: string
  #error: string | undefined

  /** Restores the start's snapshot. Throws NodeError. */
  constructor(module: MachineModule, history: History, { index, snapshot }: Start) {
    const keep = (fields: object): void => {
      if ('err' in fields) this.#error = String(fields.err)
    }
    const instance = module.create({ info: keep, warn: keep, error: keep })
    const observed: StateMachine = {
      ...instance,
      advance: (context) => {
        instance.advance?.(context)
        // Do not rely on the log, which omits exceptions beyond its rate limit.
        this.#error ??= definedPartsOf(instance)?.failure()?.why
        this.#report(context, null, EMPTY)
      },
      apply: (command, context) => this.#report(context, command, instance.apply(command, context)),
      // PBFT orders some queries. They change nothing, so skip them.
      query: () => EMPTY,
    }
    const { nodeId, genesis } = history.identity
    this.instance = instance
    this.#machine = new LocalReplica(nodeId, observed, genesis).machine
    this.#history = history
    this.#file = module.file
    if (snapshot !== null) this.#attempt(index, () => this.#machine.restore(snapshot))
  }

  /** Applies the next entry. Throws NodeError where a node would fail its replay check. */
  apply(entry: Entry): void {
    const { index, term = 0, time } = entry
    this.#attempt(index, () => this.#machine.applyEntry(entry))
    const { path, recorded } = this.#history
    if (recorded?.index !== index || recorded.term !== term || recorded.time !== time) return
    if (recorded.hash !== this.instance.hash())
      throw dataRefused(
        `${this.#file} does not reproduce the state that ${path} had at index ${index}: the node ran other code, or a command is not deterministic. ` +
          '`machine replay` finds the command if --against names the module that the node ran',
      )
    this.verifiedAt = index
  }

  #report(context: ApplyContext, command: Uint8Array | null, result: Uint8Array): Uint8Array {
    this.onStep({ context, command, result, error: this.#error })
    this.#error = undefined
    return result
  }

  #attempt(index: Index, work: () => unknown): void {
    try {
      work()
    } catch (error) {
      const what = `${this.#file} cannot replay ${this.#history.path} at index ${index}`
      throw dataRefused(`${what}: ${messageOf(error)}`)
    }
  }
}
