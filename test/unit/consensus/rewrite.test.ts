/** A Raft node replaces a damaged log by a snapshot and the entries after it. */
import { expect, it } from 'vitest'
import { REWRITTEN_BYTES_MAX } from '../../../src/consensus/out.js'
import { raft, type WalRecord } from '../../../src/consensus/raft/index.js'
import { RaftCluster, type RaftNode, request, TEST_OPTIONS } from '../../support/raft-cluster.js'

/** Returns the new log, or null if the node writes none yet. */
function rewritten(node: RaftNode): WalRecord[] | null {
  const effect = node.step({ type: 'LogDamaged' }).find(({ type }) => type === 'Persist')
  if (effect?.type !== 'Persist') return null
  expect(effect.replacesLog).toBe(true)
  return [node.core.stateRecord(), ...effect.records]
}

function leader() {
  const cluster = new RaftCluster(['n1', 'n2', 'n3'])
  cluster.elect('n1')
  cluster.propose('n1', 2)
  cluster.settle()
  return { cluster, node: cluster.leader()! }
}

const stateOf = (records: readonly WalRecord[]) =>
  raft.recover(records, { id: 'n1', seed: 1, incarnation: 1 }, TEST_OPTIONS).core.state

it('the new log has a snapshot, the vote and the uncommitted entries, whatever is left of the old one', () => {
  const { cluster, node } = leader()
  expect(rewritten(node)).toBeNull()
  node.finishSnapshot()
  const { snapshot } = node.core.state.log
  for (let i = 0; i < 3; i++) cluster.propose('n1')
  const entries = node.core.state.log.entries.filter(({ index }) => index > snapshot!.index)
  expect(entries.length).toBeGreaterThan(1)
  const records = rewritten(node)!
  const lastSegment: WalRecord[] = [records[0]!, { type: 'Append', entries: entries.slice(-1) }]
  for (const left of [[], lastSegment])
    expect(stateOf([...left, ...records])).toMatchObject({
      votedFor: 'n1',
      log: { snapshot, entries },
    })
})

it('a log that is too long for one batch is replaced after another snapshot', () => {
  const { cluster, node } = leader()
  rewritten(node)
  node.finishSnapshot()
  const command = new Uint8Array(1024 * 1024)
  for (let i = 0; i * command.length <= REWRITTEN_BYTES_MAX; i++) {
    node.step({ type: 'Propose', requests: [{ ...request(100 + i), command }] })
    cluster.settle()
  }
  expect(rewritten(node)).toBeNull()
  node.finishSnapshot()
  expect(stateOf(rewritten(node)!).lastApplied).toBe(node.core.state.lastApplied)
})
