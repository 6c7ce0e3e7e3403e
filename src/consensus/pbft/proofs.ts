/**
 * Checks certificates (TOCS 2002 §4). The signatures are already verified, so these checks only
 * count the signers and compare what they signed. An invalid certificate comes from another
 * replica, so it yields a reason instead of an assertion.
 */
import type { Index, NodeId } from '../ids.js'
import type { Checkpoint, Commit, PreparedCertificate, SlotId, ViewChange } from './messages.js'
import { areDistinctReplicas, firstView, primaryOf, quorum } from './quorum.js'

/** What a certificate is checked against. */
export interface CertificateRules {
  readonly replicas: readonly NodeId[]
  readonly epoch: number
  readonly windowIndices: number
  /** The last index of the epoch before. Absent in the first epoch. */
  readonly began?: Index | undefined
  /** Returns the replicas of the previous epoch. If absent, they equal `replicas`. */
  readonly formerReplicas?: () => readonly NodeId[]
}

interface FromReplica {
  readonly sender: NodeId
  readonly epoch: number
}

/** Checks that Q distinct replicas have the same digest for one index. */
export function checkpointsProblem(
  checkpoints: readonly Checkpoint[],
  of: CertificateRules,
): string | null {
  const [first] = checkpoints
  if (first === undefined) return 'no checkpoints'
  // The checkpoint that begins an epoch was signed by the previous epoch's replicas.
  const rules = first.index === of.began ? rulesBefore(of) : of
  const problem = signersProblem(checkpoints, quorum(rules.replicas.length), rules)
  if (problem !== null) return problem
  return checkpoints.every((c) => c.index === first.index && c.digest === first.digest)
    ? null
    : 'checkpoints that differ'
}

function rulesBefore(of: CertificateRules): CertificateRules {
  return { ...of, epoch: of.epoch - 1, replicas: of.formerReplicas?.() ?? of.replicas }
}

/** Checks that Q distinct replicas commit one batch in one view. */
export function commitsProblem(commits: readonly Commit[], rules: CertificateRules): string | null {
  const [first] = commits
  if (first === undefined) return 'no commits'
  const problem = signersProblem(commits, quorum(rules.replicas.length), rules)
  if (problem !== null) return problem
  return commits.every((c) => isSameSlot(c, first)) ? null : 'commits that differ'
}

/** Checks that the primary of its view proposed the batch and Q-1 distinct backups prepared it. */
export function preparedProblem(
  certificate: PreparedCertificate,
  rules: CertificateRules,
): string | null {
  const { proposed, prepares } = certificate
  const primary = primaryOf(rules.replicas, proposed.view)
  if (proposed.epoch !== rules.epoch) return 'a proposal of another epoch'
  if (proposed.sender !== primary) return 'a proposal that is not from the primary'
  if (prepares.some((prepare) => prepare.sender === primary)) return 'a prepare of the primary'
  const problem = signersProblem(prepares, quorum(rules.replicas.length) - 1, rules)
  if (problem !== null) return problem
  return prepares.every((prepare) => isSameSlot(prepare, proposed))
    ? null
    : 'prepares of something else'
}

/**
 * Checks that a VIEW-CHANGE proves its stable checkpoint, and has at most one prepared certificate,
 * of an earlier view, for each later index.
 */
export function viewChangeProblem(m: ViewChange, rules: CertificateRules): string | null {
  if (m.epoch !== rules.epoch) return 'of another epoch'
  if (!rules.replicas.includes(m.sender)) return 'of no replica'
  if (m.view <= firstView(rules.epoch)) return 'nobody changes to the first view'
  if (m.stable === 0) {
    if (m.checkpoints.length > 0) return 'checkpoints of nothing'
  } else {
    const problem = checkpointsProblem(m.checkpoints, rules)
    if (problem !== null) return `its stable checkpoint: ${problem}`
    if (m.checkpoints[0]?.index !== m.stable) return 'checkpoints of another index than its h'
  }
  let before: Index = m.stable
  for (const certificate of m.prepared) {
    const { view, index } = certificate.proposed
    if (index <= before) return 'its certificates do not ascend from its h'
    if (index > m.stable + rules.windowIndices) return 'a certificate beyond its window'
    if (view >= m.view) return 'a certificate of a view that is not over'
    const problem = preparedProblem(certificate, rules)
    if (problem !== null) return `index ${index}: ${problem}`
    before = index
  }
  return null
}

export function isSameSlot(a: SlotId, b: SlotId): boolean {
  return a.view === b.view && a.index === b.index && a.digest === b.digest
}

/**
 * Counts distinct senders. More signatures than necessary are rejected, as a faulty replica could
 * make a VIEW-CHANGE arbitrarily large.
 */
function signersProblem(
  statements: readonly FromReplica[],
  needed: number,
  rules: CertificateRules,
): string | null {
  if (statements.some(({ epoch }) => epoch !== rules.epoch)) return 'of another epoch'
  if (!areDistinctReplicas(statements, rules.replicas))
    return 'signers that are not distinct replicas'
  return statements.length === needed ? null : `${statements.length} signers of ${needed}`
}
