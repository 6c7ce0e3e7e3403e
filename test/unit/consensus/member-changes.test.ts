/** Members are added, promoted, replaced and removed, with real cores and a network that the test controls. */
import { describe, expect, it } from 'vitest'
import { Reader, Writer } from '../../../src/base/varint.js'
import { readConfiguration, writeConfiguration } from '../../../src/consensus/encoding.js'
import { addedAt, type NodeId } from '../../../src/consensus/ids.js'
import {
  type AnyChange,
  type ChangeOutcome,
  hasRemoved,
  type MemberChange,
} from '../../../src/consensus/member-change.js'
import { CONFIGURATION_BYTES_MAX } from '../../../src/consensus/raft/shape.js'
import { RaftCluster, type RaftNode, TEST_OPTIONS } from '../../support/raft-cluster.js'

/** The longest names that DNS allows. */
const LONG = Array.from('abcdefg', (char) => `${char.repeat(63)}.`.repeat(4).slice(0, 253))
const URLS = new Map(['n1', 'n2', 'n3', 'n4', ...LONG].map((id) => [id, [`http://${id}:2380`]]))

/** A cluster of `ids` with membership changes enabled, led by the first node. */
function clusterOf(ids: readonly NodeId[], options = {}): RaftCluster {
  const c = new RaftCluster(ids, options)
  c.elect(ids[0] ?? '')
  pass(c, 3)
  return c
}

/** Advances all clocks and delivers every message. */
function pass(c: RaftCluster, ticks: number): void {
  for (let i = 0; i < ticks; i++) {
    c.tickAll()
    c.settle()
  }
}

function ask(node: RaftNode, change: AnyChange): void {
  const number = node.changes.length
  node.step({ type: 'ChangeMembers', number, change, initialUrls: URLS })
}

/** Sends the change to the leader and returns its outcome. */
function change(c: RaftCluster, one: AnyChange): ChangeOutcome {
  const leader = c.leader()
  if (leader === null) throw new Error('nobody leads')
  leader.changes.length = 0
  ask(leader, one)
  for (let i = 0; i < 10 && leader.changes.length === 0; i++) pass(c, 1)
  const [outcome] = leader.changes
  if (outcome === undefined) throw new Error('no answer')
  return outcome
}

function adding(part: Partial<Extract<MemberChange, { type: 'Add' }>> = {}): MemberChange {
  const peerUrls = ['http://new:2380']
  return { type: 'Add', name: 'new', peerUrls, promotes: false, replaces: null, ...part }
}

/** Adds a member, starts it, and lets it catch up. */
function join(c: RaftCluster, part: Parameters<typeof adding>[0] = {}): NodeId {
  const outcome = change(c, adding(part))
  if (outcome.type !== 'Changed') throw new Error(JSON.stringify(outcome))
  const { id } = outcome
  c.join(id)
  expect(change(c, { type: 'Join', id, uid: `uid-${id}`, name: 'new' }).type).toBe('Changed')
  pass(c, 3)
  return id
}

function voters(node: RaftNode): string {
  const { voters, votersOutgoing, learners } = node.core.status().configuration
  return [voters, votersOutgoing, learners].map((ids) => ids.join()).join('/')
}

function isRemoved(node: RaftNode): boolean {
  return hasRemoved(node.core.status(), node.id)
}

function refused(refusal: string) {
  return { type: 'Refused', refusal }
}

describe('a new member', () => {
  it('receives the log as a learner, and votes once it is promoted', () => {
    const c = clusterOf(['n1', 'n2', 'n3'])
    c.propose('n1', 3)
    const id = join(c)
    expect(voters(c.node('n2'))).toBe(`n1,n2,n3//${id}`)
    expect(c.node(id).core.status()).toMatchObject({ role: 'learner' })
    expect(isRemoved(c.node(id))).toBe(false)
    expect(c.node(id).applied.length).toBe(c.node('n1').core.state.lastApplied)
    expect(change(c, { type: 'Promote', id }).type).toBe('Changed')
    expect(voters(c.node(id))).toBe(`${id},n1,n2,n3//`)
  })

  it('votes although its log is empty: the others may have made it a voter before it lost power', () => {
    const c = clusterOf(['n1', 'n2', 'n3'])
    const outcome = change(c, adding())
    if (outcome.type !== 'Changed') throw new Error(JSON.stringify(outcome))
    const lastLog = { index: 9, term: 1 }
    const message = { type: 'PreVote', term: 5, lastLog } as const
    const effects = c.join(outcome.id).step({ type: 'Receive', from: 'n1', message })
    expect(effects).toContainEqual(
      expect.objectContaining({ message: { type: 'PreVoteReply', term: 5, voteGranted: true } }),
    )
  })

  it('has the id of the entry that adds it, whatever was truncated before', () => {
    const c = clusterOf(['n1', 'n2', 'n3'])
    c.partition(['n1'], ['n2', 'n3'])
    c.propose('n1')
    ask(c.node('n1'), adding())
    const truncated = c.node('n1').core.status().configuration.learners[0] ?? ''
    expect(addedAt(truncated)).toBe(c.node('n1').core.status().lastIndex)
    c.elect('n2')
    c.heal()
    pass(c, 5)
    expect(c.node('n1').changes).toEqual([{ type: 'Indeterminate' }])
    expect(voters(c.node('n1'))).toBe('n1,n2,n3//')
    const id = join(c)
    expect(addedAt(id)).toBe(addedAt(truncated))
    expect(id).not.toBe(truncated)
  })

  it('is in the snapshots of the entries after its addition', () => {
    const c = clusterOf(['n1', 'n2', 'n3'], { snapshotEntries: 12 })
    const id = join(c)
    expect(c.node('n1').taking).toBeNull()
    for (let i = 0; i < 12; i++) c.propose('n1')
    c.settle()
    expect(c.node('n1').taking?.configuration.learners).toEqual([id])
  })

  it('receives a snapshot from before it was added', () => {
    const c = clusterOf(['n1', 'n2', 'n3'], { snapshotEntries: 3, keepEntries: 0 })
    for (let i = 0; i < 3; i++) c.propose('n1')
    c.settle()
    c.node('n1').finishSnapshot()
    const id = join(c)
    pass(c, 5)
    expect(c.node(id).core.state.log.snapshot?.configuration.learners).toEqual([])
    expect(c.node(id).core.status().commitIndex).toBe(c.node('n1').core.status().commitIndex)
  })

  it('becomes a voter by itself if that was asked for', () => {
    const c = clusterOf(['n1'])
    const id = join(c, { promotes: true })
    pass(c, 5)
    expect(voters(c.node('n1'))).toBe(`${id},n1//`)
  })

  it('takes the place of another one, at the same address, while that one is down', () => {
    const c = clusterOf(['n1', 'n2', 'n3'])
    c.node('n2').crash()
    const id = join(c, { promotes: true, replaces: 'n2', peerUrls: URLS.get('n2') ?? [] })
    pass(c, 5)
    expect(voters(c.node('n3'))).toBe(`${id},n1,n3//`)
    expect(
      c
        .node('n3')
        .core.status()
        .configuration.members.map((one) => one.id),
    ).toEqual([id, 'n1', 'n3'])
  })
})

describe('a removed member', () => {
  it('is notified of its removal', () => {
    const c = clusterOf(['n1', 'n2', 'n3'])
    expect(change(c, { type: 'Remove', id: 'n3' }).type).toBe('Changed')
    expect(isRemoved(c.node('n3'))).toBe(true)
    expect(isRemoved(c.node('n2'))).toBe(false)
    expect([...c.node('n1').core.status().matchIndex.keys()]).toEqual(['n2'])
  })

  it('hands over if it leads', () => {
    const c = clusterOf(['n1', 'n2', 'n3'])
    expect(change(c, { type: 'Remove', id: 'n1' }).type).toBe('Changed')
    expect(c.node('n1').core.status()).toMatchObject({ role: 'learner' })
    expect(isRemoved(c.node('n1'))).toBe(true)
    expect(c.leader()?.id).toMatch(/^n[23]$/)
    expect(voters(c.node('n2'))).toBe('n2,n3//')
  })

  it('leads again if only it has the entry of its removal', () => {
    const c = clusterOf(['n1'])
    const id = join(c, { replaces: 'n1' })
    ask(c.node('n1'), { type: 'Promote', id })
    c.settle()
    expect(voters(c.node(id))).toBe(`${id}/n1/`)
    c.tick('n1')
    expect(voters(c.node('n1'))).toBe(`${id}//`)
    c.drop()
    c.node('n1').crash()
    c.node('n1').start()
    pass(c, 60)
    expect(voters(c.node(id))).toBe(`${id}//`)
    expect(c.leader()?.id).toBe(id)
  })

  it('never campaigns', () => {
    const c = clusterOf(['n1', 'n2', 'n3'])
    change(c, { type: 'Remove', id: 'n3' })
    const { term } = c.node('n3').core.state
    c.node('n1').crash()
    c.node('n2').crash()
    c.tick('n3', 60)
    expect(c.node('n3').core.state).toMatchObject({ term, role: { type: 'follower' } })
  })

  it('does not disturb the others if it heard nothing', () => {
    const c = clusterOf(['n1', 'n2', 'n3'])
    c.partition(['n1', 'n2'], ['n3'])
    change(c, { type: 'Remove', id: 'n3' })
    const { term } = c.node('n1').core.state
    c.heal()
    pass(c, 60)
    expect(isRemoved(c.node('n3'))).toBe(false)
    expect(c.node('n1').core.status()).toMatchObject({ role: 'leader', term })
  })

  it('may leave a single member, which cannot be removed', () => {
    const c = clusterOf(['n1', 'n2'])
    expect(change(c, { type: 'Remove', id: 'n2' }).type).toBe('Changed')
    expect(change(c, { type: 'Remove', id: 'n1' })).toEqual(refused('no-quorum'))
    c.propose('n1')
    expect(c.node('n1').core.state.commitIndex).toBe(c.node('n1').core.status().lastIndex)
  })
})

describe('a change', () => {
  it('needs the old majority', () => {
    const c = clusterOf(['n1', 'n2', 'n3', 'n4'])
    c.partition(['n1', 'n2'], ['n3', 'n4'])
    ask(c.node('n1'), { type: 'Remove', id: 'n4' })
    pass(c, 3)
    expect(voters(c.node('n1'))).toBe('n1,n2,n3/n1,n2,n3,n4/')
    c.heal()
    c.partition(['n1', 'n2'], ['n3'])
    pass(c, 5)
    expect(voters(c.node('n1'))).toBe('n1,n2,n3//')
  })

  it('needs the new majority', () => {
    const c = clusterOf(['n1'])
    const id = join(c)
    c.partition(['n1'], [id])
    ask(c.node('n1'), { type: 'Promote', id })
    pass(c, 3)
    expect(voters(c.node('n1'))).toBe(`${id},n1/n1/`)
    c.heal()
    pass(c, 5)
    expect(voters(c.node('n1'))).toBe(`${id},n1//`)
  })

  it('is completed by the next leader', () => {
    const c = clusterOf(['n1', 'n2', 'n3', 'n4'])
    ask(c.node('n1'), { type: 'Remove', id: 'n4' })
    c.deliver({ to: 'n2' })
    c.node('n1').crash()
    c.drop()
    expect(voters(c.node('n2'))).toBe('n1,n2,n3/n1,n2,n3,n4/')
    c.elect('n2')
    c.node('n1').start()
    pass(c, 10)
    expect(voters(c.node('n1'))).toBe('n1,n2,n3//')
  })

  it('begins only when the one before is committed', () => {
    const c = clusterOf(['n1', 'n2', 'n3'])
    ask(c.node('n1'), { type: 'Remove', id: 'n3' })
    ask(c.node('n1'), adding())
    expect(c.node('n1').changes).toEqual([refused('busy')])
    c.tick('n1', 3)
    expect(voters(c.node('n1'))).toBe('n1,n2/n1,n2,n3/')
  })

  it('is rejected if it would lose the quorum', () => {
    const c = clusterOf(['n1', 'n2', 'n3'])
    c.node('n3').crash()
    pass(c, 25)
    expect(change(c, { type: 'Remove', id: 'n2' })).toEqual(refused('no-quorum'))
    expect(change(c, { type: 'Remove', id: 'n3' }).type).toBe('Changed')
  })

  it('is rejected for a learner that is behind', () => {
    const c = clusterOf(['n1', 'n2', 'n3'])
    const outcome = change(c, adding())
    const id = outcome.type === 'Changed' ? outcome.id : ''
    expect(change(c, { type: 'Promote', id })).toEqual(refused('behind'))
  })

  it('promotes a learner that lacks only what was committed within an election timeout', () => {
    const c = clusterOf(['n1', 'n2', 'n3'])
    const id = join(c)
    const { electionTicks, inflightMessagesMax } = TEST_OPTIONS
    const fillWindow = () => {
      for (let i = 0; i <= inflightMessagesMax; i++) c.propose('n1')
    }
    c.partition(['n1'], [id])
    fillWindow()
    pass(c, electionTicks)
    ask(c.node('n1'), { type: 'Promote', id })
    expect(c.node('n1').changes.at(-1)).toEqual(refused('behind'))
    c.heal()
    pass(c, electionTicks)
    fillWindow()
    c.tick('n1', electionTicks)
    ask(c.node('n1'), { type: 'Promote', id })
    expect(voters(c.node('n1'))).toBe(`${id},n1,n2,n3/n1,n2,n3/`)
  })

  it('is rejected by a follower', () => {
    const c = clusterOf(['n1', 'n2', 'n3'])
    ask(c.node('n2'), adding())
    expect(c.node('n2').changes).toEqual([{ type: 'NotLeader', leader: 'n1' }])
  })
})

describe('names and hosts of 253 characters', () => {
  const [first = '', ...others] = LONG

  it('allow a cluster of seven to replace and to remove a member', () => {
    const c = clusterOf(LONG)
    const old = others[5] ?? ''
    const id = join(c, { promotes: true, replaces: old, peerUrls: URLS.get(old) ?? [] })
    pass(c, 5)
    expect(voters(c.node(first))).toBe(`${[id, first, ...others.slice(0, 5)].join()}//`)
    expect(change(c, { type: 'Remove', id }).type).toBe('Changed')
  })

  it('are limited when a member is added, never when one is removed', () => {
    const c = clusterOf(LONG)
    const peerUrls = ['u'.repeat(CONFIGURATION_BYTES_MAX / 2)]
    expect(change(c, adding({ peerUrls })).type).toBe('Changed')
    const more = adding({ peerUrls: [`${peerUrls}2`], promotes: true })
    expect(change(c, more)).toEqual(refused('too-long'))
    expect(change(c, { type: 'Remove', id: others[0] ?? '' }).type).toBe('Changed')
  })
})

describe('a node that joins by itself', () => {
  const admit = (name: string, uid = 'new'): AnyChange => ({
    type: 'Admit',
    name,
    uid,
    peerUrls: [`http://${name}:2380`],
  })
  const idOf = (outcome: ChangeOutcome) => (outcome.type === 'Changed' ? outcome.id : 'none')
  const withLostN3 = () => {
    const c = clusterOf(['n1', 'n2', 'n3'])
    c.partition(['n1', 'n2'], ['n3'])
    pass(c, 40)
    return c
  }

  it('is refused while the member of its name answers', () => {
    const c = clusterOf(['n1', 'n2', 'n3'])
    for (const name of ['n1', 'n3'])
      expect(change(c, admit(name))).toEqual(refused('joined-before'))
  })

  it('is dropped if the lost member comes back first', () => {
    const c = withLostN3()
    const id = idOf(change(c, admit('n3')))
    expect(voters(c.node('n1'))).toBe(`n1,n2,n3//${id}`)
    c.heal()
    pass(c, 10)
    expect(voters(c.node('n1'))).toBe('n1,n2,n3//')
  })

  it('takes over from a learner that was lost in turn', () => {
    const c = withLostN3()
    change(c, admit('n3', 'first'))
    const id = idOf(change(c, admit('n3', 'second')))
    expect(voters(c.node('n1'))).toBe(`n1,n2,n3//${id}`)
    c.join(id)
    pass(c, 40)
    expect(voters(c.node('n1'))).toBe(`${id},n1,n2//`)
  })

  it('stays out after its dismissal, until it is wanted again', () => {
    const c = withLostN3()
    change(c, { type: 'Dismiss', id: 'n3' })
    expect(change(c, admit('n3'))).toEqual(refused('not-found'))
    change(c, { type: 'Scale', wanted: ['n1', 'n2', 'n3'] })
    expect(change(c, admit('n3')).type).toBe('Changed')
    const { configuration } = c.node('n1').core.status()
    const w = new Writer(64)
    writeConfiguration(w, configuration)
    expect(readConfiguration(new Reader(w.finish()))).toEqual(configuration)
  })

  it('is scaled away wholly or not at all', () => {
    const c = withLostN3()
    expect(change(c, { type: 'Scale', wanted: ['n1', 'n3'] })).toEqual(refused('no-quorum'))
    expect(c.node('n1').core.status().configuration.wanted).toBeUndefined()
    expect(change(c, { type: 'Scale', wanted: ['n2'] }).type).toBe('Changed')
    expect(voters(c.node('n2'))).toBe('n2//')
  })
})

it('a change that is committed is answered although another one arrives before the next tick', () => {
  const c = clusterOf(['n1', 'n2', 'n3'])
  const leader = c.leader()!
  const readdress = (id: NodeId) =>
    ({ type: 'Readdress', id, peerUrls: [`http://${id}:1`] }) as const
  leader.step({ type: 'ChangeMembers', number: 1, change: readdress('n2'), initialUrls: URLS })
  c.settle()
  leader.step({ type: 'ChangeMembers', number: 2, change: readdress('n3'), initialUrls: URLS })
  pass(c, 3)
  expect(leader.changes).toMatchObject([{ refusal: 'busy' }, { type: 'Changed', id: 'n2' }])
})
