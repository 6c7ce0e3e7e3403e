/**
 * Limits, in bytes, for the answers that one peer gets in a tick: they are encoded before the queue can reject
 * them.
 */
import { describe, expect, it } from 'vitest'
import { encodeMessage } from '../../../../src/consensus/pbft/codec.js'
import type { Message } from '../../../../src/consensus/pbft/messages.js'
import { DEFAULT_OPTIONS } from '../../../../src/consensus/pbft/options.js'
import { COMMUNICATOR_LIMITS } from '../../../../src/rpc/communicator/types.js'
import { PbftCluster, type PbftTestOptions } from '../../../support/pbft-cluster.js'
import { certificate, newView, status, viewChange } from '../../../support/pbft-statements.js'

const MIB = 1024 * 1024

/** n1 has executed batches of 1 MiB each, of which n4 has received none. */
function behind(batches: number): PbftCluster {
  const cluster = new PbftCluster(4, {
    checkpointInterval: 32,
    windowIndices: 64,
    snapshotIndices: 1_000,
    requestTicks: 1_000,
    catchUpBatchesMax: 4,
  })
  cluster.isolate('n4')
  for (let seq = 1; seq <= batches; seq++) {
    const request = { session: 1, seq, ackedThrough: 0, command: new Uint8Array(MIB) }
    cluster.replica('n1').step({ type: 'Propose', requests: [request] })
    cluster.settle()
  }
  cluster.heal()
  return cluster
}

const bytesOf = (messages: readonly Message[]): number =>
  messages.reduce((sum, message) => sum + encodeMessage(message).length, 0)

/** Everything that n1 sends while it receives these messages. */
function answers(cluster: PbftCluster, tell: readonly Message[], from = 'n4'): Message[] {
  cluster.flights = []
  for (const message of tell) cluster.replica('n1').step({ type: 'Receive', from, message })
  return cluster.flights.filter(({ to }) => to === from).map(({ message }) => message)
}

function fetchOf(cluster: PbftCluster, index: number): Message {
  const digest = cluster.replica('n1').core.state.slots.get(index)?.proposed?.digest ?? ''
  return { type: 'FetchBatch', index, digest }
}

const times = <T>(n: number, one: T): T[] => Array.from({ length: n }, () => one)

it('29: sends a replica that requests a large batch repeatedly a limited number of bytes per tick', () => {
  const cluster = behind(2)
  const given = answers(cluster, times(60, fetchOf(cluster, 1)))
  expect(bytesOf(given)).toBeGreaterThan(DEFAULT_OPTIONS.answerBytesMax - 2 * MIB)
  expect(bytesOf(given)).toBeLessThan(DEFAULT_OPTIONS.answerBytesMax + MIB)
  expect(cluster.replica('n1').notes).toContain('asks-too-much')
  // Another peer has its own limit, and the next tick a new one.
  expect(answers(cluster, [fetchOf(cluster, 1)], 'n3')).toHaveLength(1)
  expect(answers(cluster, [fetchOf(cluster, 1)])).toEqual([])
  cluster.replica('n1').tick()
  expect(answers(cluster, [fetchOf(cluster, 1)])).toHaveLength(1)
})

it('29: counts answers to repeated status messages towards the same limit', {
  tags: 'slow',
}, () => {
  const cluster = behind(8)
  const told = status()
  const given = answers(cluster, [...times(16, told), ...times(16, fetchOf(cluster, 1))])
  expect(bytesOf(given)).toBeLessThan(DEFAULT_OPTIONS.answerBytesMax + MIB)
  expect(bytesOf(given)).toBeGreaterThan(DEFAULT_OPTIONS.answerBytesMax - 2 * MIB)
})

it('counts the proof of a view by the size of its statements', () => {
  const cluster = behind(1)
  const { state } = cluster.replica('n1').core
  const shown = viewChange('n2', 4, { prepared: times(1_024, certificate(0, 1)) })
  state.newView = newView(4, { viewChanges: [shown, shown, shown] })
  state.view = 4
  const told = status({ view: 3, executed: 1 })
  const given = answers(cluster, times(16, told)).filter(({ type }) => type === 'NewView')
  expect(given.length).toBeGreaterThan(1)
  expect(bytesOf(given)).toBeLessThan(DEFAULT_OPTIONS.answerBytesMax)
})

it("catch-up answers fit a peer's send queue", () => {
  expect(DEFAULT_OPTIONS.answerBytesMax).toBe(COMMUNICATOR_LIMITS.queuedBytesMax)
})

it('a replica whose request was over the limit repeats it and catches up', { tags: 'slow' }, () => {
  const cluster = behind(3)
  const n4 = cluster.replica('n4')
  // n4 receives the commits, but gets a batch only if it requests it.
  cluster.tamper = (flight) => (/Committed|PrePrepare/.test(flight.message.type) ? [] : [flight])
  for (const id of ['n2', 'n3']) cluster.block(id, 'n4')
  const commits = (index: number) => [
    ...(cluster.replica('n1').core.state.slots.get(index)?.commits.values() ?? []),
  ]
  // A faulty replica has sent requests in its name before.
  answers(cluster, times(60, fetchOf(cluster, 1)))
  cluster.flights = []
  for (const index of [1, 2, 3])
    for (const message of commits(index))
      n4.step({ type: 'Receive', from: message.sender, message })
  cluster.settle()
  expect(n4.core.state.lastExecuted).toBe(0)
  // The two silent replicas get their turns as the source first.
  cluster.pass(10 + 14 * n4.core.state.options.statusTicks)
  expect(n4.core.state.lastExecuted).toBe(3)
})

describe('a replica that is behind', () => {
  function away(options: PbftTestOptions, batches: number) {
    const cluster = new PbftCluster(4, { requestTicks: 1_000, statusTicks: 1, ...options })
    cluster.isPrompt = true
    cluster.isolate('n4')
    for (let seq = 1; seq <= batches; seq++) {
      const request = { session: 1, seq, ackedThrough: 0, command: new Uint8Array(1_000) }
      cluster.replica('n1').step({ type: 'Propose', requests: [request] })
      cluster.settle()
    }
    cluster.heal()
    cluster.replica('n4').tick()
    cluster.settle()
    return cluster
  }

  it('asks again at once after an answer that is full by its bytes', () => {
    const cluster = away({ snapshotIndices: 1_000, catchUpBytesMax: 2_000 }, 20)
    // It learns that it is far behind, and asks a backup.
    for (const id of ['n1', 'n2', 'n3', 'n4']) {
      cluster.replica(id).tick()
      cluster.settle()
    }
    // For the last four it gets only the commits at first.
    expect(cluster.replica('n4').core.state.lastExecuted).toBeGreaterThanOrEqual(16)
  })

  it.each([
    [12, false],
    [40, true],
  ])('by %i indices fetches a snapshot without waiting: %s', (batches, fetches) => {
    const cluster = away({}, batches)
    const effects: string[] = []
    cluster.onEffect = (_, { type }) => effects.push(type)
    cluster.replica('n4').tick()
    expect(effects.includes('FetchSnapshot')).toBe(fetches)
  })
})
