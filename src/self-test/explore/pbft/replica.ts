/**
 * A correct replica in the model checker: the real core, and all messages that it has sent. Its
 * writes are durable at once and it never restarts, so it needs neither a disk nor cores/node.ts.
 */
import { AssertionError } from '../../../base/assert.js'
import { clonePlain } from '../../../base/plain.js'
import type { Effect, Entry, Input } from '../../../consensus/contract.js'
import type { NodeId } from '../../../consensus/ids.js'
import {
  type Message,
  Pbft,
  pbft,
  type State,
  type WalRecord,
} from '../../../consensus/pbft/index.js'
import { checkState, checkTransition } from '../../../consensus/pbft/invariants.js'
import { NOW_MS } from '../adapter.js'
import { senderOf } from './alphabet.js'
import { type NormalisedProofs, normalise, normaliseSent } from './normal.js'
import { checkEpochs, checkSent, type EnteredView, enteredViews } from './promises.js'
import { type NamedBatch, type PbftSetup, replicasIn } from './setting.js'

export interface Replica {
  readonly at: number
  readonly core: Pbft
  /** The messages sent, by type, view and index. A second one per key would be equivocation. */
  readonly said: ReadonlyMap<string, Message>
  /** The views that the replica has entered, with the proposals of their NEW-VIEWs. */
  readonly entered: readonly EnteredView[]
}

export type ReplicaEvent =
  | { readonly type: 'hear'; readonly from: NodeId; readonly messages: readonly Message[] }
  /** A timer expires, so the replica leaves its view. */
  | { readonly type: 'leave' }
  | { readonly type: 'ask'; readonly named: NamedBatch }

export interface ReplicaStepResult {
  /**
   * The replica after the event, or null after a violation. It is the same object as before if
   * nothing was written, sent or executed.
   */
  readonly replica: Replica | null
  readonly broken: string | null
}

/**
 * Returns the key under which a sent message is recorded. Returns null for messages that carry
 * their own proof, or that the Byzantine replica can send as well.
 */
export function sentKey(m: Message): string | null {
  switch (m.type) {
    case 'PrePrepare':
      return `PrePrepare ${m.proposed.view} ${m.proposed.index}`
    case 'Prepare':
    case 'Commit':
      return `${m.type} ${m.view} ${m.index}`
    case 'ViewChange':
    case 'NewView':
      return `${m.type} ${m.view}`
    case 'Checkpoint':
      return `${m.type} ${m.index}`
    default:
      return null
  }
}

export class Stepper {
  readonly #setting: PbftSetup
  readonly #shared: ReadonlySet<object>
  readonly #normal: NormalisedProofs = new WeakSet()
  /** A copy of a replica's state that the last event left unchanged, reused to avoid cloning. */
  #spare: { readonly of: Replica; readonly state: State } | null = null

  constructor(setting: PbftSetup, shared: ReadonlySet<object>) {
    this.#setting = setting
    this.#shared = shared
  }

  first(at: number): Replica {
    const { ids, options } = this.#setting
    const self = { id: ids[at] ?? '', seed: 1, incarnation: 1 }
    const records = [
      pbft.bootstrap(replicasIn(this.#setting, 0).map((id) => ({ id, uid: `uid-${id}` }))),
    ]
    const { core } = pbft.recover(records, self, options)
    core.state.now = NOW_MS
    normalise(core.state, this.#setting)
    return { at, core, said: new Map(), entered: [] }
  }

  take(before: Replica, event: ReplicaEvent): ReplicaStepResult {
    const state = this.#copyOf(before)
    const core = new Pbft(state)
    const old = { ...state }
    const run = new Run(core)
    try {
      switch (event.type) {
        case 'hear':
          for (const message of event.messages)
            run.input({ type: 'Receive', from: event.from, message })
          break
        case 'leave':
          // The timer of a request, a proposal or a new view has expired.
          state.primarySuspected = true
          state.viewChangeElapsed = state.viewChangeTicks
          state.heardElapsed = 0
          run.input({ type: 'Tick', now: NOW_MS, nextDeadline: null })
          break
        case 'ask':
          run.input({ type: 'Propose', requests: event.named.batch?.requests ?? [] })
      }
    } catch (error) {
      // An assertion means that the node has reached an impossible state, which is a violation.
      if (!(error instanceof AssertionError)) throw error
      return { replica: null, broken: `assertion: ${error.message}` }
    }
    // Skip the checks if nothing happened. An advance of `lastExecuted` without effects is a bug
    // that the checks must see.
    if (run.quiet && state.lastExecuted === old.lastExecuted) {
      normalise(state, this.#setting, this.#normal)
      this.#spare = { of: before, state }
      return { replica: before, broken: null }
    }
    const said = new Map(before.said)
    const problem =
      checkState(state) ??
      checkTransition(old, state) ??
      checkSent(said, run.sent) ??
      checkEpochs(this.#setting, state, run.sent) ??
      run.checkApplied(this.#setting)
    if (problem !== null) return { replica: null, broken: `${state.id}: ${problem}` }
    const entered = enteredViews(before.entered, state)
    normalise(state, this.#setting, this.#normal)
    normaliseSent(said, this.#setting)
    return { replica: { at: before.at, core, said, entered }, broken: null }
  }

  #copyOf(before: Replica): State {
    const spare = this.#spare
    this.#spare = null
    if (spare?.of === before) return spare.state
    return clonePlain(before.core.state, this.#shared)
  }
}

/** Processes one event: steps the core until all writes are synced and checkpoints taken. */
class Run {
  readonly sent: Message[] = []
  /** True while nothing was written, sent or executed. Normalizing then undoes all changes. */
  quiet = true
  readonly #applied: Entry[] = []
  readonly #core: Pbft

  constructor(core: Pbft) {
    this.#core = core
  }

  input(input: Input<Message>): void {
    const inputs = [input]
    for (const next of inputs) {
      let written = 0
      const taken: Input<Message>[] = []
      for (const effect of this.#core.step(next)) {
        if (effect.type !== 'Note') this.quiet = false
        if (effect.type === 'Persist') written = effect.batch
        // An empty digest suffices: the core adds its history, which determines the state.
        else if (effect.type === 'TakeCheckpoint')
          taken.push({ type: 'CheckpointTaken', index: effect.index, digest: '' })
        else this.#perform(effect)
      }
      if (written > 0) inputs.push({ type: 'Persisted', batch: written })
      inputs.push(...taken)
    }
  }

  #perform(effect: Effect<Message, WalRecord>): void {
    switch (effect.type) {
      case 'Send':
        // Record only the replica's own messages, not those that it forwards for others.
        if (senderOf(effect.message) === this.#core.state.id) this.sent.push(effect.message)
        return
      case 'Apply':
        this.#applied.push(...effect.entries)
        return
      case 'Note':
      case 'Answer':
      // Requested for the last state of an epoch. The model never completes the snapshot.
      case 'TakeSnapshot':
        return
      default:
        throw new Error(`these worlds have no ${effect.type}`)
    }
  }

  /** Validity: only requested commands are executed, and only what was committed at the index. */
  checkApplied({ batches, nullBatch }: PbftSetup): string | null {
    const { slots, lastExecuted } = this.#core.state
    for (let index = 1; index <= lastExecuted; index++)
      if (slots.get(index)?.executed !== true)
        return `validity: it goes on behind ${index}, which it never executed`
    for (const { index, requests } of this.#applied) {
      const text = seqsOf(requests)
      const named = [...batches, nullBatch].find(({ batch }) => seqsOf(batch?.requests) === text)
      if (named === undefined) return `validity: it executes ${text}, which nobody asked for`
      if (slots.get(index)?.committed?.[0]?.digest !== named.digest)
        return `validity: it executes ${named.name} at ${index}, and something else was committed`
    }
    return null
  }
}

function seqsOf(requests: readonly { readonly seq: number }[] = []): string {
  return requests.map((one) => one.seq).join('+')
}
