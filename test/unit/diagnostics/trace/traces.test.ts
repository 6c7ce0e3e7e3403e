import { describe, expect, it } from 'vitest'
import { traceLines } from '../../../../src/cli/trace/lines.js'
import { BLANK_STEP } from '../../../../src/diagnostics/trace/filter.js'
import { offsetsOf } from '../../../../src/diagnostics/trace/offsets.js'
import type { RecordedStep } from '../../../../src/gen/quorate/v1/incidents.js'
import { Traces } from '../../../../src/node/status/traces.js'
import { Code, RpcError } from '../../../../src/rpc/status.js'
import { TraceCollector, type TraceTarget } from '../../../../src/server/trace-collector.js'

describe('the traces of a node', () => {
  function setup(bytesMax = 2 ** 24) {
    const node = { nowMs: 0, isAttached: false }
    const traces = new Traces(bytesMax, () => node.nowMs)
    traces.follow({
      core: {
        protocol: 'raft',
        standing: () => ({ role: 'leader', term: 1 }),
        ofMessage: () => null,
        ofRecord: () => [],
        ofNote: () => null,
      },
      voters: () => ['n1'],
      attach: (recorder) => {
        node.isAttached = recorder !== null
      },
    })
    const apply = (count: number) => {
      for (let seq = 1; seq <= count; seq++) {
        const request = { session: 7, seq, ackedThrough: 0, command: new Uint8Array() }
        traces.recorder?.applied({ index: seq, requests: [request] })
      }
      node.nowMs++
    }
    const read = (name: string, seqs = [1]) =>
      traces.read({ name, filters: [{ session: 7, seqs, indices: [] }], end: true })
    return { node, traces, apply, read }
  }

  it('record until the last one is ended or expires, and keep only what that one needs', async () => {
    const { node, traces, apply, read } = setup()
    const { name } = traces.start(100)
    apply(3)
    traces.start(100)
    apply(1)
    expect((await read(name, [3])).found[0]?.steps).toMatchObject([{ kind: 'applied', index: 3 }])
    traces.tick(100)
    expect([node.isAttached, traces.recorder?.events.length]).toEqual([true, 1])
    traces.tick(101)
    expect([node.isAttached, traces.recorder]).toEqual([false, null])
  })

  it('report a full recorder, which does not hinder the next trace', async () => {
    const { traces, apply, read } = setup(65_536)
    const first = traces.start(100)
    apply(10_000)
    expect(traces.recorder?.events.length).toBeLessThan(500)
    const second = traces.start(100)
    apply(1)
    const found = [{ steps: [{ index: 1 }] }]
    expect(await read(first.name)).toMatchObject({ isTruncated: true, found })
    expect(await read(second.name)).toMatchObject({ isTruncated: false, found })
  })

  it('are limited in number, and so are their filters', async () => {
    const { traces, read } = setup()
    const [oldest = '', next = ''] = Array.from({ length: 17 }, () => traces.start(100).name)
    await expect(read(oldest)).rejects.toMatchObject({ code: Code.NOT_FOUND })
    await expect(read(next, Array(33).fill(1))).rejects.toThrow('at most 32 numbers')
    await read(next)
  })

  it('let the event loop turn while a long recording is read', async () => {
    const { traces, apply, read } = setup()
    const { name } = traces.start(100)
    apply(40_000)
    let [turns, isRead] = [0, false]
    void read(name).finally(() => {
      isRead = true
    })
    for (; !isRead; turns++) await new Promise(setImmediate)
    expect(turns).toBeGreaterThan(8)
  })
})

describe('the offsets of clocks', () => {
  /** Clock 1 is ahead by 5,000 ms and clock 2 by 70. A call to either takes 1 ms each way. */
  const readings = [5_000, 70].flatMap((ahead, i) => [
    { from: 0, sentMs: 0, to: i + 1, arrivedMs: ahead + 1 },
    { from: i + 1, sentMs: ahead + 1, to: 0, arrivedMs: 2 },
  ])
  const between = (ms: number) => ({ from: 1, sentMs: 5_010, to: 2, arrivedMs: 80 + ms })

  it.each([
    ['are not moved by a link that is slow in one direction', [0, 0, 0], 300, [-5_000, -70]],
    ['are not moved by an impossible time', [0, 0, 0], -40, [-5_000, -70]],
    ['follow wall clocks that can be right', [0, -5_000.5, -69.5], 3, [-5_000.5, -69.5]],
    ['let no message arrive before it was sent', [0, -4_999.5, -71], 0, [-4_999.5, -69.25]],
  ])('%s', (_, guessesMs, linkMs, expected) => {
    const offsets = offsetsOf(guessesMs, [...readings, between(linkMs)])
    expect(offsets.slice(1).map(({ ms }) => ms)).toEqual(expected)
  })
})

const reporting = (id: string, ...steps: Partial<RecordedStep>[]): TraceTarget => {
  const found = [{ steps: [] }, { steps: steps.map((step) => ({ ...BLANK_STEP, ...step })) }]
  const answer = { nowMs: 0, originMs: Number.NaN, protocol: 'pbft', voters: [id], found }
  return { id, name: id, call: async () => answer as never }
}
const done = ['appended', 'synced', 'applied'].map((kind) => ({ kind, index: 1 }))

it('shows a command once as executed, although it was ordered again', async () => {
  const again = done.map((step) => ({ ...step, index: 2 }))
  const collector = new TraceCollector([
    reporting('n1', ...done, ...again),
    reporting('n2', ...done),
  ])
  await collector.start(1_000)
  const { command } = await collector.finish({ requests: [{ session: 7, seq: 1 }], error: null })
  expect(command?.missing).toEqual([])
  expect(command?.steps.flatMap(({ node, text }) => (node === 'n1' ? text : [])).slice(2)).toEqual([
    'executed',
    'pre-prepared as entry 2',
    'WAL synced (0.0 ms) [entry 2]',
    'skipped the copy in entry 2',
  ])
})

it('shows a node as unknown if it fails or reports nonsense, and escapes its words', async () => {
  const collector = new TraceCollector([
    reporting('n1', ...done, { kind: 'answered', detail: '\x1b[2J\n 1 ms n2 executed' }),
    reporting('n2', { kind: 'applied', atMs: 1e9 }),
    reporting('n3', { kind: 'accepted' }),
    { id: 'n4', name: 'n4', call: () => Promise.reject(new RpcError(Code.INTERNAL, 'failed')) },
  ])
  await collector.start(1_000)
  const trace = await collector.finish({ requests: [{ session: 7, seq: 1 }], error: null })
  expect(traceLines(trace).slice(2, 6)).toEqual([
    '   0.0 ms  n1  executed, returned an error: \\x1b[2J 1 ms n2 executed',
    '           n2  unknown: it reports invalid steps',
    '           n3  unknown: it reports invalid steps',
    '           n4  unknown: failed',
  ])
})
