/** `bench --against etcd`: compares the throughput and latency of Quorate and an installed etcd. */
import { COMPARED_HEAD, ComparedClusters, comparedCells } from '../bench/against.js'
import { benchJson } from '../bench/report.js'
import { complain, EXIT } from '../errors.js'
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
const AGAINST_MS_MAX = 300_000

export async function benchAgainst(flags: AgainstFlags): Promise<number> {
  // Exiting this process also stops the clusters.
  handleSignals(['SIGINT', 'SIGTERM'], () => process.exit(EXIT.interrupted))
  const rivals = await ComparedClusters.start(flags.dir ?? null)
  const limit = setTimeout(() => {
    complain(`the benchmark timed out after ${AGAINST_MS_MAX / 1_000} s`)
    process.exit(EXIT.unknown)
  }, AGAINST_MS_MAX)
  try {
    const times = { warmUpMs: WARM_UP_MS, measureMs: (flags.seconds ?? SECONDS) * 1_000 }
    const rows = await rivals.compare(times, (row) => note(comparedCells(row).join('  ')))
    printTable(COMPARED_HEAD, rows.map(comparedCells))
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
