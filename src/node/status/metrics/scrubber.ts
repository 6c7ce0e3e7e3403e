/** Metrics of how the log and the files of snapshots are verified and repaired. */
import type { LogScrubber } from '../../../replica/log-scrubber.js'
import type { Scrubber } from '../../../replica/scrubber.js'
import type { MetricRegistrar } from './register.js'

type Numbers = Pick<LogScrubber, 'counts' | 'damagedFiles'>

export interface Scrubbers {
  readonly scrubber: Pick<Scrubber, 'counts' | 'damagedFiles'>
  /** The scrubber of the log, and the detector of files deleted under the running node. */
  readonly others: readonly Numbers[]
}

export function registerScrubberMetrics(
  to: MetricRegistrar,
  read: () => Scrubbers | undefined,
): void {
  const sum = (of: (numbers: Numbers) => number) => (): number => {
    const all = read()
    return all?.others.reduce((total, one) => total + of(one), of(all.scrubber)) ?? 0
  }
  const counter = (name: string, count: keyof Numbers['counts'], help: string): void =>
    to.counter(
      `quorate_scrub_${name}_total`,
      help,
      sum(({ counts }) => counts[count]),
    )
  counter('bytes', 'bytes', 'Bytes of the log and of snapshots that were read again and verified.')
  to.counter(
    'quorate_scrub_passes_total',
    'Passes over the files of the newest snapshot.',
    () => read()?.scrubber.counts.passes ?? 0,
  )
  counter('damaged_files', 'damaged', 'Files that were found changed, unreadable or missing.')
  counter('repaired_files', 'repaired', 'Damaged files that were replaced from memory.')
  to.gauge(
    'quorate_scrub_unrepaired_files',
    'Damaged files that the node would need at its next start.',
    sum(({ damagedFiles }) => damagedFiles),
  )
}
