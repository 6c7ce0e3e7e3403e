/**
 * One run of a simulated node, from start to exit: the real replica in a simulated environment. The
 * checkers observe its core and state machine, and it can crash before and after each effect.
 */
import { SILENT } from '../../base/log.js'
import type {
  Core,
  CoreStatus,
  Self,
  SnapshotDelivery,
  SnapshotMeta,
} from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import { lineTrace } from '../../diagnostics/core-trace.js'
import { PartRequest, PartResponse } from '../../gen/quorate/peer/v1/peer.js'
import { dataRefused, NodeError } from '../../replica/errors.js'
import { type Recovered, recover } from '../../replica/recovery.js'
import { Replica, type ReplicaSetup } from '../../replica/replica.js'
import { closeStorage, formLog, type Storage } from '../../replica/storage.js'
import type { Clock, Consensus, Peers, Surroundings } from '../../replica/surroundings.js'
import { check, Violation } from '../checkers/violation.js'
import type { SimDisk } from '../disk/disk.js'
import { replicaLimits } from '../limits.js'
import type { NodeContext } from '../node-context.js'
import { readSnapshot } from '../snapshot-stream.js'
import type { NodeClock } from './clock.js'
import type { Identity } from './identity.js'
import type { ProcessLifecycle } from './life.js'
import { ObservedMachine } from './machine.js'
import type { TriggerDetector } from './moments.js'

/** Delay of a task that is to run soon (ms). */
export const SOON_MS = 0.02
/** Probability that the time slice of a long task has expired whenever the replica checks. */
const SLICE_ENDS = 0.75
/** Time that a stopping node has to mark its log as cleanly closed. */
const CLOSE_GRACE_MS = 300

/** The parts of a node that survive restarts. */
export interface Host<M extends { readonly type: string }, R, O, C extends Core<M, R>> {
  readonly id: NodeId
  readonly index: number
  readonly context: NodeContext<M, R, O, C>
  readonly disk: SimDisk
  readonly clock: NodeClock
  readonly identity: Identity
  readonly life: ProcessLifecycle
  readonly moments: TriggerDetector
  /**
   * Called between two effects, where the node may crash. `isUnseen` means that no client can have
   * read its current state.
   */
  boundary(isUnseen?: boolean): void
  /** Called when the process exits with an error. `wasRunning` is false during recovery. */
  failed(error: NodeError, wasRunning: boolean): void
  ticked(): void
}

interface Running<M extends { readonly type: string }, R, C> {
  readonly replica: Replica<M, R>
  readonly storage: Storage<R>
  readonly core: C
  readonly machine: ObservedMachine
}

export class Incarnation<M extends { readonly type: string }, R, O, C extends Core<M, R>> {
  /** The running replica. Null during recovery, and after the node has stopped. */
  running: Running<M, R, C> | null = null
  readonly #host: Host<M, R, O, C>
  readonly #isLiving: () => boolean
  readonly #around: Surroundings
  readonly #consensus: Consensus<M, R, C>
  /** For each core that recovery has built, the log records that it was built from. */
  readonly #records = new WeakMap<C, readonly R[]>()

  /** Starts the replica. On an empty disk, an initial member first writes the bootstrap record. */
  constructor(host: Host<M, R, O, C>) {
    const { id, context, disk } = host
    this.#host = host
    this.#isLiving = host.life.witness()
    this.#consensus = this.#newConsensus()
    this.#around = {
      clock: this.#newClock(),
      log: SILENT,
      events: {
        failed: (error) => this.#fail(error),
        note: ({ event }) => {
          context.noted(event)
          if (event === 'snapshot-lost') disk.lostSnapshots++
          if (event === 'log-diverged')
            throw new Violation(
              'committed-entry',
              `${id} and its leader have committed different entries`,
            )
          if (event === 'repair-hopeless')
            check(context.mayRefuse, event, () => `${id} gives up, although a good copy remains`)
        },
        ticked: () => host.ticked(),
      },
    }
    const { world, members, membership } = context
    const newSelf = () => ({
      id,
      seed: world.int(1, 0x7fffffff),
      incarnation: world.int(1, 0x7fffffff),
    })
    disk.open(this.#consensus, this.#around, membership.voters.length === 1, (storage) => {
      const isNew = storage.records.length === 0 && context.formsLog
      if (!isNew) this.#recover(storage, newSelf())
      else
        formLog(storage, this.#consensus, { self: newSelf(), members }, () =>
          this.#recover(storage, newSelf()),
        )
    })
  }

  /** Shuts down gracefully, as after a signal. Calls back when its files are closed. */
  leave(done: () => void, scrubMs?: number): void {
    const { running } = this
    if (running === null) return done()
    const { swarm } = this.#host.context
    const electionMs = swarm.electionTicks * swarm.tickMs
    const close = (): void => {
      this.#host.ticked()
      this.stop()
      closeStorage(running.storage, { graceMs: CLOSE_GRACE_MS, clock: this.#around.clock }, done)
    }
    const { replica } = running
    replica.leave(electionMs, () => replica.scrub(scrubMs ?? electionMs, close))
  }

  stop(): void {
    const { running } = this
    this.running = null
    running?.replica.stop()
  }

  partAsked(by: NodeId, bytes: Uint8Array): void {
    const { id, context } = this.#host
    const { snapshot, part } = PartRequest.decode(bytes)
    this.running?.replica.transfer?.asked(snapshot, part, (found) => {
      const sent = context.partToSend(id, found)
      if (sent === null) return
      context.sendPart(id, by, PartResponse.encode({ part, data: sent.part ?? undefined }).finish())
    })
  }

  partAnswered(from: NodeId, bytes: Uint8Array): void {
    const { part, data } = PartResponse.decode(bytes)
    this.running?.replica.transfer?.answered(from, part, data ?? null)
  }

  #recover(storage: Storage<R>, self: Self): void {
    const { index, context, identity } = this.#host
    identity.begin(self.incarnation)
    context.world.mark(3, index, storage.records.length)
    recover({ ...this.#around, storage, consensus: this.#consensus, self }, (recovered) =>
      recovered instanceof Error ? this.#fail(recovered) : this.#run(storage, recovered),
    )
  }

  #run(storage: Storage<R>, recovered: Recovered<M, R, C>): void {
    const { id, context, disk, moments } = this.#host
    const { world, swarm } = context
    const { core } = recovered
    if (disk.hasLostEnd) {
      // Recovery may succeed only if other corruption has stopped the replica from voting, which
      // makes the lost entries harmless. The node still exits, and gets its disk back later.
      const isMute = context.sim.isMute?.(core) === true
      check(isMute, 'lost-end', () => `${id} starts with a log that has lost its end`)
      return this.#fail(dataRefused('it is mute, and its log has lost its end'))
    }
    context.checker.started(id, core.status())
    moments.started(core.status())
    context.announce(id)
    context.protocolChecker.started(id, core, this.#records.get(core) ?? [])
    const machine = new ObservedMachine(this.#host)
    const { tickMs, heartbeatTicks, electionTicks } = swarm
    const replica = new Replica({
      ...this.#around,
      consensus: this.#consensus,
      storage: this.#observedStorage(storage),
      recovered: { ...recovered, core: this.#observedCore(core) },
      machine,
      peers: this.#newPeers(),
      timing: {
        tickMs,
        heartbeatMs: heartbeatTicks * tickMs,
        electionTimeoutMs: electionTicks * tickMs,
      },
      limits: replicaLimits(swarm),
      // Use no priorities with small limits: a late leadership transfer would fail the idle check.
      leaderPriority: swarm.limits?.areSmall ? 0 : swarm.leaderPriorities?.[this.#host.index],
      ...(world.tracing
        ? { trace: lineTrace<M, R>((line) => world.tell(() => `${id} ${line}`)) }
        : {}),
    })
    this.running = { replica, storage, core, machine }
  }

  /** Only a NodeError without a cause is a regular exit. Other errors are bugs or violations. */
  #fail(error: Error): void {
    if (!(error instanceof NodeError)) throw error
    if (error.cause !== undefined) throw error.cause
    if (this.#isLiving()) this.#host.failed(error, this.running !== null)
  }

  /** Gives a scheduled crash the chance to happen. Returns true if the node is down afterwards. */
  #crashes(isUnseen = false): boolean {
    if (this.#isLiving()) this.#host.boundary(isUnseen)
    return !this.#isLiving()
  }

  #newConsensus(): Consensus<M, R, C> {
    const { sim, swarm, byzantine } = this.#host.context
    const { protocol, wallClock, snapshotHashing: parts } = sim
    const recover: Consensus<M, R, C>['recover'] = (records, self) => {
      const known = byzantine?.records([...records]) ?? [...records]
      const recovered = protocol.recover(known, self, sim.options(swarm))
      this.#records.set(recovered.core, known)
      return recovered
    }
    return { protocol, wallClock, parts, recover }
  }

  #newClock(): Clock {
    const { context, clock, life } = this.#host
    const { world, swarm, disturbance } = context
    const after = (ms: number, task: () => void): void => {
      if (this.#isLiving()) world.after(ms, life.guarded(task))
    }
    const isSliceOver = (): boolean => world.chance(SLICE_ENDS)
    return {
      now: () => clock.read(),
      wall: () => clock.wall(),
      after: (ms, task) => after(ms / clock.rate, life.timer(task)),
      soon: (task) => after(SOON_MS, task),
      work: (task) => after(swarm.applyMs + disturbance.slowMachineMs, task),
      slice: () => isSliceOver,
    }
  }

  /** Wraps the core so that the checkers see each step. After a crash it ignores further inputs. */
  #observedCore(core: C): Core<M, R> {
    const { id, context, moments } = this.#host
    const { checker, protocolChecker, appended } = context
    const told = context.byzantine?.core(core) ?? core
    // Cache the status, which changes only with a step.
    let status: CoreStatus = core.status()
    return {
      step: (input) => {
        if (!this.#isLiving()) return []
        const effects = told.step(input)
        status = core.status()
        context.stepped(status)
        checker.stepped(id, status)
        appended.stepped(id, input, effects)
        protocolChecker.stepped(id, core, input, effects)
        moments.stepped(status)
        return effects
      },
      status: () => status,
      readFence: () => core.readFence?.() ?? null,
      successors: () => core.successors?.() ?? [],
      stateRecord: () => core.stateRecord(),
      shape: () => core.shape(),
    }
  }

  #observedStorage({ wal, commitFile, ...rest }: Storage<R>): ReplicaSetup<M, R>['storage'] {
    const { id, index, context } = this.#host
    const { lastBatch } = wal
    return {
      ...rest,
      wal: {
        ...wal,
        append: (batch, payload, about) => {
          if (this.#crashes()) return
          context.world.mark(2, index, batch, payload)
          context.effort.appendBatch()
          wal.append(batch, payload, about)
          this.#crashes()
        },
        sync: (done) => {
          if (this.#crashes()) return
          wal.sync((batch) => {
            context.protocolChecker.synced(id, batch - lastBatch)
            done(batch)
          })
        },
        release: (through) => {
          if (this.#crashes()) return
          context.protocolChecker.released?.(id, through)
          wal.release(through)
        },
      },
      commitFile: {
        found: commitFile.found,
        tick: (now) => commitFile.tick(now),
        write: (mark) => {
          // A crash here exposes nothing: clients can read the state only after this write.
          if (this.#crashes(true)) return
          commitFile.write(mark)
          this.#crashes()
        },
      },
    }
  }

  #newPeers(): Peers {
    const { id, context } = this.#host
    return {
      connected: (peer) => context.isRunning(peer),
      send: (to, bytes) => this.#send(to, bytes),
      sendSnapshot: (to, snapshot, done) => this.#sendSnapshot(to, snapshot, done),
      askPart: (from, snapshot, part) => {
        if (!this.#crashes())
          context.requestPart(id, from, PartRequest.encode({ snapshot, part }).finish())
      },
      leaveParts: () => {},
      offerToLead: (priority) => context.offers.set(id, priority),
      offerOf: (peer) => context.offers.get(peer) ?? null,
    }
  }

  #send(to: NodeId, bytes: Uint8Array): void {
    if (this.#crashes()) return
    const { id, context } = this.#host
    const message = context.sim.protocol.decodeMessage(bytes)
    const readable = message !== null || context.mayBeRejected
    check(readable, 'codec', () => `${id} cannot decode its own message`)
    if (message !== null) {
      context.protocolChecker.sent(id, to, message)
      if (context.effort.watchesRepeats)
        for (const index of context.sim.entriesIn?.(message) ?? [])
          context.effort.sendEntry(id, to, index)
    }
    context.send(id, to, bytes)
  }

  #sendSnapshot(to: NodeId, snapshot: SnapshotMeta, done: (end: SnapshotDelivery) => void): void {
    if (this.#crashes() || this.running === null) return
    const { id, context, life } = this.#host
    const ended = (end: SnapshotDelivery): void => {
      if (this.#isLiving()) life.run(() => done(end))
    }
    readSnapshot(this.running.replica.snapshots, snapshot, (sent) =>
      sent === null ? ended('unreadable') : context.sendSnapshot(id, to, sent, ended),
    )
  }
}
