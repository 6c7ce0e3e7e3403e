/**
 * A node of a Twins scenario: the real core with a disk that syncs immediately. Two nodes can have
 * the same replica id and key.
 */
import { AssertionError } from '../../base/assert.js'
import { toHex } from '../../base/bytes.js'
import { utf8Encode } from '../../base/utf8.js'
import type { Effect, Input, Request } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import {
  DEFAULT_OPTIONS,
  type Message,
  type Options,
  type Pbft,
  pbft,
  type WalRecord,
} from '../../consensus/pbft/index.js'
import type { PbftChecker } from '../../sim/checkers/pbft.js'
import { Violation } from '../../sim/checkers/violation.js'
import { fakeKeys } from '../../sim/fake-suite.js'
import { CoreNode, type OtherEffect } from '../cores/node.js'
import { CLUSTER_ID } from './mutation.js'
import { REPLICAS } from './scenario.js'

const TICK_MS = 20
/** Small, so that checkpoints become stable within the few indices of a scenario. */
const CHECKPOINT_INTERVAL = 2

const TUNING: Omit<Options, 'crypto'> = {
  ...DEFAULT_OPTIONS,
  clusterId: CLUSTER_ID,
  checkpointInterval: CHECKPOINT_INTERVAL,
  windowIndices: 2 * CHECKPOINT_INTERVAL,
  requestTicks: 10,
  viewChangeTicks: 10,
  viewChangeTicksMax: 40,
  statusTicks: 2,
}

export interface TwinsEnvironment {
  readonly checker: PbftChecker
  launch(from: TwinsNode, to: NodeId, message: Message): void
  /** Reports that a correct node has executed these requests at this index. */
  executed(by: TwinsNode, index: number, requests: readonly Request[]): void
  note(line: string): void
}

export class TwinsNode extends CoreNode<Message, WalRecord, Pbft> {
  readonly name: string
  /** Whether this node is correct, which means that no twin shares its key. */
  readonly honest: boolean
  /** What the node executed, by index, as text. */
  readonly history: string[] = []
  #now = 1_000
  #checkpoints: number[] = []
  readonly #world: TwinsEnvironment

  constructor(name: string, id: NodeId, given: { honest: boolean; world: TwinsEnvironment }) {
    const records = [pbft.bootstrap(REPLICAS.map((one) => ({ id: one, uid: one })))]
    super(id, [{ batch: 0, records }])
    this.name = name
    this.honest = given.honest
    this.#world = given.world
    this.start()
    if (this.honest) this.#world.checker.started(id, this.core, records)
    this.tick()
  }

  tick(): void {
    this.#now += TICK_MS
    this.step({ type: 'Tick', now: this.#now, nextDeadline: null })
  }

  /** Expires the node's timers until it requests a change to this view. */
  leaveFor(view: number): void {
    while (this.isUp && this.core.state.view < view) {
      const { state } = this.core
      state.primarySuspected = true
      state.viewChangeElapsed = state.viewChangeTicks
      // Pretend that a quorum was just heard, since the view-change timer runs only then.
      state.heardElapsed = 0
      this.tick()
    }
  }

  /** A failed assertion is a violation on a correct node. A twin may reach one, and just stops. */
  override step(input: Input<Message>): Effect<Message, WalRecord>[] {
    if (!this.isUp) return []
    try {
      const effects = super.step(input)
      // As in a real host, the machine reports its state after the core's step.
      for (const index of this.#checkpoints.splice(0))
        this.step({ type: 'CheckpointTaken', index, digest: this.#digestAt(index) })
      return effects
    } catch (error) {
      if (!(error instanceof AssertionError)) throw error
      if (this.honest) throw new Violation('assertion', `${this.name}: ${error.message}`)
      this.crash()
      return []
    }
  }

  protected override stepCore(input: Input<Message>): Effect<Message, WalRecord>[] {
    const effects = super.stepCore(input)
    if (this.honest) this.#world.checker.stepped(this.id, this.core, input, effects)
    return effects
  }

  override sync(): boolean {
    const last = this.unsynced.at(-1)
    if (last !== undefined && this.honest) this.#world.checker.synced(this.id, last.batch)
    return super.sync()
  }

  protected override recover(): ReturnType<typeof pbft.recover> {
    const self = { id: this.id, seed: 1, incarnation: 1 }
    return pbft.recover(this.records, self, { ...TUNING, crypto: fakeKeys(this.id) })
  }

  protected override send(to: NodeId, message: Message): void {
    this.#world.launch(this, to, message)
  }

  protected override perform(effect: OtherEffect<Message, WalRecord>): void {
    switch (effect.type) {
      case 'Apply':
        for (const { index, requests } of effect.entries) {
          this.history[index] = requests.map((one) => one.seq).join('+')
          if (this.honest) this.#world.executed(this, index, requests)
        }
        return
      case 'TakeCheckpoint':
        this.#checkpoints.push(effect.index)
        return
      case 'Note':
        if (effect.note.event === 'state-diverged' && this.honest)
          throw new Violation(
            'diverged',
            `${this.name}: another state than Q at ${effect.note.index}`,
          )
        return this.#world.note(`  ${this.name}: ${effect.note.event} ${effect.note.detail ?? ''}`)
      default:
        return
    }
  }

  #digestAt(index: number): string {
    const state = this.history.slice(0, index + 1).join(';')
    return toHex(fakeKeys('').digest(utf8Encode(state)))
  }
}
