/**
 * A simulated replica that can become Byzantine, change its behaviour and become honest again
 * during a run.
 */
import type { Core } from '../../consensus/contract.js'
import type { BehaviourName } from '../../consensus/fault-injection/byzantine/index.js'
import type { ByzantineSetup, SimByzantine } from '../byzantine.js'

type NewByzantine<M extends { readonly type: string }, R, C extends Core<M, R>> = (
  kind: BehaviourName,
  about: ByzantineSetup,
) => SimByzantine<M, R, C>

export class SwitchableReplica<M extends { readonly type: string }, R, C extends Core<M, R>>
  implements SimByzantine<M, R, C>
{
  readonly #newByzantine: NewByzantine<M, R, C>
  readonly #about: ByzantineSetup
  /** The replica's current Byzantine behaviour, or null while it is honest. */
  #kind: BehaviourName | null = null
  /** The behaviours used so far, kept because each remembers the messages that it has sent. */
  readonly #behaviours = new Map<BehaviourName, SimByzantine<M, R, C>>()

  constructor(newByzantine: NewByzantine<M, R, C>, about: ByzantineSetup) {
    this.#newByzantine = newByzantine
    this.#about = about
  }

  get kind(): BehaviourName | null {
    return this.#kind
  }

  behave(kind: BehaviourName | null): void {
    this.#kind = kind
  }

  core(core: C): Core<M, R> {
    const faulty = new Map<BehaviourName, Core<M, R>>()
    const current = (): Core<M, R> => {
      const kind = this.#kind
      if (kind === null) return core
      const known = faulty.get(kind) ?? this.#behaviour(kind).core(core)
      faulty.set(kind, known)
      return known
    }
    return {
      step: (input) => current().step(input),
      status: () => core.status(),
      stateRecord: () => core.stateRecord(),
      shape: () => core.shape(),
    }
  }

  records(records: R[]): R[] {
    return this.#kind === null ? records : this.#behaviour(this.#kind).records(records)
  }

  answer(answer: Uint8Array): Uint8Array | null {
    return this.#kind === null ? answer : this.#behaviour(this.#kind).answer(answer)
  }

  part(part: Uint8Array): Uint8Array {
    return this.#kind === null ? part : this.#behaviour(this.#kind).part(part)
  }

  #behaviour(kind: BehaviourName): SimByzantine<M, R, C> {
    const known = this.#behaviours.get(kind) ?? this.#newByzantine(kind, this.#about)
    this.#behaviours.set(kind, known)
    return known
  }
}
