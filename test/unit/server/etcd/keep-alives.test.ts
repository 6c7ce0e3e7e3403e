import { expect, test } from 'vitest'
import { KvMachine } from '../../../../src/machine/kv/kv-machine.js'
import { Code, RpcError } from '../../../../src/rpc/status.js'
import type { CommandOutcome, EtcdBackend } from '../../../../src/server/etcd/backend.js'
import { type KeepAliveOutcome, KeepAlives } from '../../../../src/server/etcd/lease/keep-alives.js'
import { command } from '../../machine/helpers.js'

/** A store that applies commands when the test says so. */
function setup() {
  const machine = new KvMachine()
  let index = 0
  const waiting: (() => void)[] = []
  let next: (bytes: Uint8Array) => CommandOutcome = (bytes) => ({
    type: 'Result',
    result: machine.apply(bytes, { index: ++index, time: 0 }),
  })
  const asked: Uint8Array[] = []
  const backend: EtcdBackend = {
    caughtUp: () => true,
    serving: () => true,
    submit: (bytes) =>
      new Promise((resolve) => {
        asked.push(bytes)
        waiting.push(() => resolve(next(bytes)))
      }),
    read: async () => ({ type: 'Ready' }),
    query: (query) => machine.query(query),
    enable: async () => ({ type: 'NotLeader', leader: null }),
    commandTimeoutMs: 1_000,
  }
  const keepAlives = new KeepAlives(backend, (id) => machine.leaseLeftMs(id))
  const turn = () => new Promise((resolve) => setImmediate(resolve))
  return {
    machine,
    keepAlives,
    asked,
    turn,
    open: async () => {
      for (const one of waiting.splice(0)) one()
      // The first turn delivers the answers, and the next one sends what waited for them.
      await turn()
      await turn()
    },
    answer: (outcome: CommandOutcome) => {
      next = () => outcome
    },
  }
}

test('joins the renewals of one turn into one command, and answers each', async () => {
  const { machine, keepAlives, asked, turn, open } = setup()
  machine.apply(command.grant('7', 9), { index: 0, time: 0 })
  machine.apply(command.grant('8', 5), { index: 0, time: 0 })
  const told: KeepAliveOutcome[] = []
  for (const id of ['8', '1', '7', '8'])
    keepAlives.ask(id, { peer: 'client', respondedAt: null }, (outcome) => told.push(outcome))
  await turn()
  expect(asked).toHaveLength(1)
  await open()
  expect(told).toEqual([5, 0, 9, 5].map((ttl) => ({ ttl, revision: 1 })))
})

test('queues renewals while commands are in progress, and then joins them', async () => {
  const { keepAlives, asked, turn, open } = setup()
  let told = 0
  for (let i = 0; i < 20; i++) {
    keepAlives.ask(String(i + 1), { peer: 'client', respondedAt: null }, () => told++)
    await turn()
  }
  expect(asked).toHaveLength(4)
  await open()
  expect(asked).toHaveLength(5)
  await open()
  expect(told).toBe(20)
  for (let i = 0; i < 10_000; i++)
    keepAlives.ask('1', { peer: 'client', respondedAt: null }, () => told++)
  while (told < 10_020) {
    await turn()
    await open()
  }
  expect(asked).toHaveLength(8)
})

test('reports the reason to all if nothing can be ordered', async () => {
  const { keepAlives, answer, turn, open } = setup()
  answer({ type: 'NotLeader', leader: null })
  const told: KeepAliveOutcome[] = []
  for (const id of ['1', '2'])
    keepAlives.ask(id, { peer: 'client', respondedAt: null }, (outcome) => told.push(outcome))
  await turn()
  await open()
  expect(told).toHaveLength(2)
  for (const error of told) {
    expect(error).toBeInstanceOf(RpcError)
    expect(error).toMatchObject({ code: Code.UNAVAILABLE, message: 'etcdserver: no leader' })
  }
})
