import { expect, it } from 'vitest'
import { Counter } from '../../../examples/counter/counter.js'
import type { Steps } from '../../../src/base/steps.js'
import { isolateMachine } from '../../../src/machine/isolated.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import { MachineQueue } from '../../../src/replica/machine-queue.js'
import { simulatedSurroundings } from '../../support/surroundings.js'

const NO_FILES = {
  files: { read: () => {}, mayHavePages: false, unreadable: new Set<string>() },
  writer: { write: () => {}, bytesWritten: 0 },
}

/** A queue whose slices end after so many looks at the clock. */
function rig(looks: number, machine = new SessionMachine(new Counter())) {
  const t = simulatedSurroundings()
  const slice = () => {
    let left = looks
    return () => --left <= 0
  }
  const clock = { ...t.around.clock, slice }
  return { ...t, machine, queue: new MachineQueue(machine, NO_FILES, { ...t.around, clock }) }
}

it('applies a long log in order, and lets other work run in between', () => {
  const { queue, machine, world, run } = rig(3)
  const seen: number[] = []
  for (let index = 1; index <= 10; index++)
    queue.apply([{ index, time: 0, requests: [] }], () => seen.push(index))
  world.step()
  expect(machine.appliedIndex).toBe(3)
  run()
  expect(seen).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
})

it.each([
  { isCustom: true, deadline: 1e9, expected: 6_000 },
  { isCustom: true, deadline: 2_000, expected: 2_000 },
  { isCustom: true, deadline: null, expected: null },
  { isCustom: true, deadline: Infinity, expected: Infinity },
  { isCustom: false, deadline: 1e9, expected: 301_000 },
])('asks for an entry that saves the idle time: %o', ({ isCustom, deadline, expected }) => {
  const inner = Object.assign(new Counter(), { nextDeadline: () => deadline })
  const machine = new SessionMachine(isCustom ? isolateMachine(inner, Buffer.from) : inner)
  machine.applyEntry({ index: 1, time: 1_000, requests: [] })
  const queue = new MachineQueue(machine, NO_FILES, simulatedSurroundings().around, () => true)
  expect(queue.nextDeadline()).toBe(expected)
})

it.each([
  ['one entry', [[1, 2, 3, 4, 5, 6]]],
  ['an entry each', [[1], [2], [3], [4], [5], [6]]],
])('runs the commands of a custom machine in slices: %s', (_, batches) => {
  const counter = new Counter()
  let applied = 0
  counter.apply = () => Uint8Array.of(++applied)
  const { queue, machine, world, run } = rig(
    2,
    new SessionMachine(isolateMachine(counter, Buffer.from)),
  )
  const opening = { session: 0, seq: 1, ackedThrough: 0, command: new Uint8Array(0) }
  machine.applyEntry({ index: 1, time: 0, requests: [opening] })
  const entries = batches.map((seqs, at) => ({
    index: 2 + at,
    time: 0,
    requests: seqs.map((seq) => ({ ...opening, session: 1, seq })),
  }))
  let results: unknown[] = []
  queue.apply(entries, (answers) => {
    results = answers.flat().map((answer) => answer[1])
  })
  world.step()
  expect(applied).toBe(2)
  run()
  expect(results).toEqual([1, 2, 3, 4, 5, 6])
})

it('stops the node and runs nothing more after a task has thrown', () => {
  const { queue, run, failures } = rig(3)
  const cause = new Error('a bug')
  const seen: string[] = []
  queue.inOrder(() => {
    throw cause
  })
  queue.inOrder(() => seen.push('queued before'))
  run()
  queue.inOrder(() => seen.push('queued after'))
  run()
  expect([failures, seen]).toMatchObject([[{ exitCode: 1, cause }], []])
})

it('answers a shorter query before a longer one that began earlier', () => {
  function* slow(count: number): Steps<Uint8Array> {
    for (let left = count; left > 0; left--) yield
    return Uint8Array.of(count)
  }
  const { queue, run } = rig(2)
  const answered: unknown[] = []
  for (const count of [100, 10])
    queue.runQuery(
      {
        steps: slow(count),
        mayContinue: () => true,
        ended: (result) => answered.push(result?.[0]),
        failed: (error) => answered.push(error),
      },
      true,
    )
  run()
  expect(answered).toEqual([10, 100])
})

it('spends little time on brief queries after one has turned out to be long', () => {
  let steps = 0
  class Slow extends SessionMachine {
    override *queryInSteps(query: Uint8Array): Steps<Uint8Array> {
      for (let left = query[0]!; left > 0; left--, steps++) yield
      return query
    }
  }
  const { queue, run } = rig(10, new Slow(new Counter()))
  const ask = (count: number) => queue.queryBriefly(Uint8Array.of(count), {}, 100)
  for (let i = 0; i < 100; i++) expect(ask(200)).toBeNull()
  expect(steps).toBeLessThan(20)
  run(100)
  expect(ask(5)).toEqual(Uint8Array.of(5))
})
