/** Maintenance.Snapshot over a real port. */
import { createHash } from 'node:crypto'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import type { SnapshotResponse } from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { etcdMaintenance } from '../../../../src/rpc/etcd-services.js'
import { Code, RpcError } from '../../../../src/rpc/status.js'
import type { Channel } from '../../../../src/rpc/types.js'
import { Backups } from '../../../../src/server/etcd/backups.js'
import { restored } from '../../backup/helpers.js'
import { command, put } from '../../machine/helpers.js'
import { Member } from './member.js'

const member = new Member(null)
let channel: Channel
let close: () => Promise<void>

beforeAll(async () => {
  for (let i = 0; i < 3_000; i++)
    member.apply(command.put(put({ key: `k${i}`, value: 'v'.repeat(1_000) })))
  const served = await member.serve()
  channel = served.channel
  close = served.close
})

afterAll(() => close())

test('streams the file in pieces, with the remaining size and a checksum', async () => {
  const began = performance.now()
  const stream = channel.stream(etcdMaintenance.snapshot)
  const responses: SnapshotResponse[] = []
  stream.onMessage((response) => responses.push(response))
  const closed = new Promise((resolve) => stream.onClose(resolve))
  stream.write({})
  stream.end()
  expect(await closed).toBeNull()
  const blobs = responses.map(({ blob }) => blob)
  const sum = blobs.pop()
  const file = Buffer.concat(blobs)
  expect(
    createHash('sha256')
      .update(file)
      .digest()
      .equals(sum ?? new Uint8Array(0)),
  ).toBe(true)
  expect(responses[0]?.remainingBytes).toBe(file.length - (blobs[0]?.length ?? 0))
  expect(responses.at(-1)?.remainingBytes).toBe(0)
  expect(responses.every(({ version }) => version === '3.6.0')).toBe(true)
  expect(restored(file).hashAt(3_001)).toBe(member.kv.hashAt(3_001))
  expect(member.backups.ageSeconds).toBeLessThan((performance.now() - began) / 1_000)
})

test('rejects a third concurrent backup, and accepts one when another is cancelled', () => {
  /** The caller does not read. */
  const held = () => {
    const stream = { failure: null as RpcError | null, close: () => {} }
    member.backups.send({
      write: () => false,
      onDrain: () => {},
      onClose: (callback) => {
        stream.close = () => callback(new RpcError(Code.CANCELLED, 'given up'))
      },
      end: () => {},
      fail: (error) => {
        stream.failure = error
      },
    })
    return stream
  }
  const [first, second, third] = [held(), held(), held()]
  expect([first.failure, second.failure]).toEqual([null, null])
  expect(third.failure?.message).toMatch(/2 snapshots are already being read/)
  first.close()
  const fourth = held()
  expect(fourth.failure).toBeNull()
  second.close()
  fourth.close()
})

test('a client that has promised a report and sends none has saved nothing', () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  const backups = new Backups(function* () {
    yield null
    return undefined
  })
  let close = () => {}
  const onClose = (callback: (error: null) => void) => {
    close = () => callback(null)
  }
  backups.send({ write: () => true, onDrain() {}, onClose, end: () => close(), fail() {} }, true)
  expect([backups.ageSeconds, backups.record.last.failedAtMs]).toEqual([null, 0])
  vi.runAllTimers()
  expect([backups.ageSeconds, backups.record.last.error]).toEqual([
    null,
    expect.stringMatching(/without a result/),
  ])
})
