/** A member that has not caught up since its start does not serve its own state. */
import { expect, it } from 'vitest'
import { RangeRequest, TxnRequest } from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { etcdKv, etcdMaintenance, etcdWatch } from '../../../../src/rpc/etcd-services.js'
import { command, put } from '../../machine/helpers.js'
import { refusal } from './member.js'
import { servedMember } from './served.js'

const at = servedMember((member) => {
  member.caughtUp = false
})

const UNAVAILABLE = '14 the node is starting or stopping, or has had no quorum since its start'

function rangeOf(serializable: boolean): RangeRequest {
  return { ...RangeRequest.decode(new Uint8Array(0)), key: Uint8Array.of(107), serializable }
}

it('rejects serializable reads, transactions of them, watches, hashes and its status', async () => {
  const { channel, member } = at
  const range = rangeOf(true)
  const read = () => channel.unary(etcdKv.range, RangeRequest.encode(range).finish())
  const readTxn = () => {
    const success = [{ request: { $case: 'requestRange', value: range } as const }]
    const txn = TxnRequest.encode({ compare: [], success, failure: [] }).finish()
    return channel.unary(etcdKv.txn, txn)
  }
  const hash = () => channel.unary(etcdMaintenance.hashKV, { revision: 0 })
  const status = () => channel.unary(etcdMaintenance.status, {})
  const defragment = () => channel.unary(etcdMaintenance.defragment, {})
  const all = [read, readTxn, hash, status, defragment]
  for (const ask of all) expect(await refusal(ask())).toBe(UNAVAILABLE)
  const stream = channel.stream(etcdWatch.watch)
  const ended = new Promise((resolve) => stream.onClose((error) => resolve(error?.message)))
  expect(await ended).toBe(UNAVAILABLE.slice(3))
  member.caughtUp = true
  for (const ask of all) await ask()
})

it('accepts commands and linearizable reads, which wait for the leader', async () => {
  const { channel, member } = at
  await channel.unary(etcdKv.put, command.put(put({ key: 'k' })).subarray(1))
  await channel.unary(etcdKv.range, RangeRequest.encode(rangeOf(false)).finish())
  expect(member.kv.revision).toBe(2)
})
