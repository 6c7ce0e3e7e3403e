/**
 * A faulty replica that forgets at each restart what it signed: the batches that it accepted and
 * prepared, and the views that it left.
 */
import type { WalRecord } from '../../pbft/index.js'
import type { Behaviour } from './faulty-replica.js'

/** The records that survive a restart. Executed batches can be fetched from other replicas. */
const REMEMBERED: ReadonlySet<WalRecord['type']> = new Set([
  'Bootstrap',
  'Stable',
  'SnapshotTaken',
  'SnapshotInstalled',
])

export const amnesia = (): Behaviour => ({
  records: (records) =>
    records.flatMap((record): WalRecord[] => {
      if (record.type !== 'State') return REMEMBERED.has(record.type) ? [record] : []
      return [{ ...record, view: 0, active: true, newView: null, viewChange: null }]
    }),
})
