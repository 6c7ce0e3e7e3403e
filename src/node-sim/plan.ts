/** What a seed draws before its run: the cluster, its settings, and which clients and faults there are. */
import { chance, nextInt, pick, type RandomState } from '../base/random.js'
import type { ProtocolName } from '../consensus/protocols.js'
import type { Timing } from '../node/config.js'
import type { NetworkPlan } from './network.js'

export const NODE_FAULTS = [
  'kill',
  'power-loss',
  'stop',
  'restart-all',
  'suspend',
  'partition',
  'one-way-cut',
  'reset',
  'half-open',
  'slow-reader',
  'slow-disk',
  'hanging-name',
] as const
export type NodeFault = (typeof NODE_FAULTS)[number]

/** Among the faults, it asks for first-start.ts. No seed draws it. */
export const FIRST_START = 'first-start'
/** The same for deploys.ts. */
export const DEPLOY = 'deploy'
/** The same for the folder auto-join. */
export const AUTO_JOIN = 'auto-join'
/** The same for the folder moves. */
export const MOVES = 'moves'
/** The same for the folder archive. */
export const ARCHIVE = 'archive'
/** The same for archive/writers.ts. */
export const SECOND_WRITER = 'second-writer'
/** The same for false-votes.ts. */
export const FALSE_VOTES = 'false-votes'
/** The same for the folder adversary. */
export const ADVERSARY = 'adversary'
/** The same for the folder overload. */
export const OVERLOAD = 'overload'
/** The same for overload/cpu-load.ts. */
export const CPU_OVERLOAD = 'cpu-overload'
/** The same for the folder starvation. */
export const STARVATION = 'starvation'
/** The size up to which a cluster of nodes that join by themselves is scaled. */
export const JOINING_MACHINES = 5

export interface Plan {
  readonly protocol: ProtocolName
  readonly members: number
  /**
   * `quota`: a client fills the store. `emptied`: it also gets the space back. `bulk`: clients
   * write large values while snapshots are slow, and nothing else goes wrong. `journal`: a program's
   * machine instead of the store. `light`: one client, while nodes join by themselves.
   * `sparse`: one client with long pauses, while members move and are copied.
   * `progress`: tables that have to get their work done in time. `archive`: few keys, leases and users.
   * `reads`: tables in each member, while the members change. `writers`: lone nodes share an archive.
   * `votes`: replicas without client keys maintain the store. `adversary`: a replica mutates messages.
   * `overload`: clients write more than the links or disks can carry, and nothing fails.
   * `cpu-overload`: the same for the CPUs. `starvation`: faulty replicas delay and flood.
   */
  readonly load:
    | 'mixed'
    | 'quota'
    | 'emptied'
    | 'bulk'
    | 'tables'
    | 'progress'
    | 'reads'
    | 'journal'
    | 'light'
    | 'sparse'
    | 'archive'
    | 'writers'
    | 'votes'
    | 'adversary'
    | 'overload'
    | 'cpu-overload'
    | 'starvation'
  /** Null: users are off. */
  readonly tokens: 'simple' | 'jwt' | null
  readonly hasSecret: boolean
  /** Of the machines' names. */
  readonly nameLength: number
  readonly changesMembers: boolean
  /** The initial members start up to this much later than the clients. */
  readonly lateMsMax: number
  readonly faults: readonly NodeFault[]
  /** Mean time between two faults. */
  readonly faultMs: number
  readonly timing: Timing
  /** Whether each member has a higher leader priority than those before it. */
  readonly hasPriorities: boolean
  readonly snapshotEntries: number
  readonly syncMs: number
  readonly network: NetworkPlan
}

export interface Wishes {
  readonly protocol: ProtocolName
  /** Null: as drawn. */
  readonly nodes: number | null
  /** Null: as drawn. */
  readonly faults: readonly string[] | null
  /** No seed draws this load. */
  readonly tables?: boolean
}

export function drawPlan(random: RandomState, wishes: Wishes): Plan {
  const { protocol, nodes } = wishes
  const one = <T>(...items: T[]): T => pick(random, items)
  const isRaft = protocol === 'raft'
  const kind = nextInt(random, 1, 40)
  const usual =
    kind > 36 ? 'emptied' : !isRaft || kind > 4 ? 'mixed' : kind === 1 ? 'bulk' : 'quota'
  const isOwn = wishes.faults?.includes(DEPLOY) === true
  const load = isOwn ? 'journal' : wishes.tables ? 'tables' : usual
  const members = isRaft ? one(1, 3, 3, 3, 3, 5) : 4
  const drawn = NODE_FAULTS.filter(() => chance(random, 0.5))
  const faults = NODE_FAULTS.filter((kind) => (wishes.faults ?? drawn).includes(kind))
  const isBulk = load === 'bulk'
  return {
    protocol,
    members: nodes ?? (isBulk ? 3 : members),
    load,
    tokens: isRaft && !isBulk && !isOwn ? one(null, 'simple', 'jwt') : null,
    hasSecret: isRaft && chance(random, 0.6),
    nameLength: one(0, 0, 57, 253),
    changesMembers: isOwn || (load === 'mixed' && chance(random, 0.5)),
    lateMsMax: isBulk ? 0 : one(0, 500, 4_000),
    faults: isBulk ? [] : faults,
    faultMs: one(700, 2_000, 4_000),
    timing: {
      electionTimeoutMs: isRaft ? one(500, 1_000) : 1_000,
      heartbeatMs: 100,
      tickMs: one(20, 50, 50),
    },
    snapshotEntries: isBulk ? 10_000 : one(32, 128, 10_000),
    syncMs: one(0.2, 1, 5),
    network: {
      latencyMs: one(0.2, 1, 8),
      bytesPerMs: isBulk ? 100_000 : one(1_000, 100_000),
      bufferBytes: isBulk ? 256 * 1024 : one(512, 16 * 1024, 256 * 1024),
      splitRate: one(0, 0, 0.1),
    },
    hasPriorities: isRaft && chance(random, 0.3),
  }
}

export function withProgress(plan: Plan): Plan {
  // With small buffers or a megabyte a second, the store itself would be too slow for the deadlines.
  const network = { ...plan.network, bytesPerMs: 100_000, bufferBytes: 256 * 1024, splitRate: 0 }
  return { ...plan, load: 'progress', network, timing: { ...plan.timing, tickMs: 50 } }
}

/** `nodes`: as wished. Short ticks, small buffers, long names and five members only cost time here. */
export function withReads(plan: Plan, nodes: number | null): Plan {
  const isCostly = plan.members === 5 && plan.nameLength > 0
  return {
    ...plan,
    load: 'reads',
    members: nodes ?? (isCostly ? 3 : plan.members),
    changesMembers: true,
    hasSecret: false,
    nameLength: 0,
    lateMsMax: 0,
    timing: { electionTimeoutMs: 1_000, heartbeatMs: 200, tickMs: 100 },
    network: { ...plan.network, bytesPerMs: 100_000, bufferBytes: 256 * 1024, splitRate: 0 },
  }
}

export function withAutoJoin(plan: Plan, wished: readonly string[]): Plan {
  const faults = NODE_FAULTS.filter((kind) => wished.includes(kind))
  // The cluster needs calm moments to admit a node.
  const faultMs = 2 * plan.faultMs
  // Short ticks and small buffers only cost time here.
  const timing = { ...plan.timing, tickMs: 50 }
  const network = { ...plan.network, bufferBytes: 256 * 1024, splitRate: 0 }
  return {
    ...plan,
    timing,
    network,
    load: 'light',
    hasSecret: true,
    changesMembers: false,
    faults,
    faultMs,
  }
}

/** `nodes`: as wished. One member cannot lose its disk, and five cost twice the time. */
export function withMoves(plan: Plan, wished: readonly string[], nodes: number | null): Plan {
  const usual = withAutoJoin(plan, wished)
  const members = Math.max(3, nodes ?? (plan.nameLength === 0 ? plan.members : 3))
  const timing = { electionTimeoutMs: 1_000, heartbeatMs: 200, tickMs: 100 }
  const network = { ...usual.network, bytesPerMs: 100_000 }
  return { ...usual, load: 'sparse', members, timing, network, tokens: null, nameLength: 0 }
}

/** The faults are as drawn among those that are wished. */
export function withArchive(plan: Plan, random: RandomState, nodes: number | null): Plan {
  return {
    ...plan,
    load: 'archive',
    members: plan.protocol === 'pbft' ? plan.members : (nodes ?? pick(random, [1, 3])),
    faults: plan.faults.filter(() => chance(random, 0.6)),
    faultMs: Math.max(2_000, plan.faultMs),
    timing: { electionTimeoutMs: 1_000, heartbeatMs: 200, tickMs: 100 },
    network: { ...plan.network, bytesPerMs: 100_000, bufferBytes: 256 * 1024, splitRate: 0 },
    tokens: plan.tokens === null ? null : 'simple',
    changesMembers: false,
    nameLength: 0,
  }
}

/** The run makes its own nodes and faults. Long ticks make minutes of waiting cheap. */
export function withWriters(plan: Plan, random: RandomState): Plan {
  const timing = { electionTimeoutMs: 5_000, heartbeatMs: 500, tickMs: 500 }
  return { ...withArchive(plan, random, 0), load: 'writers', faults: [], tokens: null, timing }
}

export function withFalseVotes(plan: Plan, random: RandomState): Plan {
  const network = { ...plan.network, bufferBytes: 256 * 1024, splitRate: 0 }
  const snapshotEntries = Math.min(plan.snapshotEntries / 2, 128)
  return { ...withArchive(plan, random, null), load: 'votes', network, snapshotEntries }
}

/** The adversary needs a running cluster, so the members start together. */
export function withAdversary(plan: Plan, random: RandomState): Plan {
  const snapshotEntries = pick(random, [8, 32, 10_000])
  return { ...withArchive(plan, random, null), load: 'adversary', lateMsMax: 0, snapshotEntries }
}

/** Nothing but the load may explain a timeout, so there are no faults and the timing is the default. */
export function withOverload(plan: Plan, random: RandomState): Plan {
  const latencyMs = pick(random, [1, 10, 40])
  const bufferBytes = 1024 * pick(random, [512, 4_096])
  return {
    ...plan,
    load: 'overload',
    members: Math.max(3, plan.members),
    faults: [],
    timing: { electionTimeoutMs: 1_000, heartbeatMs: 100, tickMs: 20 },
    network: {
      latencyMs,
      jitterMs: latencyMs / 20,
      bytesPerMs: 100_000,
      bufferBytes,
      splitRate: 0,
    },
    snapshotEntries: 10_000,
    tokens: null,
    changesMembers: false,
    hasPriorities: false,
    nameLength: 0,
  }
}

/** `nodes`: as requested. Seven replicas cost three times as much as four, so they are rarer. */
export function withStarvation(plan: Plan, random: RandomState, nodes: number | null): Plan {
  const members = nodes ?? pick(random, [4, 4, 4, 4, 4, 4, 4, 7])
  return { ...withOverload(plan, random), load: 'starvation', members }
}

export function withCpuOverload(plan: Plan, random: RandomState): Plan {
  return { ...withOverload(plan, random), load: 'cpu-overload' }
}
