/** Slow snapshots, while the cluster continues. */
import { expect, it } from 'vitest'
import { RaftCluster } from '../../support/raft-cluster.js'

const IDS = ['n1', 'n2', 'n3']

/** Commits `count` entries. The snapshots of the `quick` nodes are written at once, and none is delivered. */
function write(c: RaftCluster, leader: string, count: number, quick: readonly string[]): void {
  for (let i = 0; i < count; i++) {
    c.propose(leader)
    while (c.deliver({ type: 'AppendEntries' }) + c.deliver({ type: 'AppendEntriesReply' }) > 0);
    for (const id of quick) if (c.node(id).taking !== null) c.node(id).finishSnapshot()
  }
}

it('a follower catches up although its leader takes snapshots while one is being sent', {
  tags: 'slow',
}, () => {
  const c = new RaftCluster(IDS, { snapshotEntries: 10, keepEntries: 5 })
  c.elect('n1')
  c.partition(['n3'], ['n1', 'n2'])
  // So long that the leader holds no entries for n3.
  for (let i = 0; i < 30; i++) {
    c.tickAll(1)
    write(c, 'n1', 1, IDS)
  }
  c.heal()
  let transfers = 0
  for (let i = 0; i < 10; i++) {
    // While one snapshot is sent, enough is written for two more.
    c.tickAll(2)
    write(c, 'n1', 20, IDS)
    transfers += c.deliver({ type: 'Snapshot' })
  }
  expect(transfers).toBe(1)
})

it('a snapshot completed after a newer one does not prevent the next', () => {
  const c = new RaftCluster(IDS, { snapshotEntries: 4, keepEntries: 0 })
  c.elect('n1')
  // n3 begins to write a snapshot, is cut off, and receives the leader's.
  write(c, 'n1', 4, ['n1', 'n2'])
  expect(c.node('n3').taking).not.toBe(null)
  c.partition(['n3'], ['n1', 'n2'])
  write(c, 'n1', 8, ['n1', 'n2'])
  c.heal()
  for (let i = 0; i < 10; i++) {
    c.tickAll()
    c.settle()
  }
  // Its own snapshot is still being written when it is elected, and many entries follow the leader's.
  write(c, 'n1', 12, ['n1', 'n2'])
  c.tickAll(2)
  c.settle()
  c.node('n1').step({ type: 'TransferLeadership', to: 'n3' })
  c.settle()
  expect(c.leader()?.id).toBe('n3')
  c.node('n3').finishSnapshot()
  for (let i = 0; i < 100; i++) {
    c.tickAll()
    c.settle()
    for (const node of c.nodes.values()) if (node.taking !== null) node.finishSnapshot()
  }
  c.propose('n3')
  expect(c.node('n3').answers).toEqual([])
})
