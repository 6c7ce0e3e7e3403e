/** Metrics of how the files of snapshots are verified and repaired. */
import type { Scrubber } from '../../../replica/scrubber.js'
import type { Register } from './register.js'

export type ScrubNumbers = Pick<Scrubber, 'counts' | 'damagedFiles'>

export function readScrubber(to: Register, read: () => ScrubNumbers | undefined): void {
  const counter = (name: string, count: keyof ScrubNumbers['counts'], help: string): void =>
    to.counter(`quorate_scrub_${name}_total`, help, () => read()?.counts[count] ?? 0)
  counter('bytes', 'bytes', 'Bytes of snapshots that were read again and verified.')
  counter('passes', 'passes', 'Passes over the files of the newest snapshot.')
  counter('damaged_files', 'damaged', 'Files that were found changed, unreadable or missing.')
  counter('repaired_files', 'repaired', 'Damaged files that a new snapshot has replaced.')
  to.gauge(
    'quorate_scrub_unrepaired_files',
    'Damaged files that a start would need now.',
    () => read()?.damagedFiles ?? 0,
  )
}
