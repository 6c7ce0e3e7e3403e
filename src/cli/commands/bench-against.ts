/** `bench --against etcd`: compares the throughput and latency of Quorate and an installed etcd. */
import {
  COMPARED_HEAD,
  ComparedClusters,
  type Comparison,
  comparedCells,
  MEASUREMENTS_PER_ROW,
} from '../bench/against.js'
import { benchJson } from '../bench/report.js'
import { startTimeLimit } from '../bench/time-limit.js'
import { EXIT } from '../errors.js'
import { printTable } from '../format/table.js'
import { note, printJson } from '../output.js'
import { handleSignals } from '../signals.js'

export interface AgainstFlags {
  readonly seconds?: number
  readonly dir?: string
  readonly json?: boolean
}

/** Duration of each of the 24 measurements. */
const SECONDS = 2
const WARM_UP_MS = 1_000

export async function benchAgainst(flags: AgainstFlags): Promise<number> {
  // Exiting this process also stops the clusters.
  handleSignals(['SIGINT', 'SIGTERM'], () => process.exit(EXIT.interrupted))
  const rivals = await ComparedClusters.start(flags.dir ?? null)
  const times = { warmUpMs: WARM_UP_MS, measureMs: (flags.seconds ?? SECONDS) * 1_000 }
  const rows: Comparison[] = []
  const printRows = (): void => {
    if (rows.length > 0) printTable(COMPARED_HEAD, rows.map(comparedCells))
  }
  const limit = startTimeLimit(MEASUREMENTS_PER_ROW * (times.warmUpMs + times.measureMs), printRows)
  try {
    const report = (row: Comparison): void => {
      rows.push(row)
      limit.refresh()
      note(comparedCells(row).join('  '))
    }
    await rivals.compare(times, report).finally(printRows)
    if (flags.json === true)
      printJson({
        ...benchJson(rows.flatMap(({ etcd, quorate }) => [etcd, quorate])),
        ratios: rows.map(({ name, ratio }) => ({ name, ratio })),
      })
    return EXIT.ok
  } finally {
    clearTimeout(limit)
    await rivals.stop()
  }
}
