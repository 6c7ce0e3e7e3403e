/** Checks that a restarted member is not ready until it has applied all earlier commits. */
import { quorum } from '../../consensus/pbft/quorum.js'
import { check } from '../../sim/checkers/violation.js'
import type { Cluster } from './cluster.js'
import type { Member } from './member.js'

const POLL_INTERVAL_MS = 10

export async function checkReadiness(cluster: Cluster, member: Member): Promise<void> {
  const { process, label } = member
  // A copy of a member may form a separate cluster, so it is not checked.
  if (!cluster.members.includes(member)) return
  const least = committedWithout(cluster, member)
  for (; least > 0 && member.process === process; await cluster.sleep(POLL_INTERVAL_MS)) {
    const { node } = member
    if (node === null || node.status.notReady() !== null) continue
    const applied = node.replica.appliedIndex()
    check(applied >= least, 'ready', () => `${label} is ready with ${applied} of ${least} entries`)
    return cluster.mark('ready-compared')
  }
}

/**
 * Returns the commit index that the member must learn from its peers before it is ready. With PBFT,
 * any Q-1 peers include one that has this index, even if a Byzantine peer reports 0.
 */
function committedWithout({ members, plan }: Cluster, member: Member): number {
  const indices = members
    .filter((one) => one !== member)
    .map(({ node, isByzantine }) => (isByzantine ? null : node))
    .map((node) => node?.replica.running?.driver.coreStatus.settled?.index ?? 0)
    .sort((a, b) => a - b)
  return indices.at(plan.protocol === 'raft' ? -1 : quorum(plan.members) - 2) ?? 0
}
