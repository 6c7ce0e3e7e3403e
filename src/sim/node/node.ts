/**
 * A simulated host with a disk and a clock. It runs successive incarnations of a replica and is the
 * target of injected faults.
 */

import type { RandomState } from '../../base/random.js'
import type { RequestIdentity } from '../../consensus/auth.js'
import type { ReplyOutcome } from '../../consensus/client/state.js'
import type { Core, CoreStatus, Request } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import type { Driver } from '../../replica/driver/driver.js'
import { DISK_FAILED, type NodeError } from '../../replica/errors.js'
import type { UnorderedAnswer } from '../../replica/replica.js'
import type { Operation } from '../../wal/memory-file-system.js'
import type { Member, MemberLife } from '../application.js'
import { check } from '../checkers/violation.js'
import { type CrashKind, SimDisk } from '../disk/disk.js'
import type { DiskCallCrash, FaultableNode } from '../nemesis/stage.js'
import type { NodeContext } from '../node-context.js'
import { type SentSnapshot, storeSnapshot } from '../snapshot-stream.js'
import { type ClientCut, ClientPort } from './client-port.js'
import { NodeClock } from './clock.js'
import { type Backup, ReplacedDisk } from './foreign-disk.js'
import { Identity } from './identity.js'
import { type Host, Incarnation, SOON_MS } from './incarnation.js'
import { ProcessLifecycle } from './life.js'
import type { ObservedMachine } from './machine.js'
import { type FaultTrigger, TriggerDetector } from './moments.js'

/** While the disk is slow, calls other than syncs get this share of the extra delay. */
const CALL_SHARE = 0.1
/** Approximate number of pieces in a snapshot. Each may hit a full disk. */
const SNAPSHOT_PIECES = 4
const CLOCK_START_MS_MAX = 1_000_000

export class SimNode<M extends { readonly type: string }, R, O, C extends Core<M, R>>
  implements FaultableNode, Member
{
  readonly id: NodeId
  readonly clock: NodeClock
  readonly disk: SimDisk
  readonly #index: number
  readonly #context: NodeContext<M, R, O, C>
  readonly #life = new ProcessLifecycle()
  readonly #clientPort: ClientPort<M, R>
  readonly #moments = new TriggerDetector()
  readonly identity: Identity
  readonly #foreign: ReplacedDisk
  /** The scheduled crash: how many effects remain before it, and its kind. Null if none. */
  #effectsLeft: { count: number; readonly how: CrashKind } | null = null
  readonly #host: Host<M, R, O, C>
  /** The node's current process, or null while it is down. */
  #incarnation: Incarnation<M, R, O, C> | null = null
  #refused = false
  #isLeaving = false

  constructor(id: NodeId, index: number, context: NodeContext<M, R, O, C>) {
    this.id = id
    this.#index = index
    this.#context = context
    const { world, swarm, disturbance } = context
    const ownDelayMs =
      context.sim.protocol.name === 'raft' ? (swarm.electionTicks * swarm.tickMs) / 2 : 0
    this.disk = new SimDisk(world, {
      nodeId: id,
      syncMs: () =>
        swarm.syncMs + disturbance.slowDiskMs + (disturbance.slowDiskOf === id ? ownDelayMs : 0),
      callMs: () => disturbance.slowDiskMs * CALL_SHARE,
      segmentBytes: swarm.segmentBytes,
      pieceMs: swarm.limits?.pieceMs,
      isSnapshotRefused: () => {
        const isRefused = world.chance(disturbance.snapshotFails / SNAPSHOT_PIECES)
        if (isRefused) context.struck('snapshot-failed')
        return isRefused
      },
      awake: (task) => this.#life.whenAwake(task),
      onInjected: (kind) => context.struck(kind),
    })
    const drift = swarm.clockDriftMax * 1_000
    this.clock = new NodeClock(
      () => world.now,
      world.int(0, CLOCK_START_MS_MAX),
      world.int(-drift, drift),
    )
    const weakQuorum = 1 + (context.sim.liarsMax?.(context.members.length) ?? 0)
    this.identity = new Identity({ id, uid: context.uid }, { members: context.members, weakQuorum })
    this.#foreign = new ReplacedDisk({
      disk: this.disk,
      identity: this.identity,
      life: this.#life,
      after: (ms, task) => world.after(ms, task),
      incarnation: () => world.int(1, 0x7fffffff),
      greet: (greeted) => context.greet(id, greeted),
      refused: (mark, why) => {
        world.tell(() => `${id}: refuses to start: ${why}`)
        context.noted(mark)
        this.kill('process')
      },
    })
    this.#host = {
      ...{ id, index, context, disk: this.disk, life: this.#life, moments: this.#moments },
      clock: this.clock,
      identity: this.identity,
      boundary: (isUnseen) => this.#boundary(isUnseen),
      failed: (error, wasRunning) => this.#failed(error, wasRunning),
      ticked: () => this.#showState(),
    }
    this.#clientPort = new ClientPort({
      life: this.#life,
      now: () => this.clock.read(),
      driver: () => this.driver,
      machine: () => this.machine,
      nonce: () => world.int(1, 0x7fffffff) * 0x10_0000 + world.int(0, 0xf_ffff),
      forward: swarm.forwards,
      submitted: (request) => context.appended.submitted(id, request),
    })
  }

  get alive(): boolean {
    return this.#life.alive
  }

  get paused(): boolean {
    return this.#life.paused
  }

  get leads(): boolean {
    const role = this.status?.role
    return this.alive && !this.paused && (role === 'leader' || role === 'primary')
  }

  get commitIndex(): number {
    return this.status?.commitIndex ?? 0
  }

  get status(): CoreStatus | null {
    return this.driver?.coreStatus ?? null
  }

  get core(): C | null {
    return this.#incarnation?.running?.core ?? null
  }

  get driver(): Driver<M, R> | null {
    return this.#incarnation?.running?.replica.driver ?? null
  }

  get isBusy(): boolean {
    return this.driver?.isQuiet === false
  }

  get machine(): ObservedMachine | null {
    return this.#incarnation?.running?.machine ?? null
  }

  get life(): MemberLife | null {
    const { driver, machine } = this
    if (driver === null || machine === null || this.paused || !this.#clientPort.isConnected)
      return null
    return {
      machine: machine.ledger,
      caughtUp: () => driver.whyNotServing() === null,
      read: (deadlineMs, done) => {
        const deadline = this.clock.read() + deadlineMs
        const living = this.#life.witness()
        driver.read({ deadline, forward: true }, (outcome) => {
          if (living()) done(outcome)
        })
      },
    }
  }

  start(): void {
    if (this.#foreign.isIn && !this.disk.hasLostEnd) return this.#foreign.start()
    if (this.#refused) return
    this.#life.begin()
    this.#effectsLeft = null
    this.#isLeaving = false
    this.#context.world.tell(() => `${this.id}: starts`)
    this.#incarnation = new Incarnation(this.#host)
  }

  /** Crashes the node. `isUnseen` means that no client can have read its current state yet. */
  kill(how: CrashKind, isUnseen = false): void {
    if (!this.alive) return
    this.#context.world.mark(4, this.#index, how === 'power' ? 1 : 0)
    this.#context.world.tell(() => `${this.id}: dies (${how})`)
    if (!isUnseen) this.#showState()
    if (how === 'power') this.#context.shown?.losesPower(this.id, this.disk.durableCommitIndex)
    this.#life.end()
    this.#context.offers.delete(this.id)
    if (how !== 'power') this.#context.closeConnections(this.id)
    this.disk.crash(how)
    // Allow a further regression: the power loss may have torn the commit mark, and the log, which
    // is the only other evidence, may be corrupt.
    if (how === 'power' && this.#context.mayRefuse)
      this.#context.shown?.losesPower(this.id, this.disk.durableCommitIndex)
    this.#incarnation?.stop()
    this.#incarnation = null
  }

  /**
   * Stops the node gracefully. A leader first transfers leadership, waiting at most one election
   * timeout. The node then verifies its files, by default for the same time.
   */
  leave(scrubMs?: number): void {
    if (this.#isLeaving) return
    this.#isLeaving = true
    const end = () => this.kill('process')
    if (this.#incarnation === null) end()
    else this.#incarnation.leave(end, scrubMs)
  }

  /** Whether the node is going to crash at a later effect or disk call, or is stopping. */
  get armed(): boolean {
    return this.#effectsLeft !== null || this.disk.faults.willFail || this.#isLeaving
  }

  /** Registers a callback for an event, such as this node's election. Null cancels it. */
  expect(expected: FaultTrigger | null): void {
    this.#moments.expect(expected)
  }

  /** Schedules a crash during the `nth` next disk call of this kind. */
  killAtDiskCall(operation: Operation, { nth, msMax, how }: DiskCallCrash): void {
    const { world } = this.#context
    const die = () => {
      this.#context.struck('crash-at-disk-call')
      world.after(
        world.exponential(msMax),
        this.#life.guarded(() => this.kill(how)),
      )
    }
    this.disk.faults.dieAt({ operation, left: nth, die })
  }

  /** Schedules a crash after `count` more effects. */
  killAtEffect(count: number, how: CrashKind): void {
    this.#effectsLeft = { count, how }
  }

  disarm(): void {
    this.#effectsLeft = null
    this.#moments.expect(null)
    this.disk.faults.breakAfter(null)
    this.disk.faults.dieAt(null)
    this.disk.faults.limit(null)
    this.disk.faults.stallUntil(0)
  }

  backup(): Backup {
    return this.#foreign.backup()
  }

  /** Cuts the power and replaces the disk by a backup, or by an empty disk if `copy` is null. */
  exchangeDisk(copy: Backup | null): void {
    this.kill('power')
    // The node's own disk keeps only what was synced, even if the process had crashed before.
    this.#context.shown?.losesPower(this.id, this.disk.durableCommitIndex)
    this.#foreign.exchange(copy)
  }

  /**
   * Crashes the node and truncates its log below the commit mark. Returns a description of the
   * loss, or null if nothing was lost.
   */
  loseLogEnd(random: RandomState): string | null {
    this.kill('power')
    this.#context.shown?.losesPower(this.id, this.disk.durableCommitIndex)
    return this.#foreign.loseLogEnd(random)
  }

  get hasForeignDisk(): boolean {
    return this.#foreign.isIn
  }

  /** Restores the node's original disk. The node must be restarted afterwards. */
  putDiskBack(): void {
    if (!this.#foreign.isIn) return
    this.kill('process')
    this.#foreign.putBack()
  }

  pause(): void {
    this.#life.pause()
  }

  resume(): void {
    this.#life.resume()
  }

  resumeInputFirst(): void {
    // The turn that the input schedules runs before the timers do.
    this.#context.world.after(2 * SOON_MS, this.#life.holdTimers())
    this.#life.resume()
  }

  transferLeadership(to: NodeId): void {
    this.driver?.transferLeadership(to)
  }

  /** Cuts the node off from all clients, in one or both directions. */
  cutClients(cut: ClientCut): void {
    this.#clientPort.cut = cut
  }

  /** Whether the node is permanently down: it has refused to start, or was removed. */
  get refused(): boolean {
    return this.#refused
  }

  /** Stops a node permanently after its removal from the cluster. */
  retire(): void {
    this.#refused = true
    this.kill('process')
  }

  receive(from: NodeId, bytes: Uint8Array): void {
    this.#life.run(() => this.driver?.receive(from, bytes))
  }

  disconnected(peer: NodeId): void {
    this.#life.run(() => this.#incarnation?.running?.replica.disconnected(peer))
  }

  receivePartRequest(by: NodeId, bytes: Uint8Array): void {
    this.#life.run(() => this.#incarnation?.partAsked(by, bytes))
  }

  receivePart(from: NodeId, bytes: Uint8Array): void {
    this.#life.run(() => this.#incarnation?.partAnswered(from, bytes))
  }

  receiveSnapshot(from: NodeId, sent: SentSnapshot, done: (isDelivered: boolean) => void): void {
    this.#life.run(() => {
      const snapshots = this.#incarnation?.running?.replica.snapshots
      if (snapshots === undefined) done(false)
      else
        storeSnapshot(snapshots, from, sent, done, () => this.#context.noted('page-file-skipped'))
    })
  }

  command(request: Request, deadlineMs: number, reply: (outcome: ReplyOutcome) => void): void {
    this.#clientPort.command(request, deadlineMs, reply)
  }

  /** Returns the cached response to an executed but unacknowledged command, or null. */
  stored(request: RequestIdentity): Uint8Array | null {
    if (!this.#clientPort.receivesRequests || !this.alive || this.paused) return null
    return this.machine?.storedAnswer(request) ?? null
  }

  get repliesToClients(): boolean {
    return this.alive && this.#clientPort.sendsReplies
  }

  query(query: Uint8Array, deadlineMs: number, reply: (outcome: ReplyOutcome) => void): void {
    this.#clientPort.query(query, deadlineMs, reply)
  }

  readUnordered(request: Request, reply: (read: UnorderedAnswer | null) => void): void {
    if (!this.#clientPort.receivesRequests || !this.alive) return
    const living = this.#life.witness()
    this.#life.run(() =>
      this.#incarnation?.running?.replica.readUnordered(request, (read) => {
        if (living() && this.repliesToClients) reply(read)
      }),
    )
  }

  /** Handles a process that exits on its own. */
  #failed({ exitCode, message }: NodeError, wasRunning: boolean): void {
    const { world, mayLoseSnapshots } = this.#context
    if (exitCode !== DISK_FAILED && !wasRunning) return this.#refuse(message)
    world.tell(() => `${this.id}: ${message}`)
    // Apart from disk errors, a running node may exit only if faults may have destroyed a snapshot
    // or a last copy. Giving up a repair was already checked at the `repair-hopeless` note.
    const isExcused = exitCode === DISK_FAILED || mayLoseSnapshots || this.#context.mayRefuse
    check(isExcused, 'snapshot-file', () => `${this.id}: ${message}`)
    this.kill('process')
  }

  /** Handles a refusal to start, which is valid only if data may really have been lost. */
  #refuse(reason: string): void {
    const { world, mayRefuse } = this.#context
    world.tell(() => `${this.id}: refuses to start: ${reason}`)
    if (this.disk.hasLostEnd) {
      this.#context.noted('lost-end-refused')
      return this.kill('process')
    }
    check(mayRefuse, 'recovery', () => `${this.id}: ${reason}`)
    this.#context.noted('refused')
    this.#refused = true
    this.kill('process')
  }

  /** Reports the state that the node now serves to the check that it never regresses. */
  #showState(): void {
    const { driver, machine } = this
    if (driver === null || machine === null || driver.whyNotServing() !== null) return
    this.#context.shown?.shows(this.id, machine.appliedIndex)
  }

  /** Called between two effects. Crashes the node if `killAtEffect` has selected this point. */
  #boundary(isUnseen = false): void {
    if (this.#effectsLeft === null || --this.#effectsLeft.count > 0) return
    this.#context.struck('crash-at-effect')
    this.kill(this.#effectsLeft.how, isUnseen)
  }
}
