import { expect, it, vi } from 'vitest'
import { isolateMachine } from '../../../src/machine/isolated.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { LocalReplica } from '../../../src/node/local-replica.js'
import { copyForApplication } from '../../../src/rpc/program-bytes.js'
import { simulate } from '../../../src/sim/index.js'
import { Careless, isProgramBytes } from '../../support/program-bytes.js'

function counter() {
  const faults = new Set<string>()
  const inner = new Careless(faults)
  const add = () => inner.apply(copyForApplication(Buffer.from('add 1')), { index: 1, time: 0 })
  return { faults, add, machine: new LocalReplica('n1', inner).machine }
}

it('a snapshot has the state of its call, although its chunk is the state itself', () => {
  const [from, to] = [counter(), counter()]
  from.add()
  const pieces = from.machine.snapshot()
  from.add()
  to.machine.restore(Array.from(pieces, (piece) => Buffer.from(piece)))
  expect(to.machine.hash()).toBe('1')
  expect([...to.faults]).toEqual([])
})

it('the result of a query does not change with a later command', () => {
  const { machine, add } = counter()
  const result = machine.query(Buffer.from('sum'))
  add()
  expect(Buffer.from(result).toString()).toBe('00000000')
})

it('the key-value store is called without copies', () => {
  const store = new KvMachine()
  expect(isolateMachine(store, copyForApplication)).toBe(store)
})

it('simulate gives a machine and its workload the bytes of a real node', { tags: 'slow' }, () => {
  const faults = new Set<string>()
  const restore = vi.spyOn(Careless.prototype, 'restore')
  const reused = Buffer.alloc(5)
  const answer = (bytes: Uint8Array) => {
    if (!isProgramBytes(bytes)) faults.add('answer')
    bytes.fill(0)
    return null
  }
  for (let seed = 1; seed <= 50 && restore.mock.calls.length === 0; seed++) {
    const { failures } = simulate({
      machine: () => new Careless(faults),
      workload: ({ chance }) => {
        const [type, f] = chance(0.8)
          ? (['command', 'add 1'] as const)
          : (['query', 'sum'] as const)
        return { type, f, bytes: reused.subarray(0, reused.write(f)), answer }
      },
      seeds: [seed],
      nodes: 3,
      duration: 3_000,
    })
    expect([...faults, ...failures]).toEqual([])
  }
  expect(restore).toHaveBeenCalled()
  restore.mockRestore()
})
