import { describe, expect, it } from 'vitest'
import { corruptibleRecords, type DurableRecord } from '../../../../src/sim/disk/records.js'

type Placed = DurableRecord & { readonly syncedAtWrite: number }

interface Written {
  readonly batch: number
  readonly syncedAtWrite: number
  readonly lastIndex: number
  readonly isTorn: boolean
}

/** Consecutive records of one segment: batches, each with its shape. */
function records(...some: readonly Written[]): Placed[] {
  return some
    .flatMap(({ isTorn, ...one }) => [
      { ...one, kind: 'batch', describesLog: false },
      { ...one, kind: 'shape', describesLog: !isTorn },
    ])
    .map((one, i) => ({
      path: 'wal/1',
      segment: 1,
      at: 512 + 64 * i,
      size: 64,
      listsFrom: 0,
      ...one,
    }))
}

const batch = (number: number, syncedAtWrite: number, lastIndex = number): Written => ({
  batch: number,
  syncedAtWrite,
  lastIndex,
  isTorn: false,
})

/** A batch whose shape did not reach the disk, so that an empty one closes it. */
const torn = (number: number, syncedAtWrite: number): Written => ({
  ...batch(number, syncedAtWrite),
  isTorn: true,
})

const vouchedBy = (some: readonly Placed[]) =>
  new Map(some.map(({ batch: number, syncedAtWrite }) => [number, syncedAtWrite]))

const batches = (some: readonly Placed[], synced: number) =>
  corruptibleRecords(some, synced, vouchedBy(some))
    .filter(({ record }) => record.kind === 'batch')
    .map(({ record }) => record.batch)

describe('records that may be damaged', () => {
  it('are followed by a complete batch that a synced one confirms', () => {
    const log = records(batch(1, 0), batch(2, 1), batch(3, 2), batch(4, 3), batch(5, 4))
    // Batch 5 confirms 4. So everything before 4 may be lost, and the shape of 4 describes it.
    expect(batches(log, 5)).toEqual([1, 2, 3])
    // A power loss may remove 5, and with it the confirmation of 4.
    expect(batches(log, 4)).toEqual([1, 2])
  })

  it('are followed by a description of the log', () => {
    // No shape follows 3: if 3 and its shape were lost, nothing would describe the log.
    const log = records(batch(1, 0), batch(2, 1), batch(3, 2), torn(4, 3), torn(5, 4))
    expect(batches(log, 5)).toEqual([1, 2])
    expect(batches(records(...[1, 2, 3].map((n) => torn(n, n - 1))), 3)).toEqual([])
    expect(batches([...log, ...records(batch(6, 5))], 6)).toEqual([1, 2, 3, 4])
  })

  it('are none while nothing is confirmed', () => {
    expect(batches(records(batch(1, 0), batch(2, 0), batch(3, 0)), 3)).toEqual([])
    expect(batches([], 0)).toEqual([])
  })

  it('are uncertain if their shape has no room for the entry before them', () => {
    const isUncertain = (listsFrom: number) => {
      const log = records(batch(1, 0, 45), batch(2, 1, 46), batch(3, 2, 47), batch(4, 3, 48))
      log[3] = { ...log[3]!, listsFrom }
      return corruptibleRecords(log, 4, vouchedBy(log))[2]?.uncertain
    }
    expect([0, 45, 46].map(isUncertain)).toEqual([false, false, true])
  })

  it('have known indices, or are reported as uncertain', () => {
    const log = records(
      batch(1, 0, 4),
      batch(2, 1, 9),
      batch(3, 2, 0),
      // The log was truncated to 6.
      batch(4, 3, 7),
      batch(5, 4, 12),
      batch(6, 5, 13),
      batch(7, 6, 14),
    )
    const told = corruptibleRecords(log, 7, vouchedBy(log))
      .filter(({ record }) => record.kind === 'batch')
      .map(({ from, through, uncertain }) => [from, through, uncertain])
    expect(told).toEqual([
      [1, 4, true],
      [5, 9, false],
      [1, 0, false],
      [10, 7, true],
      [10, 12, false],
    ])
  })
})
