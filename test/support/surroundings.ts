/** Surroundings for the parts of a replica: simulated time, a disk in memory, and a record of what is reported. */
import { SILENT } from '../../src/base/log.js'
import type { NodeError } from '../../src/replica/errors.js'
import type { Clock, Surroundings } from '../../src/replica/surroundings.js'
import { World } from '../../src/sim/world.js'
import { MemoryFileSystem, type Operation } from '../../src/wal/memory-file-system.js'

export function simulatedSurroundings(world = new World(1)) {
  const failures: NodeError[] = []
  const notes: string[] = []
  /** The fields of the errors in the log. */
  const errors: object[] = []
  /** The calls of the disk so far. */
  const calls: Operation[] = []
  const faults: { [operation in Operation]?: string | undefined } = {}
  const clock: Clock = {
    now: () => world.now,
    wall: () => world.now,
    after: (ms, task) => world.after(ms, task),
    soon: (task) => world.after(0, task),
    work: (task) => world.after(0, task),
    slice: () => () => false,
  }
  const around: Surroundings = {
    clock,
    log: { ...SILENT, error: (fields) => errors.push(fields) },
    events: { failed: (error) => failures.push(error), note: ({ event }) => notes.push(event) },
  }
  const disk = new MemoryFileSystem({
    soon: (_operation, _path, task) => world.after(1, task),
    fail: (operation) => {
      calls.push(operation)
      return faults[operation] ?? null
    },
  })
  /** Lets so much time pass. */
  const run = (ms = 100): void => {
    let isOver = false
    world.after(ms, () => {
      isOver = true
    })
    while (!isOver) world.step()
  }
  return { world, around, disk, faults, calls, failures, notes, errors, run }
}
