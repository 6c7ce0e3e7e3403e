/** Checks that a new process is ready only with what its cluster had committed before it started. */
import { quorum } from '../consensus/pbft/quorum.js'
import { check } from '../sim/checkers/violation.js'
import type { Cluster } from './cluster.js'
import type { Member } from './member.js'

const LOOK_MS = 10

export async function checkReadiness(cluster: Cluster, member: Member): Promise<void> {
  const { process, label } = member
  // A copy may become a cluster of its own.
  if (!cluster.members.includes(member)) return
  const least = committedWithout(cluster, member)
  for (; least > 0 && member.process === process; await cluster.sleep(LOOK_MS)) {
    const { node } = member
    if (node === null || node.status.notReady() !== null) continue
    const applied = node.replica.appliedIndex()
    check(applied >= least, 'ready', () => `${label} is ready with ${applied} of ${least} entries`)
    return cluster.mark('ready-compared')
  }
}

/** Over PBFT: the index that one of any Q-1 others has on disk. A Byzantine one may report 0. */
function committedWithout({ members, plan }: Cluster, member: Member): number {
  const indices = members
    .filter((one) => one !== member)
    .map(({ node, isByzantine }) => (isByzantine ? null : node))
    .map((node) => node?.replica.running?.driver.coreStatus.settled?.index ?? 0)
    .sort((a, b) => a - b)
  return indices.at(plan.protocol === 'raft' ? -1 : quorum(plan.members) - 2) ?? 0
}
