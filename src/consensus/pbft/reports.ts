/**
 * Estimates the cluster's progress from the peers' Status messages. Safety does not depend on it.
 *
 * Faulty replicas cannot raise the index that f+1 peers have reached. But they could lower it while
 * few have reported:
 * 1. An empty replica hears 143 from n1, and 0 from the faulty n2.
 * 2. f+1 report 0 or more, so it would consider itself caught up.
 *
 * So the estimate is also at least the (Q-1)th lowest index reported.
 */
import type { PeerStatusSummary } from '../contract.js'
import type { Index, NodeId } from '../ids.js'
import type { Status } from './messages.js'
import { quorum, weakQuorum } from './quorum.js'
import { isPrimary, others, type State } from './state.js'
import { isUnfit } from './tenure.js'

export interface Reports {
  /** Each replica's last reported index, and the report's serial number (0 if it cannot vote). */
  readonly of: Map<NodeId, { readonly executed: Index; readonly number: number }>
  count: number
  summary: PeerStatusSummary | null
}

export function recordReport(s: State, from: NodeId, m: Status): void {
  s.reports ??= { of: new Map(), count: 0, summary: null }
  const { reports } = s
  const last = ++reports.count
  reports.of.set(from, { executed: m.executed, number: m.isUnfit ? 0 : last })
  const all = others(s).flatMap((id) => reports.of.get(id) ?? [])
  const n = s.replicas.length
  const needed = quorum(n) - 1
  const indices = all.map((one) => one.executed).sort((a, b) => a - b)
  const executed = indices[Math.max(needed - 1, all.length - weakQuorum(n))]
  const numbers = all.map((one) => one.number).sort((a, b) => b - a)
  const quorumSince = numbers[isUnfit(s) ? needed : needed - 1] ?? 0
  reports.summary = executed === undefined ? null : { executed, last, quorumSince }
}

/**
 * True if this backup is making progress, but far behind Q others, as after a restart. This never
 * holds for the f+1 correct replicas that are furthest ahead.
 */
export function isTrailing(s: State): boolean {
  if (isPrimary(s) || s.movedElapsed >= s.requestTicks) return false
  const near = s.lastExecuted + s.options.pipelineIndices
  const ahead = others(s).filter((id) => (s.reports?.of.get(id)?.executed ?? 0) > near)
  return ahead.length >= quorum(s.replicas.length)
}
