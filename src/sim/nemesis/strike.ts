/**
 * An injected fault ("strike") as data: what happens, when, to which node and for how long. All of
 * it is drawn independently of the cluster's state. The target is a rule that selects a node when
 * the fault is injected.
 */
import { chance, nextInt, type RandomState } from '../../base/random.js'
import type { NodeId } from '../../consensus/ids.js'
import type { FaultKind } from '../faults.js'
import type { SwarmOptions } from '../swarm.js'
import type { FaultContext } from './stage.js'

/**
 * Selects the node that a fault hits: the leader if the rule says so and there is one, otherwise
 * the `nth` running node, counted cyclically.
 */
export interface Target {
  readonly rule: 'leader' | 'nth'
  readonly nth: number
}

export type Parameter = number | string | boolean | readonly number[]

export interface Strike {
  /** The fault's number in its run, starting at 0. */
  readonly ordinal: number
  readonly atMs: number
  readonly kind: FaultKind
  readonly target: Target
  /** How long the fault lasts, or 0 if it is instantaneous. */
  readonly durationMs: number
  readonly parameters: { readonly [name: string]: Parameter }
}

export interface ExecutedStrike extends Strike {
  /** The nodes that the fault affected. */
  readonly met: readonly NodeId[]
}

/** The nodes that a fault affected, or null if it could not be injected. */
export type AffectedNodes = readonly NodeId[] | null

/** The drawn parameters of one fault, and the function that injects it. */
export interface FaultPlan {
  readonly parameters: { readonly [name: string]: Parameter }
  /** The fault's duration. Default: drawn up to the run's `outageMsMax`. */
  readonly durationMs?: number
  readonly carryOut: (stage: FaultContext, strike: Strike) => AffectedNodes
}

export interface FaultGenerator {
  readonly kind: FaultKind
  /** True if the fault is counted when it takes effect, not when it is scheduled. */
  readonly countsItself?: boolean
  /** Draws all parameters of one fault. Injecting it must not draw from `r`. */
  readonly draw: (r: RandomState, swarm: SwarmOptions) => FaultPlan
}

/** Draws a fault's target, which is the leader in half of the cases. */
export function drawTarget(r: RandomState): Target {
  return { rule: chance(r, 0.5) ? 'leader' : 'nth', nth: nextInt(r, 0, 0xffff) }
}

export function describeStrike(strike: ExecutedStrike): string {
  const { ordinal, kind, met, durationMs, parameters } = strike
  const told = Object.entries(parameters).map(([name, value]) => ` ${name}=${String(value)}`)
  const lasting = durationMs > 0 ? ` for ${durationMs} ms` : ''
  return `nemesis: ${kind} #${ordinal} ${met.join(',')}${lasting}${told.join('')}`
}
