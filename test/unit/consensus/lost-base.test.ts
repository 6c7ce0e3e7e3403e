/**
 * A lost snapshot, when no node has applied entries up to its index since all restarted, although a peer has every
 * entry.
 */
import { expect, it } from 'vitest'
import { RaftCluster } from '../../support/raft-cluster.js'

/**
 * All nodes have the same log. Only those in `snapshots` have a snapshot of it, which they cannot read after the
 * next start.
 */
function clusterThatLoses(snapshots: readonly string[], ids: readonly string[]): RaftCluster {
  const c = new RaftCluster(ids, { snapshotEntries: 4, keepEntries: 0 })
  c.elect('n1')
  for (let i = 0; i < 4; i++) {
    c.propose('n1')
    c.settle()
    c.tickAll(2)
    c.settle()
  }
  for (const id of snapshots) {
    const node = c.node(id)
    node.finishSnapshot()
    node.lostFiles.add(node.core.status().snapshotIndex)
  }
  return c
}

/** Restarts these nodes after a power loss. Returns their notes of 500 ticks. */
function restart(c: RaftCluster, up: readonly string[]): string[] {
  const events: string[] = []
  c.onEffect = (_, effect) => {
    if (effect.type === 'Note') events.push(effect.note.event)
  }
  for (const node of c.nodes.values()) node.crash()
  for (const id of up) c.node(id).start()
  for (let i = 0; i < 500; i++) {
    c.tickAll()
    c.settle()
    for (const node of c.nodes.values())
      if (node.isUp && node.taking !== null) node.finishSnapshot()
  }
  return events
}

it('is requested from no further peer while a snapshot arrives', () => {
  const n2 = clusterThatLoses(['n2'], ['n1', 'n2', 'n3']).node('n2')
  n2.crash()
  n2.start()
  const asks = (isReceivingSnapshot: boolean) =>
    Array.from({ length: 100 })
      .flatMap(() => n2.step({ type: 'Tick', now: 0, nextDeadline: null, isReceivingSnapshot }))
      .some((effect) => effect.type === 'Send' && effect.message.type === 'FetchEntries')
  expect([asks(true), asks(false)]).toEqual([false, true])
})

it('is repaired while one of three nodes is down', () => {
  const c = clusterThatLoses(['n2'], ['n1', 'n2', 'n3'])
  restart(c, ['n1', 'n2'])
  expect(c.node('n2').core.status().missing).toBe(0)
})

it('is repaired if two of three lost theirs and the third is elected', () => {
  const c = clusterThatLoses(['n2', 'n3'], ['n1', 'n2', 'n3'])
  restart(c, ['n1', 'n2', 'n3'])
  expect(c.node('n2').core.status().missing).toBe(0)
  expect(c.node('n3').core.status().missing).toBe(0)
})

it('is not reported as lost if only its node has the newest entry', () => {
  const c = clusterThatLoses(['n1'], ['n1', 'n2'])
  c.block('n1', 'n2')
  c.propose('n1')
  c.heal()
  expect(restart(c, ['n1', 'n2'])).not.toContain('repair-hopeless')
  expect(c.node('n1').core.status().missing).toBe(0)
})
