/**
 * The core's part of state transfer: which state is fetched, from which replica, and what a faulty one can
 * achieve.
 */
import { describe, expect, it } from 'vitest'
import type { Effect, SnapshotMeta } from '../../../../src/consensus/contract.js'
import type { Message, WalRecord } from '../../../../src/consensus/pbft/index.js'
import type { SnapshotVote } from '../../../../src/consensus/pbft/messages.js'
import { FetchPlan } from '../../../../src/replica/state-transfer/plan.js'
import { PbftCluster, signed, type TestReplica } from '../../../support/pbft-cluster.js'
import { status } from '../../../support/pbft-statements.js'
import { HASHING, partOf, randomBytes, treeOf } from '../../state-transfer/support.js'

const D1 = '11'.repeat(32)
const D2 = '22'.repeat(32)

const vote = (sender: string, index: number, of: Partial<SnapshotVote> = {}) =>
  signed<SnapshotVote>({
    type: 'SnapshotVote',
    ...{ index, digest: D1, bytes: 9, time: 1, history: D2 },
    ...of,
    sender,
  })

function hears(replica: TestReplica, ...votes: readonly SnapshotVote[]): void {
  for (const message of votes) replica.step({ type: 'Receive', from: message.sender, message })
}

type Fetch = Extract<Effect<Message, WalRecord>, { type: 'FetchSnapshot' }>

/** Advances the core alone, with the test as its host. Returns the requested fetches. */
function ticked(replica: TestReplica, ticks: number): Fetch[] {
  const fetches: Fetch[] = []
  for (let i = 0; i < ticks; i++) {
    const now = replica.core.state.now + 20
    for (const effect of replica.core.step({ type: 'Tick', now, nextDeadline: null }))
      if (effect.type === 'FetchSnapshot') fetches.push(effect)
  }
  return fetches
}

function failed(replica: TestReplica, { target, from }: Fetch): void {
  replica.core.step({ type: 'SnapshotFailed', snapshot: target, peer: from })
}

const newReplica = (id = 'n1') => new PbftCluster(4).replica(id)

describe('a state is fetched', () => {
  it('if W replicas certify it, after a time in which it may become unnecessary', () => {
    const n1 = newReplica()
    hears(n1, vote('n2', 12), vote('n3', 12))
    expect(ticked(n1, 20)).toEqual([])
    const [fetch] = ticked(n1, 20)
    expect(fetch?.target).toMatchObject({ index: 12, digest: D1, bytes: 9, time: 1 })
  })

  it.each([
    { why: 'one replica alone', votes: [vote('n2', 40)] },
    { why: 'one replica twice', votes: [vote('n2', 40), vote('n2', 40)] },
    {
      why: 'two that differ in the digest',
      votes: [vote('n2', 40), vote('n3', 40, { digest: D2 })],
    },
    { why: 'two that differ in the length', votes: [vote('n2', 40), vote('n3', 40, { bytes: 8 })] },
    { why: 'two that differ in the time', votes: [vote('n2', 40), vote('n3', 40, { time: 2 })] },
    {
      why: 'two that differ in the history',
      votes: [vote('n2', 40), vote('n3', 40, { history: D1 })],
    },
    { why: 'a stranger', votes: [vote('n2', 40), vote('n9', 40)] },
    { why: 'another epoch', votes: [vote('n2', 40), { ...vote('n3', 40), epoch: 1 }] },
  ])('23: not on the statement of $why', ({ votes }) => {
    const n1 = newReplica()
    hears(n1, ...votes)
    expect(ticked(n1, 100)).toEqual([])
  })

  it('23: although a faulty replica names states far ahead', () => {
    const n1 = newReplica()
    for (let i = 0; i < 50; i++) hears(n1, vote('n4', 1_000_000 + i))
    hears(n1, vote('n2', 40), vote('n3', 40))
    const [fetch] = ticked(n1, 40)
    expect(fetch?.target.index).toBe(40)
    let kept = 0
    for (const of of n1.core.state.snapshotVotes.values()) kept += of.has('n4') ? 1 : 0
    expect(kept).toBeLessThanOrEqual(3)
  })

  it('23: although a signer reported another state to this replica before', () => {
    const n1 = newReplica()
    hears(n1, vote('n4', 40, { digest: D2 }))
    // n3 has no such file, as its disk was full.
    const votes = [vote('n2', 40), vote('n4', 40)]
    n1.step({ type: 'Receive', from: 'n2', message: { type: 'SnapshotProof', votes } })
    const [fetch] = ticked(n1, 40)
    expect(fetch?.target).toMatchObject({ index: 40, digest: D1 })
  })

  it('23: never if it is older than this replica or its own file', () => {
    const cluster = new PbftCluster(4)
    for (let i = 0; i < 20; i++) {
      cluster.ask(['n1'])
      cluster.settle()
    }
    const n1 = cluster.replica('n1')
    expect(n1.core.state.lastExecuted).toBe(20)
    for (const index of [4, 16, 20]) hears(n1, vote('n2', index), vote('n3', index))
    expect(ticked(n1, 100)).toEqual([])
    const target = { ...(n1.core.state.snapshot as SnapshotMeta), index: 12, digest: D1 }
    const effects = n1.core.step({ type: 'SnapshotReceived', from: 'n2', snapshot: target })
    expect(effects.filter(({ type }) => type === 'Restore')).toEqual([])
    expect(n1.core.state.lastExecuted).toBe(20)
  })

  it("23: not because of a peer's status", () => {
    const n1 = newReplica()
    const far = status({ stable: 900, executed: 1_000_000_000 })
    n1.step({ type: 'Receive', from: 'n4', message: far })
    expect(ticked(n1, 100)).toEqual([])
    expect(n1.core.state).toMatchObject({ lastExecuted: 0, stable: { index: 0 } })
    // An earlier report of more progress no longer counts either.
    n1.step({ type: 'Receive', from: 'n4', message: status() })
    hears(n1, vote('n2', 40), vote('n3', 40))
    expect(ticked(n1, 40)).toHaveLength(1)
  })
})

it.each([
  ['stays in its view while it fetches the state', [vote('n3', 4_000), vote('n4', 4_000)], 0],
  ['leaves its view if it fetches nothing', [vote('n4', 4_000)], 1],
])('a replica whose request waits %s', (_, votes, view) => {
  const cluster = new PbftCluster(4)
  const n2 = cluster.replica('n2')
  cluster.ask(['n2'])
  hears(n2, ...votes)
  for (let tick = 0; tick < 200; tick++) {
    for (const from of ['n1', 'n3', 'n4'])
      n2.core.step({ type: 'Receive', from, message: status() })
    ticked(n2, 1)
  }
  expect(n2.core.state.view).toBe(view)
})

describe('the sources of a state', () => {
  function fetching(): { n1: TestReplica; first: Fetch } {
    const n1 = newReplica()
    hears(n1, vote('n2', 40), vote('n3', 40))
    const [first] = ticked(n1, 40)
    if (first === undefined) throw new Error('nothing is fetched')
    return { n1, first }
  }

  it('are asked one after the other, signers first, the next one at once after a failure', () => {
    const { n1, first } = fetching()
    const asked = [first.from]
    let fetch: Fetch | undefined = first
    while (fetch !== undefined && asked.length < 3) {
      failed(n1, fetch)
      fetch = ticked(n1, 1)[0]
      if (fetch !== undefined) asked.push(fetch.from)
    }
    expect(asked).toEqual(['n2', 'n3', 'n4'])
    // All sources have failed: the first is tried again after a while, not at once.
    failed(n1, fetch as Fetch)
    expect(ticked(n1, 20)).toEqual([])
    expect(ticked(n1, 10)).toHaveLength(1)
  })

  it('are asked one at a time', () => {
    const { n1 } = fetching()
    expect(ticked(n1, 200)).toEqual([])
  })

  it('that failed are asked last, for a newer state as well', () => {
    const { n1, first } = fetching()
    failed(n1, first)
    const [second] = ticked(n1, 1)
    expect(second?.from).toBe('n3')
    // A newer state is certified meanwhile; the fetch in progress continues.
    hears(n1, vote('n2', 80), vote('n3', 80))
    failed(n1, second as Fetch)
    const [third] = ticked(n1, 1)
    expect(third).toMatchObject({ from: 'n4', target: { index: 40 } })
    n1.core.step({ type: 'SnapshotReceived', from: 'n4', snapshot: (third as Fetch).target })
    expect(n1.core.state.lastExecuted).toBe(40)
    const [next] = ticked(n1, 40)
    // n2 and n3 have failed once each. n4, which signed nothing, never has.
    expect(next).toMatchObject({ from: 'n4', target: { index: 80 } })
  })

  it('are not affected by failures with another state or peer', () => {
    const { n1, first } = fetching()
    n1.core.step({ type: 'SnapshotFailed', snapshot: first.target, peer: 'n3' })
    n1.core.step({ type: 'SnapshotFailed', snapshot: { ...first.target, index: 36 }, peer: 'n2' })
    expect(ticked(n1, 100)).toEqual([])
  })

  it('may deliver a wrong file, which is not restored', () => {
    const { n1, first } = fetching()
    const effects = n1.core.step({
      type: 'SnapshotReceived',
      from: first.from,
      snapshot: { ...first.target, digest: D2 },
    })
    expect(effects.filter(({ type }) => type === 'Restore' || type === 'Persist')).toEqual([])
    expect(n1.core.state.lastExecuted).toBe(0)
    expect(ticked(n1, 40)).toHaveLength(1)
  })
})

describe('votes for a snapshot', () => {
  it('are repeated until the file is certified, as they may be lost', () => {
    const cluster = new PbftCluster(4)
    cluster.isolate('n4')
    cluster.tamper = (flight) => (flight.message.type === 'SnapshotVote' ? [] : [flight])
    for (let i = 0; i < 30; i++) {
      cluster.ask(['n1'])
      cluster.settle()
    }
    for (const id of ['n1', 'n2', 'n3'])
      expect(cluster.replica(id).core.state.snapshotProof).toBeNull()
    cluster.tamper = (flight) => [flight]
    cluster.heal()
    cluster.pass(80)
    expect(cluster.replica('n4').notes).toContain('state-fetched')
    expect(cluster.replica('n4').core.state.lastExecuted).toBe(30)
  })

  it('are repeated after a restart, which forgot all votes', () => {
    const cluster = new PbftCluster(4)
    cluster.isolate('n4')
    for (let i = 0; i < 30; i++) {
      cluster.ask(['n1'])
      cluster.settle()
    }
    for (const id of ['n1', 'n2', 'n3']) cluster.replica(id).crash()
    cluster.flights = []
    for (const id of ['n1', 'n2', 'n3']) cluster.replica(id).start()
    cluster.heal()
    cluster.pass(80)
    expect(cluster.replica('n4').notes).toContain('state-fetched')
    expect(cluster.replica('n4').core.state.lastExecuted).toBeGreaterThanOrEqual(30)
  })

  it('come from a replica with a fetched state too, once it has executed the batches after it', () => {
    const cluster = new PbftCluster(4)
    cluster.isolate('n4')
    for (let i = 0; i < 34; i++) {
      cluster.ask(['n1'])
      cluster.settle()
    }
    cluster.heal()
    cluster.pass(80)
    const n4 = cluster.replica('n4')
    expect(n4.core.state.snapshot?.index).toBeLessThan(34)
    expect(n4.core.state.lastExecuted).toBe(34)
    // Without n3, n4 is needed for Q.
    cluster.replica('n3').crash()
    const [request] = cluster.ask(['n1'])
    cluster.pass(5)
    expect(cluster.timesExecuted(request!)).toBe(1)
  })
})

describe('a restored state', () => {
  const behind = (): PbftCluster => {
    const cluster = new PbftCluster(4)
    cluster.isolate('n4')
    for (let i = 0; i < 8; i++) {
      cluster.ask(['n1'])
      cluster.pass(1)
    }
    for (const id of ['n1', 'n2', 'n3'])
      expect(cluster.replica(id).core.state).toMatchObject({
        ...{ stable: { index: 8 }, snapshot: { index: 8 } },
      })
    cluster.heal()
    return cluster
  }

  it("has the digest of the checkpoint's certificate", () => {
    const cluster = behind()
    const n4 = cluster.replica('n4')
    cluster.pass(40)
    expect(n4.notes).toContain('state-fetched')
    expect(n4.notes).not.toContain('state-diverged')
    expect(n4.core.state).toMatchObject({ lastExecuted: 8, stable: { index: 8 } })
  })

  it('with another digest is discarded', () => {
    const cluster = behind()
    const n4 = cluster.replica('n4')
    const restore = cluster.restore.bind(cluster)
    cluster.restore = (replica, index) => {
      restore(replica, index)
      if (replica === n4 && index === 8) n4.executed.set(5, 'a flipped bit')
    }
    cluster.pass(40)
    expect(n4.notes).toContain('state-fetched')
    expect(n4.core.state).toMatchObject({ diverged: true, lastExecuted: 8 })
    // Its state is restored with the next snapshot.
    for (let i = 0; i < 8; i++) {
      cluster.ask(['n1'])
      cluster.pass(1)
    }
    cluster.pass(40)
    expect(n4.core.state).toMatchObject({ diverged: false, lastExecuted: 16 })
    expect(n4.stateAt(16)).toBe(cluster.replica('n1').stateAt(16))
  })
})

describe('parts of a snapshot', () => {
  it('22: with a wrong position or content are rejected, although the tree has both', () => {
    const content = randomBytes(6, 4_000)
    const tree = treeOf(content)
    const plan = new FetchPlan({ digest: tree.digest, bytes: content.length }, HASHING, 64)
    for (let names = plan.missing(); ; names = plan.missing()) {
      const nodes = names.filter((name) => tree.node(name) !== null)
      if (nodes.length === 0) break
      for (const name of nodes) expect(plan.take(name, partOf(content, tree, name)!)).toBe(true)
    }
    const names = plan.missing()
    expect(names.length).toBeGreaterThan(20)
    for (const [i, name] of names.entries()) {
      const other = names[(i + 1) % names.length]!
      expect(plan.take(name, partOf(content, tree, other)!)).toBe(false)
      const bent = partOf(content, tree, name)!.slice()
      bent[bent.length - 1]! ^= 1
      expect(plan.take(name, bent)).toBe(false)
    }
    expect(plan.missing()).toEqual(names)
    expect(plan.next()).toBeNull()
  })
})
