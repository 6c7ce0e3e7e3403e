import { expect, test } from 'vitest'
import { equalBytes } from '../../../src/base/bytes.js'
import { aboutOf, batchRecords, memory, open, payloadOf } from './support.js'

test('large and small batches that wait for one sync are read back in order', () => {
  const disk = memory()
  const options = { segmentBytes: 4 * 1024 * 1024 }
  const opened = () => {
    const result = open(disk, options)
    if (result === null || result instanceof Error) throw result
    return result
  }
  const lengths = [10, 200_000, 200_000, 300_000, 10, 10, 1_000_000, 9_000, 10]
  const payloads = lengths.map((length, i) => new Uint8Array(length).fill(i + 1))
  const { wal } = opened()
  payloads.forEach((payload, i) => {
    wal.append(
      i + 1,
      payload,
      aboutOf(i + 1, () => payloadOf(0)),
    )
  })
  wal.sync(() => wal.close(() => {}))
  disk.turns.drain()
  const read = batchRecords(opened().records)
  expect(read.map(({ payload }, i) => equalBytes(payload, payloads[i]!))).toEqual(
    lengths.map(() => true),
  )
})
