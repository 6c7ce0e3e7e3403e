import { describe, expect, it } from 'vitest'
import { featuresUpTo, SUPPORTED_FEATURES } from '../../../src/consensus/features.js'
import { LeaseTimeToLiveResponse } from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { importStore } from '../../../src/machine/backup/import.js'
import { machineSnapshot } from '../../../src/machine/backup/machine-snapshot.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import type { ApplyContext } from '../../../src/machine/state-machine.js'
import { encodeOperation, type KvOperation } from '../../../src/sim/etcd/requests.js'
import { backupOf, readerOf } from '../backup/helpers.js'

const PBFT = { features: SUPPORTED_FEATURES, principal: new Uint8Array(32) }
const id = '7'

/** A store with a lease of 10 s, granted at the time 100 s. */
function granted(context: Partial<ApplyContext>) {
  const machine = new KvMachine()
  const apply = (time: number, operation: KvOperation) => {
    machine.advance({ ...context, index: 2, time })
    return machine.apply(encodeOperation(operation).bytes, { ...context, index: 2, time })
  }
  apply(100_000, { f: 'grant', id, ttl: 10 })
  return { machine, apply }
}

describe('a lease', () => {
  it.each([
    [3_000, 'over PBFT', PBFT],
    [0, 'beside replicas of 0.5.0', { ...PBFT, features: featuresUpTo('0.5.0') }],
    [0, 'over Raft', { features: SUPPORTED_FEATURES }],
  ])('outlasts its TTL by %i ms %s', (ms, _, context) => {
    const { machine, apply } = granted(context)
    expect(machine.nextDeadline()).toBe(110_000 + ms)
    apply(105_000, { f: 'keep-alive', id })
    expect(machine.nextDeadline()).toBe(115_000 + ms)
  })

  it('reports only the time that is promised', () => {
    const { apply } = granted(PBFT)
    const left = (time: number) =>
      LeaseTimeToLiveResponse.decode(apply(time, { f: 'time-to-live', id }).subarray(1)).TTL
    expect([100_000, 109_000, 112_999, 113_000].map(left)).toEqual([10, 1, 0, -1])
  })

  it('begins anew after a restore, with the first entry that has a time', () => {
    const store = importStore(readerOf(backupOf(granted(PBFT).machine)), { leasesRest: true })
    const machine = new SessionMachine(new KvMachine())
    machine.restore(machineSnapshot(store, 0, SUPPORTED_FEATURES))
    machine.applyEntry({ index: 1, time: 0, requests: [] })
    machine.applyEntry({ index: 2, time: 500_000, requests: [] })
    expect(machine.nextDeadline()).toBe(513_000)
  })
})
