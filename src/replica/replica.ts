/**
 * A running replica: wires a recovered core and its driver to the log, the state machine, the
 * snapshots and the peers. A real node and the simulator start it the same way: `openStorage`,
 * `formLog` for a new cluster, `recover`, then this class. `stop` and `closeStorage` shut it down.
 */
import { principalOf } from '../consensus/auth.js'
import type { DiskNeeds, HandOverReason, Note, Request } from '../consensus/contract.js'
import type { Index, NodeId } from '../consensus/ids.js'
import { UNORDERED_ANSWER_BYTES_MAX, UNORDERED_QUERY_BYTES_MAX } from '../consensus/request-size.js'
import type { Trace } from '../diagnostics/core-trace.js'
import { Delays } from '../diagnostics/delays.js'
import { Recorder, type RecorderSetup } from '../diagnostics/incident/recorder.js'
import { encodeOk } from '../machine/answers.js'
import type { SessionMachine } from '../machine/machine.js'
import { Driver } from './driver/driver.js'
import { DEFAULT_LIMITS, type Limits } from './driver/limits.js'
import type { CommunicatorPort, WalPort } from './driver/ports.js'
import { initialServingState } from './driver/serving.js'
import { dataRefused } from './errors.js'
import { createLeaderProbe } from './leader-probe.js'
import { LeaderTransfers } from './leader-transfers.js'
import { LogScrubber } from './log-scrubber.js'
import { MachineQueue } from './machine-queue.js'
import type { Recovered } from './recovery.js'
import { Scrubber, type ScrubLimits } from './scrubber.js'
import { SnapshotRetention } from './snapshots/retention.js'
import type { SnapshotLimits } from './snapshots/setup.js'
import { Snapshots } from './snapshots.js'
import { FETCHER_LIMITS, type FetcherLimits } from './state-transfer/fetcher.js'
import { StateTransfer } from './state-transfer.js'
import type { Storage } from './storage.js'
import type { Consensus, Peers, Surroundings } from './surroundings.js'

/** After this time without a write, an end marker is appended to the log. */
const QUIET_MS = 200
/** How often a node that is shutting down checks whether its files have been verified. */
const POLL_INTERVAL_MS = 5

export interface ReplicaLimits {
  readonly driver?: Partial<Limits>
  readonly snapshots?: SnapshotLimits
  readonly scrub?: ScrubLimits
  readonly fetcher?: FetcherLimits
}

/** A PBFT replica's response to a read-only request that skipped ordering. */
export interface UnorderedAnswer {
  readonly epoch: number
  /** The encoded response: the same bytes as if the read had been ordered. */
  readonly answer: Uint8Array
}

export type Recording<M> = Omit<RecorderSetup<M>, 'self' | 'clock' | 'timing' | 'connected'>

export interface ReplicaSetup<M extends { readonly type: string }, R> extends Surroundings {
  readonly consensus: Consensus<M, R>
  readonly storage: Pick<Storage<R>, 'wal' | 'snapshots' | 'trees' | 'snapshotDisk' | 'records'> & {
    readonly commitFile: Pick<Storage<R>['commitFile'], 'found' | 'write' | 'tick'>
  }
  readonly recovered: Recovered<M, R>
  readonly machine: SessionMachine
  readonly peers: Peers
  readonly timing: Record<'tickMs' | 'heartbeatMs' | 'electionTimeoutMs', number>
  readonly limits: ReplicaLimits
  /** Whether the process is close to its memory limit. Absent: never. */
  readonly isMemoryLow?: () => boolean
  /** Raft: a leader transfers leadership to a voter with a higher priority. Default 0. */
  readonly leaderPriority?: number | undefined
  /** False if the host should not lead, for example because its disk is full. Default: true. */
  readonly mayLead?: () => boolean
  /** Whether the disk has space to rewrite the log. Default: true. */
  readonly mayRewriteLog?: () => boolean
  /** Whether the directory still exists, so a corrupted snapshot can be replaced. Default: true. */
  readonly mayRewriteSnapshot?: () => boolean
  readonly diskNeeds?: (snapshotIndex: Index) => DiskNeeds | undefined
  readonly trace?: Trace<M, R>
  /** Enables the incident recorder, which records the core's inputs unless `trace` is set. */
  readonly recording?: Recording<M> | undefined
}

export class Replica<M extends { readonly type: string }, R> {
  readonly driver: Driver<M, R>
  readonly machine: SessionMachine
  readonly queue: MachineQueue
  readonly snapshots: Snapshots
  readonly scrubber: Scrubber
  readonly logScrubber: LogScrubber
  /** PBFT's transfer of snapshots in parts. Null with Raft, whose leader sends them whole. */
  readonly transfer: StateTransfer | null
  readonly recorder: Recorder<M, R> | null
  readonly delays = new Delays()
  readonly #setup: ReplicaSetup<M, R>
  readonly #retention: SnapshotRetention
  readonly #leaderTransfers: LeaderTransfers
  #appendedAt = 0
  /** The generation of the current tick timer. Timers of earlier generations do nothing. */
  #timer = 0
  #stopped = false

  /** The replica does no work until the constructor has returned. */
  constructor(setup: ReplicaSetup<M, R>) {
    const { consensus, storage, recovered, timing, limits, clock, recording } = setup
    const { core, effects, self, loaded } = recovered
    const { snapshotIndex, appliedIndex } = core.status()
    // Free the replayed records. The core has kept what it needs.
    storage.records.length = 0
    this.#setup = setup
    this.machine = setup.machine
    const owner = {
      status: () => this.driver.coreStatus,
      received: (...what: Parameters<Driver<M, R>['snapshotReceived']>) =>
        this.driver.snapshotReceived(...what),
    }
    const { snapshots: store, trees } = storage
    const { parts } = consensus
    // PBFT uses no page files: replicas certify a snapshot's digest, but their page layouts differ.
    const mayHavePages = parts === undefined && this.machine.hasPages
    const files = { store, owner, loaded, mayHavePages, limits: limits.snapshots }
    this.snapshots = new Snapshots({ ...setup, ...files })
    const { snapshots } = this
    this.scrubber = new Scrubber({
      ...{ clock, log: setup.log, events: setup.events, store, limits: limits.scrub },
      snapshots: snapshots.files,
      newest: () => this.driver.coreStatus.snapshot,
      replace: (damaged) =>
        setup.mayRewriteSnapshot?.() === false || this.driver.snapshotDamaged(damaged),
    })
    this.logScrubber = new LogScrubber({
      ...{ clock, log: setup.log, events: setup.events, limits: limits.scrub },
      disk: storage.snapshotDisk,
      segments: () => storage.wal.written(),
      // Rewrite the log only if the disk has space. A failed write would stop the node, and lose
      // the only good copy, which is in memory.
      replace: () => setup.mayRewriteLog?.() === false || this.driver.logDamaged(),
    })
    const fetcher = stretched(limits.fetcher ?? FETCHER_LIMITS, timing.electionTimeoutMs)
    this.transfer =
      trees === null
        ? null
        : new StateTransfer({ ...setup, snapshots, owner, trees, limits: fetcher })
    // PBFT's agreed time follows the wall clock, which a restart does not set back.
    const savesTime = () => parts === undefined && this.driver.coreStatus.isLogFull !== true
    this.queue = new MachineQueue(this.machine, snapshots, setup, savesTime)
    this.#retention = new SnapshotRetention({
      files: snapshots.files,
      queue: this.queue,
      status: owner.status,
      isRaft: parts === undefined,
      snapshotIndex,
    })
    const { tickMs, heartbeatMs, electionTimeoutMs } = timing
    const quietTicks = Math.min(DEFAULT_LIMITS.catchUpTicksMax, Math.floor(heartbeatMs / tickMs))
    // Disable the driver's batching delay with PBFT, whose primary forms its own batches.
    const busyRequests = parts === undefined ? DEFAULT_LIMITS.busyRequests : Number.MAX_SAFE_INTEGER
    const connected = (id: NodeId) => setup.peers.connected(id)
    this.recorder =
      recording === undefined
        ? null
        : new Recorder({ ...recording, self, clock, timing, connected, delays: this.delays })
    const trace = setup.trace ?? this.recorder ?? undefined
    this.driver = new Driver({
      id: self.id,
      incarnation: self.incarnation,
      core,
      effects,
      protocol: consensus.protocol,
      ports: {
        wal: this.#walPort(),
        commitMark: storage.commitFile,
        communicator: this.#communicatorPort(),
        machine: this.queue,
        scheduler: clock,
        notes: { note: (note) => this.#note(note) },
      },
      lastBatch: storage.wal.lastBatch,
      serving: initialServingState(appliedIndex, storage.commitFile.found),
      readClocks: () => this.#readClocks(),
      wallClock: this.#setup.consensus.wallClock,
      onSilence: createLeaderProbe({
        peers: setup.peers,
        timing,
        log: setup.log,
        isFollowing: (leader) => !this.#stopped && this.driver.coreStatus.leader === leader,
        onUnreachable: (leader) => this.disconnected(leader),
      }),
      diskNeeds: setup.diskNeeds,
      isReceivingSnapshot: () => snapshots.incoming.isReceiving,
      holding: () => ({
        snapshotBytes: snapshots.outgoing.lastSentBytes,
        isMemoryLow: setup.isMemoryLow?.() === true,
      }),
      limits: { tickMs, electionTimeoutMs, quietTicks, busyRequests, ...limits.driver },
      ...(trace === undefined ? {} : { trace }),
    })
    this.#leaderTransfers = new LeaderTransfers({
      self: self.id,
      priority: setup.leaderPriority ?? 0,
      electionTimeoutMs,
      driver: this.driver,
      peers: setup.peers,
      clock,
      delays: this.delays,
      machine: this.machine,
      successors: () => core.successors?.(),
      mayLead: setup.mayLead,
    })
    this.#tickLater()
  }

  /** The log on disk needs no snapshot below this index. */
  get neededSnapshot(): Index {
    return this.#retention.neededIndex
  }

  disconnected(peer: NodeId): void {
    const { clock, timing } = this.#setup
    this.driver.disconnected(peer)
    // Reset an idle node's deferred tick timer, because an election needs each tick on time.
    if (this.delays.dueAt > Math.max(this.driver.nextTickAt, clock.now()) + timing.tickMs)
      this.#tickLater()
  }

  /** PBFT: serves a read from local state. Calls back with null if the read must be ordered. */
  readUnordered({ command, auth }: Request, done: (read: UnorderedAnswer | null) => void): void {
    if (command.length > UNORDERED_QUERY_BYTES_MAX) return done(null)
    this.driver.readFenced((epoch) => {
      if (epoch === null) return done(null)
      const signer = { principal: principalOf(auth) }
      const result = this.queue.queryBriefly(command, signer, UNORDERED_ANSWER_BYTES_MAX)
      const isSmall = result !== null && result.length <= UNORDERED_ANSWER_BYTES_MAX
      done(isSmall ? { epoch, answer: encodeOk(result) } : null)
    })
  }

  /**
   * Hands leadership to the connected voter with the longest log, which can take over soonest, and
   * returns it. Null if this node does not lead or no fit voter is connected. With PBFT the next
   * view determines the primary.
   */
  handOver(reason?: HandOverReason, isFit?: (id: NodeId) => boolean): NodeId | null {
    return this.#leaderTransfers.handOver(reason, isFit)
  }

  /**
   * Transfers leadership before shutdown. Calls back, perhaps synchronously, when another node
   * leads, no candidate is left, or `msMax` has passed.
   */
  leave(msMax: number, done: () => void): void {
    this.#leaderTransfers.leave(msMax, done)
  }

  /**
   * Verifies the log and the snapshot before shutdown, while they can still be repaired from
   * memory. Calls back when they are intact, or after `msMax`. A repair may take `repairMsMax`
   * more.
   */
  scrub(msMax: number, done: (isDamaged: boolean) => void, repairMsMax = 0): void {
    const { clock, log } = this.#setup
    const { scrubber, logScrubber } = this
    const until = clock.now() + msMax
    const poll = (): void => {
      if (this.#stopped) return done(false)
      this.#advanceScrubbers()
      const isDamaged = scrubber.damagedFiles + logScrubber.damagedFiles > 0
      const isVerifying = scrubber.isHurrying || logScrubber.isVerifying
      const hasTime = clock.now() < until + (isDamaged ? repairMsMax : 0)
      if ((isDamaged || isVerifying) && hasTime) return clock.after(POLL_INTERVAL_MS, poll)
      if (isDamaged) log.error({}, 'stopping before the damaged files were replaced')
      else if (isVerifying) log.warn({}, 'stopping before all files were verified')
      done(isDamaged)
    }
    scrubber.hurry()
    logScrubber.hurry()
    poll()
  }

  #advanceScrubbers(): void {
    this.scrubber.advance()
    this.logScrubber.advance()
  }

  get isRemovingLog(): boolean {
    return this.#setup.storage.wal.isRemoving
  }

  /** Deletes the older snapshot that is kept in case the newest one is corrupted. */
  removeOlderSnapshots(done: () => void): void {
    this.#retention.removeFallback(done)
  }

  /** Stops the replica. It sends nothing afterwards. */
  stop(): void {
    this.#stopped = true
    this.#leaderTransfers.stop()
    this.driver.stop()
    this.queue.stop()
    this.scrubber.stop()
    this.logScrubber.stop()
    this.transfer?.close()
  }

  #tick(): void {
    if (this.#stopped) return
    const { storage, events } = this.#setup
    const [now, time] = this.#readClocks()
    this.driver.tick(now, time)
    if (now - this.#appendedAt > QUIET_MS) storage.wal.mark()
    storage.commitFile.tick(now)
    this.#advanceScrubbers()
    events.ticked?.(now)
    this.#tickLater()
    this.#leaderTransfers.tick(now)
  }

  #readClocks(): [now: number, time: number] {
    const { clock, consensus } = this.#setup
    const now = clock.now()
    return [now, consensus.wallClock ? clock.wall() : now]
  }

  #tickLater(): void {
    const { clock, timing } = this.#setup
    const now = clock.now()
    const ms = Math.max(timing.tickMs / 2, this.driver.nextTickAt - now)
    const timer = ++this.#timer
    this.delays.timerSet(now, now + ms)
    clock.after(ms, () => {
      if (timer === this.#timer) this.#tick()
    })
  }

  #walPort(): WalPort {
    const { clock, storage } = this.#setup
    const { wal } = storage
    return {
      append: (batch, payload, about) => {
        this.#appendedAt = clock.now()
        wal.append(batch, payload, about)
      },
      sync: (done) => {
        this.delays.syncBegan(clock.now())
        wal.sync((batch) => {
          this.delays.syncEnded(clock.now())
          done(batch)
        })
      },
      release: (through, snapshotIndex) => {
        wal.release(through)
        this.#retention.logReleased(snapshotIndex)
        this.scrubber.advance()
      },
    }
  }

  #communicatorPort(): CommunicatorPort {
    const { peers } = this.#setup
    const { transfer } = this
    if (transfer === null) return peers
    return {
      send: (to, message) => peers.send(to, message),
      returnsProbes: (to) => peers.returnsProbes?.(to) === true,
      sendSnapshot: (to, snapshot, done) => peers.sendSnapshot(to, snapshot, done),
      fetchSnapshot: (from, target, failed) => transfer.fetch(from, target, failed),
    }
  }

  #note(note: Note): void {
    const { events, recovered, log } = this.#setup
    events.note(note)
    if (note.event === 'snapshot-repeated')
      log.warn(
        { peer: note.peer, index: note.index },
        'a member needs another snapshot before it has caught up; check that its link, disk and CPU outpace the writes, and that this node has free memory',
      )
    if (note.event === 'log-diverged')
      events.failed(
        dataRefused(
          `the leader has committed another entry ${note.index} than this member, or none: the volumes were rolled back, or copied at different times. This directory has writes that the cluster lacks; keep it, do not start it again, and see docs/recovery.md#volumes-of-different-times`,
        ),
      )
    // Stop if no member has the entries that this disk lost: the node cannot work without them.
    if (note.event === 'repair-hopeless')
      events.failed(
        dataRefused(
          `${recovered.damage ?? 'the log is damaged'}; no member has the missing entries; restore the cluster from a backup`,
        ),
      )
  }
}

/** Scales the snapshot fetcher's timeouts with the election timeout, to suit slow links. */
function stretched(limits: FetcherLimits, electionTimeoutMs: number): FetcherLimits {
  const factor = Math.max(1, electionTimeoutMs / DEFAULT_LIMITS.electionTimeoutMs)
  const { againMs, sourceTimeoutMs, turnMs, keepMs } = limits
  return {
    ...limits,
    againMs: factor * againMs,
    sourceTimeoutMs: factor * sourceTimeoutMs,
    turnMs: factor * turnMs,
    keepMs: factor * keepMs,
  }
}
