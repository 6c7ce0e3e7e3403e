import { expect, it } from 'vitest'
import { Counter } from '../../../examples/counter/counter.js'
import { FrameReader, FrameWriter } from '../../../src/machine/frames.js'
import { MACHINE_LIMITS } from '../../../src/machine/limits.js'
import { SessionMachine } from '../../../src/machine/machine.js'

/**
 * A machine may return its whole state as one chunk. If that could not be read back, each node would delete its
 * log and then fail to start.
 */
it('reads back chunks of any length', () => {
  const [head = new Uint8Array(0)] = new FrameWriter(MACHINE_LIMITS.snapshotPieceBytes).frame(
    3,
    new Uint8Array(2 ** 30 + 1),
  )
  expect(() => new FrameReader([head]).next()).toThrow('ends too early')
})

it('a machine that throws at an ordered query stops no replica', () => {
  class Strict extends Counter {
    override query(query?: Uint8Array): Uint8Array {
      if (query?.length === 3) throw new Error('no such query')
      return super.query()
    }
  }
  const machine = new SessionMachine(new Strict())
  const request = {
    session: 1,
    seq: 1,
    ackedThrough: 0,
    command: new Uint8Array(3),
    readOnly: true,
  }
  const entry = { index: 1, time: 1, requests: [request] }
  expect(machine.applyEntry(entry as never)).toHaveLength(1)
  expect(machine.appliedIndex).toBe(1)
})
