/**
 * A node without a leader polls its configured peers to learn whether it was removed. Its own peer
 * connections may never reveal that:
 * 1. E is down when the cluster shrinks to A, B and C. Later each of these loses its disk in turn.
 * 2. E starts. It dials three member ids that no longer exist, and no member dials E.
 */

import type { NodeId } from '../../consensus/ids.js'
import type { Finding } from '../../diagnostics/problems.js'
import type { InquireResponse } from '../../gen/quorate/peer/v1/peer.js'
import type { RaftNode } from '../protocols/raft-membership.js'
import { InquiryClient } from './inquiry.js'

const POLL_INTERVAL_MS = 3_000

export function watchForRemoval(node: RaftNode): void {
  const { config, dataDir, members, replica, status, life } = node
  const name = members.nameOf(node.name)
  const peers = new InquiryClient(config, name, members.toPeers)
  const judge = (answers: readonly InquireResponse[]): void => {
    const isOwn = ({ clusterId }: InquireResponse) => clusterId === members.clusterId
    const led = answers.filter(({ leaderEndpoint }) => leaderEndpoint !== '')
    const isForming = !dataDir.identity.formed && config.remembered === undefined
    const isOut = isForming
      ? led.some(({ isInitialDirectory }) => !isInitialDirectory)
      : answers.some((one) => isOwn(one) && one.wasRemoved)
    if (isOut) return members.heardRemoved()
    const other = led.find((one) => !isOwn(one))
    const found = other && ofAnotherCluster(members.nameOf(node.name), other.name, dataDir.path)
    status.problems.note('other-cluster', found ?? null)
  }
  const look = async (): Promise<void> => {
    if (life.hasEnded) return
    const question = { nodeId: node.name, uid: dataDir.identity.uid }
    const survey =
      responsiveLeader(replica) === null ? await peers.survey(question, members.list) : null
    if (life.hasEnded) return
    judge(survey?.answers ?? [])
    lookLater()
  }
  const lookLater = (): void =>
    life.clock.after(POLL_INTERVAL_MS, () => void look().catch(life.fail))
  lookLater()
}

/**
 * Returns the leader, or null if it is silent. A learner never campaigns, so its core keeps naming
 * a silent leader.
 */
export function responsiveLeader({ core, leader }: RaftNode['replica']): NodeId | null {
  return core?.isLeaderSilent === true ? null : leader
}

function ofAnotherCluster(member: string, peer: string, dataDir: string): Finding {
  return {
    member,
    what: `${member} is left behind by its peers`,
    cause: `${peer} belongs to another cluster, as after a restore`,
    next: `${dataDir} may have writes that the other cluster lacks. To join that, stop ${member} and move the directory away`,
  }
}
