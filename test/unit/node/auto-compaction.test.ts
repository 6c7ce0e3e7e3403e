import { expect, it } from 'vitest'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import {
  AutoCompaction,
  EARLY_COMPACTION_BYTES,
  type Retention,
} from '../../../src/node/data/auto-compaction.js'
import type { EtcdBackend } from '../../../src/server/etcd/backend.js'
import { command, put } from '../machine/helpers.js'

const MINUTE = 60_000

/** A store that gets one revision a minute, and is checked twice a minute. */
function setup(retention: Retention, bytesPerRevision = 0) {
  const kv = new KvMachine()
  let index = 0
  const apply = (bytes: Uint8Array) => kv.apply(bytes, { index: ++index, time: 0 })
  let leading = true
  const backend: EtcdBackend = {
    caughtUp: () => true,
    serving: () => true,
    submit: async (bytes) => ({ type: 'Result', result: apply(bytes) }),
    read: async () => ({ type: 'Ready' }),
    query: (query) => kv.query(query),
    enable: async () => ({ type: 'NotLeader', leader: null }),
    commandTimeoutMs: 1_000,
  }
  const at: [number, number][] = []
  let minute = 0
  const compaction = new AutoCompaction(
    {
      backend,
      store: kv,
      leads: () => leading,
      writtenBytes: () => kv.revision * bytesPerRevision,
      compacted: (revision) => at.push([minute, revision]),
    },
    retention,
    0,
  )
  const run = async (minutes: number) => {
    for (const end = minute + minutes; minute < end;) {
      apply(command.put(put({ key: 'k' })))
      for (const part of [0.25, 0.75]) {
        compaction.tick((minute + part) * MINUTE)
        await new Promise((resolve) => setImmediate(resolve))
      }
      minute++
    }
  }
  return {
    kv,
    at,
    run,
    lead: (does: boolean) => {
      leading = does
    },
  }
}

it('periodic: compacts what is older than the period, once per period', async () => {
  const { at, run, kv } = setup({ mode: 'periodic', ms: 30 * MINUTE })
  await run(29)
  expect(at).toEqual([])
  await run(61)
  expect(at.map(([minute]) => minute)).toEqual([30, 60])
  // Compacted revisions are older than the period, by at most a tenth of it.
  for (const [minute, revision] of at) {
    const age = minute - (revision - 2)
    expect(age).toBeGreaterThanOrEqual(29)
    expect(age).toBeLessThanOrEqual(34)
  }
  expect(kv.compactRevision).toBe(at[1]?.[1])
})

it('checks a long period every hour', async () => {
  const { at, run } = setup({ mode: 'periodic', ms: 180 * MINUTE })
  await run(370)
  expect(at.map(([minute]) => minute)).toEqual([180, 240, 300, 360])
})

it('by revision: keeps the given number of revisions, and checks every five minutes', async () => {
  const { at, run } = setup({ mode: 'revision', revisions: 8 })
  await run(21)
  // In minute m the store is at revision m + 2.
  expect(at).toEqual([
    [10, 4],
    [15, 9],
    [20, 14],
  ])
})

it('only the leader compacts, and a new leader knows what is old', async () => {
  const { at, run, lead } = setup({ mode: 'periodic', ms: 30 * MINUTE })
  lead(false)
  await run(100)
  expect(at).toEqual([])
  lead(true)
  await run(1)
  expect(at).toHaveLength(1)
  expect(at[0]?.[1]).toBeGreaterThan(60)
})

it('periodic: a busy store always has a period of history, and at most a tenth more', async () => {
  const { run, kv } = setup({ mode: 'periodic', ms: 30 * MINUTE }, EARLY_COMPACTION_BYTES)
  await run(30)
  for (let minute = 30; minute < 100; minute++) {
    await run(1)
    expect(kv.revision - kv.compactRevision).toBeGreaterThanOrEqual(30)
    expect(kv.revision - kv.compactRevision).toBeLessThanOrEqual(33)
  }
})

it('periodic: a store with few writes is compacted once per period', async () => {
  const { at, run } = setup({ mode: 'periodic', ms: 30 * MINUTE }, EARLY_COMPACTION_BYTES / 100)
  await run(90)
  expect(at.map(([minute]) => minute)).toEqual([30, 60])
})
