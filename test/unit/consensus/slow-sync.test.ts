/** Followers whose replies wait for their disks (PROTOCOL 18). */
import { expect, it } from 'vitest'
import { RaftCluster } from '../../support/raft-cluster.js'

const IDS = ['n1', 'n2', 'n3']

/** Both followers begin a sync, so many ticks after the election. */
function syncing(afterTicks = 0) {
  const c = new RaftCluster(IDS)
  const run = (ticks: number) => {
    for (let i = 0; i < ticks; i++) {
      for (const id of IDS) c.tick(id)
      c.deliver()
    }
  }
  c.elect('n1')
  run(afterTicks)
  for (const id of ['n2', 'n3']) c.node(id).autoSync = false
  c.propose('n1')
  c.deliver()
  const leader = c.node('n1').core.state
  return { run, leader, electionTicks: leader.options.electionTicks }
}

it.each([0, 4, 9])('slow followers keep their leader, and commit nothing (tick %i)', (tick) => {
  const { run, leader, electionTicks } = syncing(tick)
  const { commitIndex } = leader
  run(2 * electionTicks)
  expect(leader.role.type).toBe('leader')
  expect(leader.commitIndex).toBe(commitIndex)
})

it('a leader steps down if the disks of its followers hang', () => {
  const { run, leader, electionTicks } = syncing()
  run(4 * electionTicks)
  expect(leader.role.type).not.toBe('leader')
})
