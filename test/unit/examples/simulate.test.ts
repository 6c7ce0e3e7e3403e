import { describe, expect, it } from 'vitest'
import { simulateBank } from '../../../examples/simulate/bank.js'
import { simulate } from '../../../src/sim/index.js'
import { searchSeeds } from '../../support/seeds.js'
import { Bank, bankModel, simulateHandwritten, workload } from './handwritten-bank.js'

describe('examples/simulate: a bank under all kinds of faults', () => {
  it('passes every seed when it is correct', { tags: 'slow' }, () => {
    const report = simulateBank({ seeds: 4 })
    expect(report.failures).toEqual([])
    expect(report.ok).toBe(true)
    expect(report.passed + report.skipped).toBe(4)
    expect(report.operations.ok).toBeGreaterThan(200)
    expect(Object.keys(report.faults).length).toBeGreaterThan(5)
  })

  it('fails by its own invariant when an account is overdrawn', { tags: 'slow' }, () => {
    const { ok, failures } = simulateBank({ overdraws: true, seeds: 1 })
    expect(ok).toBe(false)
    expect(failures[0]).toMatchObject({ seed: 1, invariant: 'no-debts' })
    expect(failures[0]?.replay).toContain('seeds: [1], duration: 3000')
  })
})

describe('simulate', () => {
  const quiet = { machine: () => new Bank(), workload, duration: 1_000, faults: [] }

  it('fails when snapshots lack an account, and the same seed fails again', {
    tags: 'slow',
  }, () => {
    const { failures } = searchSeeds(
      (seed) => simulateHandwritten('forgets-an-account-in-snapshots', [seed]),
      (report) => report.failures.length > 0,
    )
    const [first] = failures
    expect(['state-hash', 'linearizable']).toContain(first?.invariant)
    const again = simulateHandwritten('forgets-an-account-in-snapshots', [first?.seed ?? 0])
    expect(again.failures).toEqual([first])
  })

  it('reports wrong answers of a machine whose state is correct', { tags: 'slow' }, () => {
    class Liar extends Bank {
      #asked = 0
      override query(query: Uint8Array): Uint8Array {
        return ++this.#asked % 5 === 0 ? new TextEncoder().encode('[7,1]') : super.query(query)
      }
    }
    const machine = () => new Liar()
    const { failures } = simulate({ ...quiet, machine, seeds: [3], check: { model: bankModel } })
    expect(failures[0]?.invariant).toBe('linearizable')
  })

  it('reports the error that a machine throws', () => {
    class Thrower extends Bank {
      override apply(): Uint8Array {
        throw new RangeError('no such account')
      }
    }
    const { failures } = simulate({ ...quiet, machine: () => new Thrower(), seeds: 1 })
    expect(failures[0]).toMatchObject({ invariant: 'RangeError', message: 'no such account' })
  })

  it('gives the same result twice, with the given number of nodes and faults', {
    tags: 'slow',
  }, () => {
    const run = () => {
      const lines: string[] = []
      const report = simulate({ ...quiet, nodes: 5, seeds: [2], trace: (line) => lines.push(line) })
      return { report, lines }
    }
    const first = run()
    expect(run()).toEqual(first)
    expect(first.report).toMatchObject({ ok: true, passed: 1, faults: {} })
    const starts = first.lines.flatMap((line) => /n[1-9](?=: starts$)/.exec(line) ?? [])
    expect([...new Set(starts)]).toEqual(['n1', 'n2', 'n3', 'n4', 'n5'])
  })

  it('rejects invalid options', () => {
    expect(() => simulate({ ...quiet, nodes: 0 })).toThrow('nodes')
    expect(() => simulate({ ...quiet, duration: 0 })).toThrow('duration')
    expect(() => simulate({ ...quiet, seeds: [] })).toThrow('seeds')
    expect(() => simulate({ ...quiet, faults: ['rain' as 'disk'] })).toThrow('rain')
  })
})
