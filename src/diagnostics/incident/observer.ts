/** Records what a node observes besides its core's inputs, and decides what is an incident. */
import type { Note } from '../../consensus/contract.js'
import type { Index, NodeId } from '../../consensus/ids.js'
import type { Delays } from '../delays.js'
import type { Observation, Reason, Standing } from './format.js'
import type { Recordable } from './recordable.js'

/** A sync, an apply or a request is slow if it takes this fraction of the election timeout. */
export const SLOW_SHARE = 1 / 4
/** Loop delays from this fraction of the election timeout are recorded, as short ones add up. */
const DELAY_SHARE = 1 / 25
/** After a slow sync, the disk counts as slow for this many election timeouts. */
const RECOVERY_TIMEOUTS = 5
/** How often a growing commit index is recorded. */
const COMMIT_EVERY_MS = 1_000

/** The core's events (notes) that are recorded, to explain an incident without a replay. */
const RECORDED_NOTES: ReadonlySet<string> = new Set([
  ...['became-follower', 'became-pre-candidate', 'became-candidate', 'became-leader'],
  ...['stepped-down-without-quorum', 'stepped-down-slow-disk', 'stepped-down-removed'],
  ...['leader-disconnected', 'leader-reconnected'],
  ...['vote-granted', 'vote-denied', 'transfer-started', 'transfer-sent', 'transfer-aborted'],
  ...['timeout-now', 'log-truncated', 'peer-restarted', 'configuration-appended'],
  ...['snapshot-failed', 'snapshot-installed', 'log-damaged', 'log-healed', 'repair-hopeless'],
  ...['request-timed-out', 'tenure-over', 'view-change-started', 'view-change-joined'],
  'request-starved',
  ...['view-change-timed-out', 'new-view-sent', 'new-view-accepted', 'equivocation-seen'],
  ...['fetching-state', 'state-fetched', 'state-diverged', 'mute', 'epoch-begun', 'primary-lost'],
])

export interface ObserverSetup<M> {
  readonly core: Recordable<M>
  readonly timing: Record<'heartbeatMs' | 'electionTimeoutMs', number>
  /** The measurements of event loop delay. If absent, the loop counts as never delayed. */
  readonly delays?: Pick<Delays, 'loopMsTotal'>
  /** Returns the CPU time of the process so far (ms). */
  readonly cpuMs?: (() => number) | undefined
  connected(id: NodeId): boolean
  /** Called within a driver turn when a recording should be saved. It must not throw. */
  triggered(reason: Reason): void
}

export class Observer<M> {
  nowMs = 0
  readonly #setup: ObserverSetup<M>
  readonly #record: (seen: Observation) => void
  readonly #slowMs: number
  #standing: Standing | null = null
  #standingAtMs = Number.NEGATIVE_INFINITY
  /** Whether there may be an observation to record after the core's current step. */
  #hasNews = true
  readonly #connections = new Map<NodeId, boolean>()
  /** The last WAL batch that needs a prompt sync, and when the running sync began, if any. */
  #urgentBatch = 0
  #syncSinceMs = Number.POSITIVE_INFINITY
  #slowSyncAtMs = Number.NEGATIVE_INFINITY
  /** The total event loop delay when the sync began, and at the last tick. */
  #loopMsAtSync = 0
  #loopMsAtTick = 0
  #cpuMsAtTick: number
  /** The long applies since the last tick. */
  readonly #applies: { readonly index: Index; readonly ms: number; readonly endMs: number }[] = []
  /** Finished delays, applies and syncs, which are recorded after the core's current step. */
  readonly #ended: Observation[] = []
  #waits = { count: 0, ms: 0 }

  constructor(setup: ObserverSetup<M>, record: (seen: Observation) => void) {
    this.#setup = setup
    this.#record = record
    this.#slowMs = SLOW_SHARE * setup.timing.electionTimeoutMs
    this.#cpuMsAtTick = setup.cpuMs?.() ?? 0
  }

  ticked(): void {
    this.#hasNews = true
    const [loopMs, cpuMs] = [this.#loopMs(this.nowMs), this.#setup.cpuMs?.()]
    const ms = Math.round(loopMs - this.#loopMsAtTick)
    if (ms >= DELAY_SHARE * this.#setup.timing.electionTimeoutMs) {
      const used = cpuMs === undefined ? {} : { cpuMs: Math.round(cpuMs - this.#cpuMsAtTick) }
      this.#ended.push({ type: 'delay', ms, ...used })
    }
    this.#loopMsAtTick = loopMs
    this.#cpuMsAtTick = cpuMs ?? 0
    for (const { endMs, ...apply } of this.#applies.splice(0))
      this.#ended.push({ type: 'apply', ...apply, agoMs: Math.round(this.nowMs - endMs) })
  }

  /** Notes a long apply. It is recorded at the next tick, as only inputs carry timestamps. */
  applied(index: Index, ms: number, clock: { now(): number }): void {
    if (ms >= this.#slowMs) this.#applies.push({ index, ms: Math.round(ms), endMs: clock.now() })
  }

  synced(batch: number): void {
    const sync = this.runningSync(this.nowMs)
    this.#syncSinceMs = Number.POSITIVE_INFINITY
    if (batch < this.#urgentBatch) this.#beginSync()
    if (sync === null) return
    this.#slowSyncAtMs = this.nowMs
    this.#ended.push({ ...sync, isOver: true })
    this.#hasNews = true
  }

  persists(batch: number): void {
    // Ignore the writes of recovery, which precede the first input and so have no timestamp.
    if (this.#standing === null) return
    this.#urgentBatch = batch
    if (this.nowMs < this.#syncSinceMs) this.#beginSync()
  }

  noted(note: Note): void {
    if (!RECORDED_NOTES.has(note.event)) return
    this.#hasNews = true
    this.#record({ type: 'note', ...note })
    if (note.event === 'state-diverged') this.#setup.triggered('corrupt')
  }

  /**
   * Records pending observations. Call it only between the core's steps, because no record may
   * separate an input from the digests that its step computed.
   */
  stepped(): void {
    if (this.#hasNews) this.flush()
  }

  flush(): void {
    for (const seen of this.#ended.splice(0)) this.#record(seen)
    this.#recordWaits()
    this.#recordConnections()
    const [before, now] = [this.#standing, this.#setup.core.standing()]
    // Check again after each step while no leader is known, as a follower learns of one silently.
    this.#hasNews = now.leader === null
    const isSame = before?.role === now.role && before.term === now.term
    if (isSame && before.leader === now.leader) {
      const isRecent = this.nowMs < this.#standingAtMs + COMMIT_EVERY_MS
      if (isRecent || before.commitIndex === now.commitIndex) return
    }
    // Save a recording only if a leader was known. The election at startup is no incident.
    else if (before?.leader != null && !this.#setup.core.isRotating?.())
      this.#setup.triggered(before.role === 'leader' ? 'stepdown' : 'election')
    this.#recordStanding(now)
  }

  waited(ms: number): void {
    if (ms < this.#slowMs) return
    this.#waits.count++
    this.#waits.ms = Math.max(this.#waits.ms, ms)
    if (ms > this.#setup.timing.electionTimeoutMs) this.#setup.triggered('wait')
  }

  /** Records the role and connections again, because the older records of them will be dropped. */
  repeat(): void {
    this.#recordStanding(this.#setup.core.standing())
    this.#connections.clear()
    this.#recordConnections()
  }

  /** Returns an observation of the running WAL sync if that is slow, and otherwise null. */
  runningSync(nowMs: number): Extract<Observation, { type: 'sync' }> | null {
    const ms = Math.round(nowMs - this.#syncSinceMs)
    if (ms < this.#slowMs) return null
    const loopMs = Math.round(this.#loopMs(nowMs) - this.#loopMsAtSync)
    return ms - loopMs < this.#slowMs ? null : { type: 'sync', ms, isOver: false, loopMs }
  }

  isDiskSlow(nowMs: number): boolean {
    const recoveryMs = RECOVERY_TIMEOUTS * this.#setup.timing.electionTimeoutMs
    return this.runningSync(nowMs) !== null || nowMs < this.#slowSyncAtMs + recoveryMs
  }

  #beginSync(): void {
    this.#syncSinceMs = this.nowMs
    this.#loopMsAtSync = this.#loopMs(this.nowMs)
  }

  #loopMs(nowMs: number): number {
    return this.#setup.delays?.loopMsTotal(nowMs) ?? 0
  }

  #recordStanding(standing: Standing): void {
    this.#standing = standing
    this.#standingAtMs = this.nowMs
    this.#record({ type: 'standing', ...standing })
  }

  #recordWaits(): void {
    const { count, ms } = this.#waits
    if (count === 0) return
    this.#waits = { count: 0, ms: 0 }
    this.#record({ type: 'waits', count, ms: Math.round(ms) })
  }

  #recordConnections(): void {
    for (const { id: peer } of this.#setup.core.configuration().members) {
      const isOpen = this.#setup.connected(peer)
      if (this.#connections.get(peer) === isOpen) continue
      this.#connections.set(peer, isOpen)
      this.#record({ type: 'connection', peer, isOpen })
    }
  }
}
