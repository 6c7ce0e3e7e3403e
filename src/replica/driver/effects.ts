/**
 * Executes the core's effects in the order emitted. Each effect goes to its port, completions come
 * back as inputs, and responses go to the waiting callers.
 */

import { assert, unreachable } from '../../base/assert.js'
import type { Effect, Entry, Gate, Input, Outcome, SnapshotMeta } from '../../consensus/contract.js'
import type { Index, NodeId, ReadId, RequestId } from '../../consensus/ids.js'
import type { StepRecorder } from '../../diagnostics/trace/step-recorder.js'
import type { DeliveryTracker } from './deliveries.js'
import type { GroupCommit } from './group-commit.js'
import type { PendingRequests } from './pending.js'
import type { PendingReads } from './reads.js'
import { type RetransmissionFilter, TRACKED_BYTES_MIN } from './retransmissions.js'
import type { DriverSetup, Ports } from './setup.js'
import { Throttle } from './throttle.js'

interface EffectsSetup<M extends { readonly type: string }, R> {
  readonly setup: DriverSetup<M, R>
  readonly commit: GroupCommit<M, R>
  readonly pending: PendingRequests
  readonly reads: PendingReads
  readonly deliveries: DeliveryTracker
  readonly retransmissions: RetransmissionFilter
  readonly complete: (input: Input<M>) => void
  /** Called when the machine has applied everything up to this index. */
  readonly applied: (index: Index) => void
}

export class EffectExecutor<M extends { readonly type: string }, R> {
  steps: StepRecorder<M, R> | null = null
  readonly #setup: DriverSetup<M, R>
  readonly #ports: Ports
  readonly #commit: GroupCommit<M, R>
  readonly #pending: PendingRequests
  readonly #reads: PendingReads
  readonly #deliveries: DeliveryTracker
  readonly #retransmissions: RetransmissionFilter
  readonly #complete: (input: Input<M>) => void
  readonly #onApplied: (index: Index) => void
  readonly #throttle: Throttle<M>
  #stopped = false

  constructor(parts: EffectsSetup<M, R>) {
    const { setup, commit, pending, reads, complete, applied } = parts
    this.#deliveries = parts.deliveries
    this.#retransmissions = parts.retransmissions
    this.#setup = setup
    this.#ports = setup.ports
    this.#commit = commit
    this.#pending = pending
    this.#reads = reads
    this.#complete = complete
    this.#onApplied = applied
    this.#throttle = new Throttle(setup.ports.scheduler, (to, m) => this.#send(to, m, 'none'))
  }

  execute(effects: readonly Effect<M, R>[]): void {
    for (const effect of effects) {
      // A port may have stopped the driver between two effects, as when the disk fails.
      if (this.#stopped) return
      this.#setup.trace?.effect(effect)
      this.steps?.effect(effect)
      this.#run(effect)
    }
  }

  /** Stops executing effects, and ignores later completions. */
  stop(): void {
    this.#stopped = true
    this.#throttle.stop()
  }

  #run(effect: Effect<M, R>): void {
    const { machine, notes } = this.#ports
    switch (effect.type) {
      case 'Persist':
        this.#commit.append(effect)
        return
      case 'Send': {
        const { to, message, gate } = effect
        assert(to !== this.#setup.id, 'a node sends nothing to itself')
        if (effect.mayWait === true) return this.#throttle.offer(to, message)
        this.#throttle.flushBefore(to, message)
        const payload = this.#setup.protocol.payloadOf?.(message) ?? null
        if (payload === null) return this.#send(to, message, gate)
        this.#retransmissions.offer(to, payload, () => this.#send(to, message, gate, payload))
        return
      }
      case 'Apply': {
        // Apply entries one by one, so that each entry's responses are sent before the next runs.
        for (const entry of effect.entries) {
          this.#pending.committed(entry)
          machine.apply([entry], ([answers]) => this.#applied(entry, answers ?? []))
        }
        return
      }
      case 'TakeSnapshot':
        this.#takeSnapshot(effect.snapshot)
        return
      case 'TakeCheckpoint': {
        const { index } = effect
        machine.takeCheckpoint((digest) =>
          this.#complete({ type: 'CheckpointTaken', index, digest }),
        )
        return
      }
      case 'Restore':
        machine.restore(effect.snapshot, () => {
          if (this.#stopped) return
          this.#onApplied(effect.snapshot.index)
          this.#pending.restored((request) => machine.storedAnswer(request))
        })
        return
      case 'SendSnapshot':
        this.#sendSnapshot(effect.to, effect.snapshot)
        return
      case 'FetchSnapshot':
        this.#fetchSnapshot(effect.from, effect.target)
        return
      case 'Release':
        this.#commit.release(effect.through)
        return
      case 'Answer':
        this.#answer(effect.id, effect.outcome)
        return
      case 'Note':
        if (effect.note.event === 'forward-dropped' && effect.note.peer !== undefined)
          this.#deliveries.dropped(effect.note.peer, 'incoming')
        notes.note(effect.note)
        return
      default:
        unreachable(effect)
    }
  }

  #send(to: NodeId, message: M, gate: Gate, payload?: string): void {
    const bytes = this.#setup.protocol.encodeMessage(message)
    if (bytes !== null) {
      if (payload !== undefined && bytes.length >= TRACKED_BYTES_MIN)
        this.#retransmissions.record(to, payload, bytes.length)
      this.steps?.encoded(message, bytes)
      if (gate === 'none') {
        this.steps?.sent(to, bytes)
        return this.#deliveries.send(to, bytes)
      }
      if (this.#commit.sendDurable(to, bytes)) return
      this.#deliveries.dropped(to, 'outgoing')
    }
    this.#ports.notes.note({ rule: 'driver', event: 'not-sent', peer: to })
  }

  #takeSnapshot(snapshot: SnapshotMeta): void {
    this.#ports.machine.takeSnapshot(snapshot, (written) =>
      this.#complete(
        written === null
          ? { type: 'SnapshotFailed', snapshot }
          : { type: 'SnapshotTaken', snapshot: written },
      ),
    )
  }

  #sendSnapshot(to: NodeId, snapshot: SnapshotMeta): void {
    assert(to !== this.#setup.id, 'a node sends nothing to itself')
    this.#ports.communicator.sendSnapshot(to, snapshot, (end) => {
      if (end === 'delivered') return
      const unreadable = end === 'unreadable'
      this.#complete({ type: 'SnapshotFailed', snapshot, peer: to, unreadable })
    })
  }

  #fetchSnapshot(from: NodeId, target: SnapshotMeta): void {
    const { communicator } = this.#ports
    const failed = () => this.#complete({ type: 'SnapshotFailed', snapshot: target, peer: from })
    if (communicator.fetchSnapshot === undefined) failed()
    else communicator.fetchSnapshot(from, target, failed)
  }

  #applied({ index, requests }: Entry, answers: readonly Uint8Array[]): void {
    if (this.#stopped) return
    this.#pending.applied(index)
    this.steps?.applied({ index, requests })
    this.#onApplied(index)
    if (this.#pending.size === 0) return
    assert(requests.length === answers.length, 'the machine answers every request')
    for (let i = 0; i < requests.length; i++) {
      const request = requests[i]
      const bytes = answers[i]
      if (request !== undefined && bytes !== undefined) this.#pending.answer(request, bytes)
    }
  }

  #answer(id: RequestId | ReadId, outcome: Outcome): void {
    if ('session' in id) {
      switch (outcome.type) {
        case 'NotLeader':
        case 'Overloaded':
          return this.#pending.refuse(id, outcome)
        case 'Unsupported':
          return this.#pending.refuse(id, { type: 'Overloaded', reason: 'unsupported' })
        case 'ReadReady':
          assert(false, 'a request is not answered as a read')
      }
      return
    }
    assert(id.incarnation === this.#setup.incarnation, 'the core answers reads of its own start')
    if (outcome.type !== 'ReadReady') return this.#reads.end(id.number, outcome)
    // Queue behind all earlier Apply effects, so that the read sees their writes.
    this.#ports.machine.inOrder(() => {
      if (!this.#stopped) this.#reads.end(id.number, { type: 'Ready' })
    })
  }
}
