/**
 * A machine whose state differs from that of Q replicas, as after a flipped bit: the replica fetches theirs and
 * continues correctly.
 */
import { beforeEach, describe, expect, it } from 'vitest'
import type { Input } from '../../../../src/consensus/contract.js'
import type { Message, Options } from '../../../../src/consensus/pbft/index.js'
import { PbftCluster, type TestReplica } from '../../../support/pbft-cluster.js'

type Kind = Input<Message>['type']

/** Delays these completions of the replica's host until the returned function is called. */
function holdBack(replica: TestReplica, ...kinds: readonly Kind[]): (kind: Kind) => void {
  const step = replica.step.bind(replica)
  const held: Input<Message>[] = []
  const holding = new Set(kinds)
  replica.step = (input) => {
    if (!holding.has(input.type)) return step(input)
    held.push(input)
    return []
  }
  return (kind) => {
    holding.delete(kind)
    for (const input of held.filter(({ type }) => type === kind)) step(input)
  }
}

describe('a replica whose state differs from that of Q', () => {
  let cluster: PbftCluster
  let n4: TestReplica

  const go = (count: number): void => {
    for (let i = 0; i < count; i++) {
      cluster.ask(['n1'])
      cluster.pass(1)
    }
  }

  const isAsTheOthers = (): void => {
    const { lastExecuted, diverged } = n4.core.state
    expect(diverged).toBe(false)
    expect(lastExecuted).toBe(cluster.replica('n1').core.state.lastExecuted)
    expect(n4.stateAt(lastExecuted)).toBe(cluster.replica('n1').stateAt(lastExecuted))
  }

  const begin = (options: Partial<Options> = {}): void => {
    cluster = new PbftCluster(4, options)
    n4 = cluster.replica('n4')
    go(5)
    n4.executed.set(5, 'a flipped bit')
  }

  beforeEach(() => begin())

  it('executes everything after the fetched state again, with the same times as the others', () => {
    const release = holdBack(n4, 'CheckpointTaken', 'SnapshotTaken')
    go(5)
    release('CheckpointTaken')
    expect(n4.core.state).toMatchObject({ diverged: true, lastExecuted: 10 })
    cluster.pass(2)
    expect(n4.core.state.snapshot?.index).toBe(8)
    isAsTheOthers()
  })

  it('deletes the snapshot that was being written', () => {
    const release = holdBack(n4, 'SnapshotTaken')
    go(3)
    expect(n4.core.state.diverged).toBe(true)
    release('SnapshotTaken')
    cluster.pass(2)
    isAsTheOthers()
  })

  it('gets a state when nothing is executed without it, however far the next snapshot is', {
    tags: 'slow',
  }, () => {
    begin({ snapshotIndices: 1_000 })
    go(4)
    expect(n4.core.state.diverged).toBe(true)
    cluster.replica('n3').crash()
    go(10)
    for (let i = 0; i < 200 && n4.core.state.diverged; i++) cluster.pass(1)
    cluster.pass(20)
    isAsTheOthers()
    expect(cluster.replica('n1').core.state.waiting.size).toBe(0)
  })
})
