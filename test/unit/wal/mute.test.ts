import { expect, it } from 'vitest'
import { type Pbft, pbft, type WalRecord } from '../../../src/consensus/pbft/index.js'
import type { OpenedWal } from '../../../src/wal/open.js'
import type { Wal } from '../../../src/wal/wal.js'
import { PbftCluster } from '../../support/pbft-cluster.js'
import { memory, opened, segmentPaths } from './support.js'

const cluster = new PbftCluster(4)

function recovered({ records }: OpenedWal) {
  const decoded = records.flatMap((item): readonly WalRecord[] =>
    item.kind === 'lost' ? [pbft.lost(item.shape)!] : pbft.decodeRecords(item.payload)!,
  )
  return pbft.recover(decoded, { id: 'n1', seed: 1, incarnation: 1 }, cluster.optionsOf('n1'))
}

const coreOf = (log: OpenedWal): Pbft => recovered(log).core

/** Appends as the driver does. */
function append(wal: Wal, core: Pbft, record: WalRecord): void {
  wal.append(wal.lastBatch + 1, pbft.encodeRecords([record]), {
    // Any index, as if the record were a batch of the cluster.
    lastIndex: wal.lastBatch + 1,
    shape: core.shape(),
    stateRecord: () => pbft.encodeRecords([core.stateRecord()]),
  })
}

/**
 * 1. The disk of a replica loses records in an old segment, so it is mute from its next start on. 2. After a
 * snapshot that segment is deleted. 3. The remaining segment opens with a State record from before the damage was
 * found. 4. The replica starts again, and must not vote.
 */
it('a mute replica stays mute after the damaged segment is removed', () => {
  const disk = memory()
  const first = opened(disk)
  const { wal } = first
  append(wal, coreOf(first), cluster.bootstrap)
  wal.sync(() => {})
  disk.turns.drain()
  const healthy = coreOf(opened({ fs: disk.fs.copy({ soon: disk.turns.soon }), turns: disk.turns }))
  for (let view = 1; wal.counters.segments < 3; view++) {
    append(wal, healthy, { type: 'ViewLeft', view })
    wal.sync(() => {})
    disk.turns.drain()
  }
  disk.fs.kill()
  disk.fs.alter(segmentPaths(disk.fs)[0]!, 2_048, (bytes) => {
    bytes[0] = (bytes[0] ?? 0) ^ 1
    bytes[60] = (bytes[60] ?? 0) ^ 1
  })

  const second = opened(disk)
  const { core: mute, effects } = recovered(second)
  expect(mute.state.mute).toBe(true)
  for (const effect of effects)
    if (effect.type === 'Persist')
      for (const record of effect.records) append(second.wal, mute, record)
  append(second.wal, mute, { type: 'ViewLeft', view: 1_000 })
  second.wal.sync(() => {})
  disk.turns.drain()
  second.wal.release(wal.lastBatch)
  disk.turns.drain()
  disk.fs.kill()

  expect(coreOf(opened(disk)).state.mute).toBe(true)
})
