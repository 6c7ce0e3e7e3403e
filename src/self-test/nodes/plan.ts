/** The plan that a seed draws for a run: the cluster, its settings, the workload and the faults. */
import { chance, nextInt, pick, type RandomState } from '../../base/random.js'
import type { ProtocolName } from '../../consensus/protocols.js'
import type { Timing } from '../../node/config.js'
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

/** Each of these names selects a workload when it is given as a fault. No seed draws them. */
export const FIRST_START = 'first-start'
export const DEPLOY = 'deploy'
export const AUTO_JOIN = 'auto-join'
export const MOVES = 'moves'
export const ARCHIVE = 'archive'
export const SECOND_WRITER = 'second-writer'
export const RESTORES = 'restores'
export const FALSE_VOTES = 'false-votes'
/** The fault name that selects the workload of shared-watches.ts. */
export const SHARED_WATCHES = 'shared-watches'
export const ADVERSARY = 'adversary'
export const OVERLOAD = 'overload'
export const CPU_OVERLOAD = 'cpu-overload'
export const STARVATION = 'starvation'
export const COSTLY_READS = 'costly-reads'
/** The largest size to which an auto-join cluster is scaled. */
export const AUTO_JOIN_MACHINES = 5

export interface Plan {
  readonly protocol: ProtocolName
  readonly members: number
  /**
   * The workload. `quota`: a client fills the store. `emptied`: it also reclaims the space. `bulk`:
   * large writes during slow snapshots, without faults. `journal`: a custom state machine. `light`:
   * one client of an auto-join cluster. `sparse`: one slow client while members move. `progress`:
   * liveness of tables. `reads`: tables read local stores while the members change. `archive`: few
   * keys, leases and users. `writers`: single nodes share an archive. `votes`: false maintenance
   * votes. `adversary`: mutated messages. `starvation`: faulty replicas delay and flood. `overload`
   * and `cpu-overload`: saturated links, disks or CPUs. `costly-reads`: callers abandon long reads.
   * `restores`: an operator restores and forces the cluster.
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
    | 'restores'
    | 'votes'
    | 'shared-watches'
    | 'adversary'
    | 'overload'
    | 'cpu-overload'
    | 'starvation'
    | 'costly-reads'
  /** The kind of token, or null if authentication is disabled. */
  readonly tokens: 'simple' | 'jwt' | null
  readonly hasSecret: boolean
  /** The length to which host names are padded. */
  readonly nameLength: number
  readonly changesMembers: boolean
  /** The longest delay between the start of the clients and that of an initial member. */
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

export interface PlanOverrides {
  readonly protocol: ProtocolName
  /** The number of members, or null to let the seed choose. */
  readonly nodes: number | null
  /** The kinds of faults, or null to let the seed choose. */
  readonly faults: readonly string[] | null
  /** Selects the tables workload, which no seed draws. */
  readonly tables?: boolean
}

export function drawPlan(random: RandomState, wishes: PlanOverrides): Plan {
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

/**
 * Plans the `reads` workload, without the short ticks, small buffers and long names that would only
 * slow it down.
 */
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
  // Halve the fault rate: the cluster needs periods without faults to admit a node.
  const faultMs = 2 * plan.faultMs
  // Short ticks and small buffers would only slow these runs down.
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

/** Plans `moves`, mostly with three members: one could not lose its disk, and five are slow. */
export function withMoves(plan: Plan, wished: readonly string[], nodes: number | null): Plan {
  const usual = withAutoJoin(plan, wished)
  const members = Math.max(3, nodes ?? (plan.nameLength === 0 ? plan.members : 3))
  const timing = { electionTimeoutMs: 1_000, heartbeatMs: 200, tickMs: 100 }
  const network = { ...usual.network, bytesPerMs: 100_000 }
  return { ...usual, load: 'sparse', members, timing, network, tokens: null, nameLength: 0 }
}

/** Plans the `archive` workload, with a random subset of the requested faults. */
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

export function withRestores(plan: Plan, random: RandomState, nodes: number | null): Plan {
  const usual = withArchive(plan, random, nodes ?? pick(random, [1, 3, 3]))
  return { ...usual, load: 'restores', tokens: null, lateMsMax: 0 }
}

/** Plans `second-writer`, which creates its own nodes and faults. Long ticks make waiting cheap. */
export function withWriters(plan: Plan, random: RandomState): Plan {
  const timing = { electionTimeoutMs: 5_000, heartbeatMs: 500, tickMs: 500 }
  return { ...withArchive(plan, random, 0), load: 'writers', faults: [], tokens: null, timing }
}

/** Plans `shared-watches`. It tests a client, so it mostly has one member and few snapshots. */
export function withSharedWatches(plan: Plan, random: RandomState, nodes: number | null): Plan {
  const usual = withArchive(plan, random, nodes ?? pick(random, [1, 1, 3]))
  return { ...usual, load: 'shared-watches', tokens: plan.tokens, snapshotEntries: 10_000 }
}

export function withFalseVotes(plan: Plan, random: RandomState): Plan {
  const network = { ...plan.network, bufferBytes: 256 * 1024, splitRate: 0 }
  const snapshotEntries = Math.min(plan.snapshotEntries / 2, 128)
  return { ...withArchive(plan, random, null), load: 'votes', network, snapshotEntries }
}

/** Plans the `adversary` workload. It needs a running cluster, so the members start together. */
export function withAdversary(plan: Plan, random: RandomState): Plan {
  const snapshotEntries = pick(random, [8, 32, 10_000])
  return { ...withArchive(plan, random, null), load: 'adversary', lateMsMax: 0, snapshotEntries }
}

/** Plans `overload` with no faults and the default timing, so that only load explains a timeout. */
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

/** Plans `starvation`. Seven replicas cost three times as much as four, so few seeds draw them. */
export function withStarvation(plan: Plan, random: RandomState, nodes: number | null): Plan {
  const members = nodes ?? pick(random, [4, 4, 4, 4, 4, 4, 4, 7])
  return { ...withOverload(plan, random), load: 'starvation', members }
}

export function withCostlyReads(plan: Plan, random: RandomState, nodes: number | null): Plan {
  return { ...withArchive(plan, random, nodes ?? 3), load: 'costly-reads', lateMsMax: 0 }
}

export function withCpuOverload(plan: Plan, random: RandomState): Plan {
  return { ...withOverload(plan, random), load: 'cpu-overload' }
}
