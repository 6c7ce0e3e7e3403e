/** Followers whose replies wait for their disks (PROTOCOL 18). */
import { expect, it } from 'vitest'
import type { LogEntry } from '../../../src/consensus/raft/messages.js'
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

it.each([true, false])(
  'a slow follower replies in a new term only if that is on disk: %s',
  (isDurable) => {
    const c = new RaftCluster(IDS)
    c.elect('n1')
    const { core } = c.node('n2')
    const { lastIndex: index } = core.status()
    const prev = { index, term: core.state.term }
    const term = prev.term + 1
    const append = (entries: LogEntry[]) => {
      const fields = { term, prev, entries, leaderCommit: index, round: 1, agreedTime: 0 }
      return core.step({
        type: 'Receive',
        from: 'n3',
        message: { type: 'AppendEntries', ...fields },
      })
    }
    append([])
    if (isDurable) core.step({ type: 'Persisted', batch: core.state.batch })
    append([
      {
        index: index + 1,
        term,
        time: core.state.now,
        requests: [],
        configuration: null,
        sizeBytes: 64,
      },
    ])
    for (let i = 0; i < core.state.options.electionTicks - 1; i++)
      core.step({ type: 'Tick', now: core.state.now, nextDeadline: null })
    expect(append([]).some((one) => one.type === 'Send' && one.gate === 'none')).toBe(isDurable)
  },
)
