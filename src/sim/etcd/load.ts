/**
 * Simulated clients of etcd's API. They read, write, swap and delete keys, and keep leases alive or
 * let them expire.
 */

import { LEASE_GRACE_MS } from '../../consensus/time-bounds.js'
import type { StateMachine } from '../../machine/state-machine.js'
import type { Application, Asked, Load, Member } from '../application.js'
import { check } from '../checkers/violation.js'
import { type FaultKind, WALL_CLOCK_KINDS } from '../faults.js'
import { PRODUCTION_LIMITS } from '../limits.js'
import { SLOWNESS } from '../slow-links.js'
import type { SwarmOptions } from '../swarm.js'
import type { World } from '../world.js'
import { checkResponses, type KvCall } from './judge.js'
import { LockHolders } from './lock-holders.js'
import { MemberClients } from './member-clients.js'
import { ObservedKv } from './observed-kv.js'
import { decodeAnswer, encodeOperation, type KvOperation } from './requests.js'
import { StoreOracle } from './truth.js'
import { WatchClients } from './watch-clients.js'

const KEYS = ['k1', 'k2', 'k3', 'k4', 'k5', 'k6']
/** The key of a lock. Only the expiry or revocation of its lease deletes it. */
const LOCK = 'lock'
const TTL_S_MAX = 5
const LEASES_MAX = 4
/** Number of revisions that a compaction leaves. */
const HISTORY_MIN = 30

export interface EtcdSimOptions {
  /** Whether the cluster's replicated clock follows the nodes' wall clocks, as with PBFT. */
  readonly wallClock: boolean
}

/** An entry carries the time of the previous tick, so a lease can begin this many ticks early. */
const EARLY_TICKS = 2

/** These faults can make Raft's replicated clock run ahead, which expires leases early. */
const RUNAWAY: readonly FaultKind[] = ['clock-leapt', 'clock-drifted']

/** Creates the key-value workload for one run. It tracks the store's expected contents. */
export function etcdApplication(options: EtcdSimOptions): Application {
  const truth = new StoreOracle()
  let world: World | null = null
  let limits = PRODUCTION_LIMITS
  const clock = () => {
    if (world === null) throw new Error('a machine runs before there is a world')
    return world
  }
  return {
    newMachine: () => new ObservedKv(truth, clock, limits),
    newLoad: (made, _, swarm, members = []) => {
      const { kinds, limits: drawn = PRODUCTION_LIMITS } = swarm
      world = made
      limits = drawn
      truth.limits = drawn.kv
      const load = new EtcdLoad(made, truth, {
        members,
        wallClock: options.wallClock,
        margin: options.wallClock ? pbftMargin(swarm) : raftMargin(swarm),
        ttlMax: (kinds.has('links-slow') ? SLOWNESS : 1) * TTL_S_MAX,
      })
      truth.onExpired = (id) => load.expired(id)
      return load
    },
  }
}

/** The part of a lease's TTL that its holder must not rely on, in case clocks run fast. */
interface Margin {
  readonly driftMax: number
  readonly earlyMs: number
}

function raftMargin({ kinds, clockDriftMax, tickMs }: SwarmOptions): Margin | null {
  if (RUNAWAY.some((kind) => kinds.has(kind))) return null
  return { driftMax: clockDriftMax, earlyMs: EARLY_TICKS * tickMs }
}

/**
 * Returns null if leases have no guarantee: clock jumps may hit more than f replicas, and a
 * membership change may lower f below the number of wrong clocks.
 */
function pbftMargin({ kinds, memberChanges }: SwarmOptions): Margin | null {
  if (kinds.has('clock-leapt')) return null
  if (memberChanges === true && WALL_CLOCK_KINDS.some((kind) => kinds.has(kind))) return null
  return { driftMax: 0, earlyMs: 0 }
}

interface LoadSetup extends EtcdSimOptions {
  readonly members: readonly Member[]
  /** The safety margin of lease holders, or null if clock faults void every lease guarantee. */
  readonly margin: Margin | null
  /** The longest TTL that clients request, in seconds. */
  readonly ttlMax: number
}

/** A lease as its holder knows it. */
interface Held {
  readonly ttl: number
  /** When the holder sent its last successful request to grant or renew the lease. */
  sinceMs: number
}

class EtcdLoad implements Load {
  readonly operations = []
  readonly upgradesEarly = true
  readonly readsOn = true
  readonly #world: World
  readonly #truth: StoreOracle
  readonly #watchers: WatchClients
  readonly #records: KvCall[] = []
  /** Reads that may return any earlier state. */
  readonly #stale: KvCall[] = []
  readonly #counts = { ok: 0, failed: 0, unknown: 0 }
  readonly #mine = new Map<number, string[]>()
  readonly #held = new Map<string, Held>()
  /** The last known revision of each key, used by swaps. */
  readonly #mods = new Map<string, number>()
  readonly #lock = new LockHolders()
  readonly #setup: LoadSetup
  #clock = 0
  #unique = 0

  constructor(world: World, truth: StoreOracle, setup: LoadSetup) {
    const { members } = setup
    this.#world = world
    this.#truth = truth
    this.#setup = setup
    this.#watchers = new WatchClients(world, members)
    new MemberClients(world, members, {
      started: (operation, isStale) =>
        this.#record(operation, isStale ? this.#stale : this.#records),
      ended: (record) => this.#end(record, 'ok'),
    })
  }

  counts(): ReturnType<Load['counts']> {
    return { ...this.#counts }
  }

  next(client: number): () => Asked {
    const operation = this.#draw(client)
    return () => this.#start(client, operation)
  }

  last(client: number): () => Asked {
    const value = `v${++this.#unique}`
    return () => this.#start(client, { f: 'put', key: 'k1', value, lease: '0' })
  }

  /**
   * Whether all leases have expired. Always true if the clocks of more than f replicas may jump
   * ahead and back, because the replicated clock then stands still until they catch up.
   */
  isSettled(): boolean {
    const { wallClock, margin } = this.#setup
    return (wallClock && margin === null) || this.#truth.leases === 0
  }

  /**
   * Checks the final revision and the history. Called when all nodes are known to have the state of
   * `final`, except those that refused to start because of their disk.
   */
  judge(final: StateMachine): number {
    const revision = final instanceof ObservedKv ? final.kv.revision : null
    check(revision === this.#truth.revision, 'revision', () => `${revision} in the end`)
    return this.judgeHistory()
  }

  judgeHistory(): number {
    checkResponses(this.#records, this.#truth.changes, this.#stale)
    this.#watchers.judge(this.#truth.changes)
    return 0
  }

  #draw(client: number): KvOperation {
    const world = this.#world
    const key = KEYS[world.int(0, KEYS.length - 1)] ?? 'k1'
    const value = `v${++this.#unique}`
    const mine = this.#mine.get(client) ?? []
    const id = mine[world.int(0, Math.max(0, mine.length - 1))] ?? '1'
    const drawn = world.int(1, this.#setup.wallClock ? 130 : 108)
    if (drawn > 108) return { f: 'swap', key: LOCK, mod: 0, value, lease: mine.at(-1) ?? id }
    if (drawn <= 20) return { f: 'put', key, value, lease: '0' }
    if (drawn <= 35) return { f: 'put', key, value, lease: id }
    if (drawn <= 50) return { f: 'get', key }
    if (drawn <= 56) return { f: 'list' }
    if (drawn <= 63) return { f: 'delete', key }
    if (drawn <= 73) return { f: 'swap', key, mod: this.#mods.get(key) ?? 0, value }
    if (drawn <= 82)
      return { f: 'grant', id: this.#newLease(client), ttl: world.int(1, this.#setup.ttlMax) }
    if (drawn <= 93) return { f: 'keep-alive', id }
    if (drawn <= 96) return { f: 'time-to-live', id }
    if (drawn <= 98) return { f: 'revoke', id }
    if (drawn > 100)
      return { f: 'move', key, to: another(key, world.int(1, KEYS.length - 1)), value }
    return { f: 'compact', revision: Math.max(2, this.#truth.revision - HISTORY_MIN) }
  }

  /** Draws a random lease id, so that the order of ids differs from the order of grants. */
  #newLease(client: number): string {
    const mine = this.#mine.get(client) ?? []
    const id = String(this.#world.int(0, 1_000_000) * 10_000 + this.#unique)
    this.#mine.set(client, [...mine, id].slice(-LEASES_MAX))
    return id
  }

  #record(operation: KvOperation, among: KvCall[]): KvCall {
    const record: KvCall = {
      operation,
      invokedAt: this.#clock++,
      completedAt: Number.POSITIVE_INFINITY,
      invokedMs: this.#world.now,
      outcome: 'pending',
      answer: null,
    }
    among.push(record)
    return record
  }

  #end(record: KvCall, outcome: 'ok' | 'failed' | 'unknown'): void {
    record.outcome = outcome
    record.completedAt = this.#clock++
  }

  #start(client: number, operation: KvOperation): Asked {
    const record = this.#record(operation, this.#records)
    const shortMs = this.#setup.wallClock && !this.#truth.hasGrace ? LEASE_GRACE_MS : 0
    if (operation.f === 'revoke') this.#lock.releases(operation.id)
    const end = (outcome: 'ok' | 'failed' | 'unknown') => {
      this.#end(record, outcome)
      this.#counts[outcome]++
    }
    return {
      ...encodeOperation(operation),
      recorded: record,
      told: () => `${client}: ${JSON.stringify(operation)}`,
      answered: (bytes) => {
        record.answer = decodeAnswer(operation, bytes)
        end('ok')
        this.#learn(record, bytes, shortMs)
        this.#lock.check((id) => this.#believedMs(id) > 0)
      },
      failed: () => end('failed'),
      unknown: () => end('unknown'),
    }
  }

  /**
   * Updates what clients know from a response. `shortMs` is how early the cluster may expire a
   * lease that this request grants or renews.
   */
  #learn({ operation, answer, invokedMs }: KvCall, bytes: Uint8Array, shortMs: number): void {
    if (answer === null) return
    if ((operation.f === 'put' || operation.f === 'swap') && answer.wrote)
      this.#mods.set(operation.key, answer.revision)
    if (operation.f === 'swap' && operation.lease !== undefined && answer.wrote)
      this.#lock.took(operation.lease)
    const sinceMs = invokedMs - shortMs
    if (operation.f === 'grant')
      this.#held.set(operation.id, { ttl: Math.max(2, operation.ttl), sinceMs })
    if (operation.f !== 'keep-alive') return
    const held = this.#held.get(operation.id)
    if (held !== undefined && isAlive(bytes)) held.sinceMs = Math.max(held.sinceMs, sinceMs)
  }

  /**
   * How much longer the holder believes that its lease lasts: the TTL from the start of the last
   * successful renewal, minus the safety margin.
   */
  #believedMs(id: string): number {
    const held = this.#held.get(id)
    const { margin } = this.#setup
    if (held === undefined || margin === null) return 0
    const lived = this.#world.now - held.sinceMs
    return held.ttl * 1_000 - margin.earlyMs - lived * (1 + margin.driftMax)
  }

  expired(id: string): void {
    const ms = this.#believedMs(id)
    check(ms <= 0, 'lease-too-short', () => `lease ${id} has ended ${Math.ceil(ms)} ms early`)
  }
}

function another(key: string, distance: number): string {
  return KEYS[(KEYS.indexOf(key) + distance) % KEYS.length] ?? 'k1'
}

/** Whether a renewal succeeded. Its response ends with the TTL, which is 0 for a missing lease. */
function isAlive(bytes: Uint8Array): boolean {
  return bytes[bytes.length - 1] !== 0
}
