/** A log that has lost its snapshot, and is damaged again. */
import { expect, it } from 'vitest'
import { DEFAULT_OPTIONS, raft, type WalRecord } from '../../../src/consensus/raft/index.js'
import { RaftCluster } from '../../support/raft-cluster.js'
import {
  append,
  BOOTSTRAP,
  entry,
  hard,
  INITIAL,
  meta,
  recovered,
} from '../../support/raft-life.js'

/** What is left if everything before the last batch of a node with these records is damaged. */
function damaged(records: readonly WalRecord[], options = DEFAULT_OPTIONS): WalRecord {
  const shape = raft.lost(recovered(records, options).shape())
  if (shape === null) throw new Error('the shape of a core does not decode')
  return shape
}

/** The members as they are stored after a change. */
const CHANGED = {
  ...INITIAL,
  members: INITIAL.members.map((member) => {
    const details = { name: member.id, peerUrls: [], promotes: false, replaces: null }
    return { ...member, details }
  }),
}

function before(configuration: typeof INITIAL): WalRecord[] {
  const snapshot = meta(5, 2, configuration)
  const taken: WalRecord = { type: 'SnapshotTaken', snapshot }
  return [BOOTSTRAP, hard(2), append(2, 5, 2), taken, append(6, 6, 2)]
}

const CHANGE: WalRecord = { type: 'Append', entries: [{ ...entry(7, 2), configuration: CHANGED }] }

it.each([
  { when: 'after', records: [...before(CHANGED), append(7, 8, 2)] },
  { when: 'before', records: [...before(INITIAL), CHANGE] },
])('a base from $when the last change of members stays committed', ({ records }) => {
  const once = damaged([...records, raft.snapshotLost()])
  const { log, commitIndex } = recovered([once]).state
  // The members at the end of the snapshot need not be known, so its file is not used.
  expect(log).toMatchObject({
    snapshot: null,
    offset: { index: 5, term: 2 },
    lostCommitted: true,
  })
  expect(commitIndex).toBe(0)
  expect(damaged([once])).toEqual(once)
})

it('a shape names a lost snapshot also if the members have never changed', () => {
  const shape = damaged([...before(INITIAL), raft.snapshotLost()])
  expect(shape).toMatchObject({ shape: { base: { index: 5, term: 2 }, snapshot: null } })
  expect(shape).toHaveProperty('shape.snapshotLost', true)
})

it('a base that was no snapshot never counts as committed', () => {
  // The shape lists only the newest term, so entries 6 and 7 are unknown.
  const options = { ...DEFAULT_OPTIONS, shapeRunsMax: 1 }
  const records = [...before(CHANGED), append(7, 7, 2), hard(3), append(8, 9, 3)]
  const once = damaged(records, options)
  for (const shape of [once, damaged([once]), damaged([damaged([once])])]) {
    const { log } = recovered([shape]).state
    expect(log).toMatchObject({ snapshot: null, offset: { index: 8, term: 3 } })
    expect(log.lostBase).not.toBe(null)
    expect(log.lostCommitted).toBe(false)
  }
})

it('the end of a lost snapshot is still known to be committed, so a single peer can help', () => {
  const c = new RaftCluster(['n1', 'n2'], { snapshotEntries: 4, keepEntries: 0 })
  const [n1, n2] = [c.node('n1'), c.node('n2')]
  c.elect('n1')
  const change = { type: 'Readdress', id: 'n2', peerUrls: ['http://n2:1'] } as const
  n1.step({ type: 'ChangeMembers', number: 1, change, initialUrls: new Map() })
  for (let i = 0; i < 4; i++) {
    c.propose('n1')
    c.settle()
  }
  n1.finishSnapshot()
  n1.lostFiles.add(n1.core.status().snapshotIndex)
  for (const node of [n1, n2]) node.crash()
  // n1 votes after the loss. Then everything before that vote is damaged as well.
  n1.start()
  const lastLog = { index: 100, term: 8 }
  const message = { type: 'RequestVote', term: 9, lastLog, transfer: false } as const
  n1.step({ type: 'Receive', from: 'n2', message })
  expect(n1.disk.at(-1)?.records).toContainEqual(hard(9, 'n2'))
  for (const batch of n1.disk.slice(0, -1)) batch.damaged = true
  n1.crash()

  for (const node of [n1, n2]) node.start()
  expect(n1.core.status().missing).toBeGreaterThan(0)
  for (let i = 0; i < 500; i++) {
    c.tickAll()
    c.settle()
    for (const node of [n1, n2]) if (node.taking !== null) node.finishSnapshot()
  }
  const { missing, commitIndex, lastIndex } = n1.core.status()
  expect({ missing, commitIndex }).toEqual({ missing: 0, commitIndex: lastIndex })
})
