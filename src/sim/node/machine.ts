/** The real session machine of a simulated node. The checkers see each of its states. */

import type { Steps } from '../../base/steps.js'
import type { Entry } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import { isolateMachine } from '../../machine/isolated.js'
import { SessionMachine } from '../../machine/machine.js'
import type { StoredPages } from '../../machine/pages/files.js'
import type { StateMachine } from '../../machine/state-machine.js'
import { Ledger } from '../ledger.js'
import { PRODUCTION_LIMITS } from '../limits.js'
import type { NodeContext } from '../node-context.js'
import { copyForApplication } from '../program-bytes.js'
import { isExpired } from '../sessions.js'

interface MachineHost {
  readonly id: NodeId
  readonly index: number
  readonly context: Pick<
    NodeContext<never, unknown, unknown, never>,
    'world' | 'swarm' | 'application' | 'checker' | 'effort' | 'refused' | 'answered' | 'noted'
  >
}

export class ObservedMachine extends SessionMachine {
  /** The application's state machine, which the session machine wraps. */
  readonly ledger: StateMachine
  readonly #host: MachineHost

  constructor(host: MachineHost, ledger: StateMachine = host.context.application.newMachine()) {
    const { limits = PRODUCTION_LIMITS, sessionIdleMs } = host.context.swarm
    const inner = ledger instanceof Ledger ? ledger : isolateMachine(ledger, copyForApplication)
    super(inner, { ...limits.machine, sessionIdleMsMax: sessionIdleMs })
    this.ledger = ledger
    this.#host = host
  }

  override *applyInSteps(entry: Entry): Steps<Uint8Array[]> {
    const { id, index, context } = this.#host
    context.checker.applying(id, entry)
    const answers = yield* super.applyInSteps(entry)
    context.world.mark(1, index, entry.index)
    context.checker.applied(id, entry, this.fullHash())
    entry.requests.forEach((request, i) => {
      if (isExpired(answers[i]) && this.mayUse(request)) context.refused(id, request)
    })
    context.answered(id, entry, answers)
    context.application.inspect?.(id, this.ledger)
    return answers
  }

  override snapshot(): IterableIterator<Uint8Array> {
    this.#host.context.effort.writeSnapshot()
    return super.snapshot()
  }

  override checkpoint(unreadable: ReadonlySet<string>): ReturnType<SessionMachine['checkpoint']> {
    const checkpoint = super.checkpoint(unreadable)
    if (checkpoint === null) return null
    this.#host.context.effort.writeSnapshot()
    this.#host.context.noted('checkpoint-begun')
    return checkpoint
  }

  override *restoreInSteps(chunks: Iterable<Uint8Array>, stored?: StoredPages): Steps<void> {
    const { id, context } = this.#host
    yield* super.restoreInSteps(chunks, stored)
    if (stored !== undefined) context.noted('checkpoint-restored')
    context.checker.restored(id, this.appliedIndex, this.fullHash())
    context.application.inspect?.(id, this.ledger)
  }
}
