/**
 * A small bank, and what must be true of it whatever happens to the nodes that run it.
 *
 * `simulateBank({ overdraws: true })` returns a report with the seeds that find the bug.
 */
import { type Model, stepModel } from 'quorate/check'
import { defineMachine, stateMap } from 'quorate/machine'
import { type SimulateReport, simulate } from 'quorate/sim'

type Account = { balance: number; changes: number }

const EMPTY: Account = { balance: 0, changes: 0 }

/** `overdraws` adds a bug, to show that the simulation finds it. */
const defineBank = (overdraws: boolean) =>
  defineMachine({
    name: 'bank',
    state: { accounts: stateMap<Account>() },
    commands: {
      change({ accounts }, id: string, amount: number) {
        const { balance, changes } = accounts.get(id) ?? EMPTY
        if (balance + amount < 0 && !overdraws) throw new Error('insufficient funds')
        accounts.set(id, { balance: balance + amount, changes: changes + 1 })
        return accounts.get(id)
      },
    },
    queries: { read: ({ accounts }, id: string) => accounts.get(id) ?? EMPTY },
  })

/** A correct account. The checker compares the results that clients saw with it. */
const model: Model = stepModel({
  name: 'bank',
  initial: EMPTY,
  partitionOf: ({ key }) => String(key),
  step(state, { f, input }) {
    if (f === 'read') return { state, output: state }
    const { balance, changes } = state as Account
    const [, amount] = input as [string, number]
    if (balance + amount < 0) return { state, output: { error: 'insufficient funds' } }
    const next = { balance: balance + amount, changes: changes + 1 }
    return { state: next, output: next }
  },
})

/** Runs clusters with crashes, partitions, corrupted disks and the other faults that their seeds draw. */
export function simulateBank({ overdraws = false, seeds = 10 } = {}): SimulateReport {
  const bank = defineBank(overdraws)
  return simulate({
    machine: bank.create,
    workload(draw) {
      const key = `account-${draw.int(1, 12)}`
      if (draw.chance(0.3)) return { ...bank.operation('read', key), key }
      return { ...bank.operation('change', key, draw.pick([-20, -10, 10, 20])), key }
    },
    seeds,
    duration: 3_000,
    check: {
      model,
      invariants: {
        'no-debts': ({ state }) => state.accounts.values().every(({ balance }) => balance >= 0),
      },
    },
  })
}
