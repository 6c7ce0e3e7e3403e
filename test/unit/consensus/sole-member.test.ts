import { expect, it } from 'vitest'
import { soleMemberRecords } from '../../../src/consensus/raft/index.js'
import { checkState } from '../../../src/consensus/raft/invariants.js'
import { raiseRequest } from '../../../src/consensus/raise-command.js'
import { append, BOOTSTRAP, hard, INITIAL, recovered } from '../../support/raft-life.js'

it('a node that becomes the only member commits all of its log alone', () => {
  const joint = { ...INITIAL, voters: ['n2', 'n3', 'n4'], votersOutgoing: INITIAL.voters }
  const change = { index: 6, term: 3, time: 900, requests: [], configuration: joint, sizeBytes: 9 }
  const records = [
    BOOTSTRAP,
    hard(3, 'n2'),
    append(2, 5, 3),
    { type: 'Append', entries: [change] } as const,
  ]
  const self = { id: 'n1', uid: 'u-n1' }
  const requests = [raiseRequest({ type: 'RequireRaise' }, 1)]
  const added = soleMemberRecords(recovered(records).state, self, requests)
  expect(added.at(-1)).toMatchObject({
    entries: [
      { index: 7, requests, configuration: null },
      { index: 8, requests: [], configuration: { voters: ['n1'] } },
    ],
  })
  const core = recovered([...records, ...added])
  expect(core.status()).toMatchObject({ term: 4, lastIndex: 8, commitIndex: 1 })
  expect(core.state.agreedTime).toBe(900)

  let batch = 0
  for (let now = 0; now < 10; now++)
    for (const effect of core.step({ type: 'Tick', now, nextDeadline: null }))
      if (effect.type === 'Persist') batch = effect.batch
      else expect(effect.type).not.toBe('Send')
  core.step({ type: 'Persisted', batch })
  core.step({ type: 'Persisted', batch: core.state.batch })
  expect(core.status()).toMatchObject({ role: 'leader', lastIndex: 9, commitIndex: 9 })
  expect(core.status().configuration).toMatchObject({ members: [self], voters: ['n1'] })
  checkState(core.state)
})
