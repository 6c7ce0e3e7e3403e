/**
 * At each start the replica has forgotten what it signed: accepted and prepared batches, and the
 * views that it left.
 */
import type { WalRecord } from '../../pbft/index.js'
import type { Behaviour } from './faulty-replica.js'

/** What it executed can be fetched from others. */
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
