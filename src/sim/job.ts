/**
 * Describes a simulator run as plain data: a seed, and overrides of the options that it draws. A
 * job can be sent to another process or encoded in a URL.
 */

import type { BehaviourName } from '../consensus/fault-injection/byzantine/index.js'
import type { NodeId } from '../consensus/ids.js'
import type { Application } from './application.js'
import { etcdApplication } from './etcd/load.js'
import { behaviourOf, FAULT_KINDS } from './faults.js'
import { withSmallLimits } from './limits.js'
import type { SimProtocolName } from './protocols.js'
import type { RunOptions } from './run/options.js'
import { type SwarmOptions, withMemberChanges } from './swarm.js'

/** The replicated state machine: the simulator's own registers and lists, or etcd's store. */
export type SimMachineName = 'ledger' | 'etcd'

export interface Job {
  readonly seed: number
  readonly protocol: SimProtocolName
  readonly machine: SimMachineName
  /** Number of nodes, or null to let the seed choose. */
  readonly nodes: number | null
  /** The only fault kinds to inject (none if empty), or null to let the seed choose. */
  readonly faults: readonly string[] | null
  readonly forMs: number
  /** The Byzantine replicas and their behaviours, or null to let the seed choose. */
  readonly liars: readonly (readonly [NodeId, BehaviourName])[] | null
  /** Shrink queue, batch and session limits, so that the run reaches them. */
  readonly smallLimits?: boolean
  /** Members change during the run, whatever the seed draws. */
  readonly memberChanges?: boolean
  /** Run whole nodes and their clients (`src/self-test/nodes`). This is not possible in a browser. */
  readonly wholeNodes?: boolean
  /** With `wholeNodes`: the clients use `quorate/tables`. */
  readonly tables?: boolean
  /** With `tables`: calls arrive open-loop, and the work must meet deadlines. */
  readonly progress?: boolean
  /** With `tables` and Raft: each member reads its own store, while the members change. */
  readonly reads?: boolean
}

/** Returns options for one run only, because the state machine's checks keep per-run data. */
export function runOptionsOf(job: Job): RunOptions {
  const adjust = (drawn: SwarmOptions): SwarmOptions =>
    job.memberChanges === true ? withMemberChanges(adjusted(drawn, job)) : adjusted(drawn, job)
  const { seed, forMs, machine, protocol } = job
  const application = machine === 'etcd' ? { application: etcdApplicationOf(protocol) } : {}
  return { seed, forMs, adjust, ...application }
}

/** Returns an application for one run only, because it tracks the store's expected contents. */
function etcdApplicationOf(protocol: SimProtocolName): Application {
  return etcdApplication({ wallClock: protocol === 'pbft' })
}

/** Overrides the options that the seed drew with those that the job sets. */
function adjusted(whole: SwarmOptions, job: Job): SwarmOptions {
  const swarm = job.smallLimits === true ? withSmallLimits(whole, job) : whole
  // The cluster must contain all Byzantine replicas.
  const nodes = job.nodes ?? Math.max(swarm.nodes, ...(job.liars ?? []).map(([id]) => numberOf(id)))
  const liars = job.liars === null ? swarm.liars : new Map(job.liars)
  // Runs that may lose everything, and Byzantine replicas, are only tested with the simulator's own
  // state machine.
  const machine =
    job.machine === 'etcd' ? { liars: new Map(job.liars ?? []), hopeless: false } : { liars }
  const drawn = { ...swarm, ...machine }
  if (job.faults === null) return { ...drawn, nodes }
  const wanted = new Set<string>(job.faults)
  const kinds = new Set(FAULT_KINDS.filter((kind) => wanted.has(kind)))
  const rotsAtEnd = kinds.has('snapshot-rot')
  // If wrong times are the only Byzantine fault, let odd seeds draw Byzantine replicas, even with
  // etcd's store: they still execute correctly. Even seeds keep their f faults for wrong clocks.
  const lies = [...kinds].filter((kind) => behaviourOf(kind) !== null)
  if (job.liars === null && lies.join() === 'byzantine-wrong-time' && job.seed % 2 === 1)
    drawn.liars = null
  return { ...drawn, nodes, kinds, faultFree: kinds.size === 0, memberChanges: false, rotsAtEnd }
}

function numberOf(id: NodeId): number {
  return Number(id.slice(1))
}
