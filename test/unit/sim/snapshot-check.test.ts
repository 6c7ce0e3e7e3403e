import { expect, it } from 'vitest'
import { type Draw, simulate } from '../../../src/sim/index.js'

const ITEMS = 12

/** `snapshot` captures the array of items, and yields one item for each chunk. */
class Stock {
  items = Array.from({ length: ITEMS }, () => ({ sold: 0 }))
  readonly mutates: boolean
  constructor(mutates: boolean) {
    this.mutates = mutates
  }
  apply([at = 0]: Uint8Array) {
    if (this.mutates) this.items[at]!.sold++
    else this.items[at] = { sold: this.items[at]!.sold + 1 }
    return this.query()
  }
  query() {
    return new Uint8Array(0)
  }
  *snapshot() {
    for (const item of [...this.items]) yield Buffer.from(JSON.stringify(item))
  }
  restore(chunks: Iterable<Uint8Array>) {
    this.items = Array.from(chunks, (chunk) => JSON.parse(chunk.toString()))
  }
  hash() {
    return JSON.stringify(this.items)
  }
}

const workload = (draw: Draw) =>
  ({
    type: 'command',
    f: 'sell',
    bytes: Uint8Array.of(draw.int(0, ITEMS - 1)),
    answer: () => null,
  }) as const
const quiet = { workload, seeds: 1, nodes: 1, duration: 500, faults: [] }

it('simulate finds a shallow copy without any fault', () => {
  const { failures } = simulate({ ...quiet, machine: () => new Stock(true) })
  expect(failures).toMatchObject([{ invariant: 'snapshot-isolation' }])
})

it('simulate accepts a shallow copy of items that never change', () => {
  expect(simulate({ ...quiet, machine: () => new Stock(false) })).toMatchObject({ ok: true })
})

it('simulate finds a snapshot that loses data without any fault', () => {
  const machine = () =>
    Object.assign(new Stock(false), { restore: (chunks: Iterable<Uint8Array>) => void [...chunks] })
  expect(simulate({ ...quiet, machine }).failures).toMatchObject([{ invariant: 'state-hash' }])
})

it('simulate finds a shallow copy in 10 of 10 seeds with faults', { tags: 'slow' }, () => {
  const report = simulate({ workload, seeds: 10, duration: 1_000, machine: () => new Stock(true) })
  expect(report.failures).toHaveLength(10)
})
