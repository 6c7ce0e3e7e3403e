import { expect, it } from 'vitest'
import { Counter } from '../../../examples/counter/counter.js'
import type { Steps } from '../../../src/base/steps.js'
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
  class Slow extends SessionMachine {
    override *queryInSteps(query: Uint8Array): Steps<Uint8Array> {
      for (let left = query[0]!; left > 0; left--) yield
      return query
    }
  }
  const { queue, run } = rig(2, new Slow(new Counter()))
  const answered: unknown[] = []
  for (const steps of [100, 10]) {
    const begin = queue.query(Uint8Array.of(steps), {})
    if (!ArrayBuffer.isView(begin))
      begin(
        ([answer]) => answered.push(answer),
        (error) => answered.push(error),
      )
  }
  run()
  expect(answered).toEqual([10, 100])
})
