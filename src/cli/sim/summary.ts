/** Summarizes the results of many seeds. */
import { present } from '../../base/assert.js'
import { type SeedReport, simProtocols } from '../../sim/index.js'
import type { SimProtocolName } from '../../sim/protocols.js'

/** With at least this many seeds, each enabled kind of fault must have occurred. */
const KINDS_JUDGED_FROM_SEEDS = 200
/** With at least this many seeds, each coverage mark must have been reached. */
const MARKS_JUDGED_FROM_SEEDS = 1_000
/** Given enough seeds, a conditional check is reported if it applies in under this fraction. */
const CHECKED_SHARE_MIN = 1 / 20
const CHECKS_JUDGED_FROM_SEEDS = 40
const MS_PER_HOUR = 3_600_000

export interface Summary {
  /** The coverage marks: situations that a long run has to reach. */
  readonly wanted: readonly string[]
  passed: number
  failed: SeedReport[]
  /** The number of seeds in which too little happened to prove anything. */
  voided: number
  undecided: number
  readonly operations: { ok: number; failed: number; unknown: number }
  simulatedMs: number
  steps: number
  /** Real time, set by the caller; 0 if unknown. */
  realMs: number
  /** True if flags fixed the nodes or faults, so some coverage marks may be unreachable. */
  adjusted: boolean
  readonly enabled: Map<string, number>
  readonly struck: Map<string, number>
  readonly marks: Map<string, number>
  /** For each conditional check, the seeds that it was meant for and those to which it applied. */
  readonly checks: Map<string, { readonly meant: number; readonly applied: number }>
  /** For each measure, its value in each seed that has one. */
  readonly measures: Map<string, { readonly seed: number; readonly value: number }[]>
}

export function newSummary(
  protocol: SimProtocolName = 'raft',
  marks: object = simProtocols[protocol].marks,
): Summary {
  return {
    wanted: Object.keys(marks),
    passed: 0,
    failed: [],
    voided: 0,
    undecided: 0,
    operations: { ok: 0, failed: 0, unknown: 0 },
    simulatedMs: 0,
    steps: 0,
    realMs: 0,
    adjusted: false,
    enabled: new Map(),
    struck: new Map(),
    marks: new Map(),
    checks: new Map(),
    measures: new Map(),
  }
}

export function addReport(summary: Summary, report: SeedReport): void {
  if (report.verdict === 'ok') summary.passed++
  else if (report.verdict === 'void') summary.voided++
  else summary.failed.push(report)
  summary.undecided += report.undecided
  summary.operations.ok += report.operations.ok
  summary.operations.failed += report.operations.failed
  summary.operations.unknown += report.operations.unknown
  summary.simulatedMs += report.simulatedMs
  summary.steps += report.steps
  for (const kind of report.kinds) add(summary.enabled, kind, 1)
  for (const [kind, count] of Object.entries(report.faults)) add(summary.struck, kind, count)
  for (const [mark, count] of Object.entries(report.marks)) add(summary.marks, mark, count)
  for (const [check, hasApplied] of Object.entries(report.checks ?? {})) {
    const { meant = 0, applied = 0 } = summary.checks.get(check) ?? {}
    summary.checks.set(check, { meant: meant + 1, applied: applied + (hasApplied ? 1 : 0) })
  }
  for (const [name, value] of Object.entries(report.measures ?? {})) {
    const samples = summary.measures.get(name) ?? []
    samples.push({ seed: report.seed, value })
    summary.measures.set(name, samples)
  }
}

function add(map: Map<string, number>, key: string, count: number): void {
  map.set(key, (map.get(key) ?? 0) + count)
}

export function seedsOf(summary: Summary): number {
  return summary.passed + summary.failed.length + summary.voided
}

/**
 * Returns kinds of faults that were enabled in many seeds and never occurred, so that nothing was
 * tested with them.
 */
export function uninjectedFaultKinds(summary: Summary): string[] {
  if (seedsOf(summary) < KINDS_JUDGED_FROM_SEEDS) return []
  return [...summary.enabled.keys()].filter((kind) => !summary.struck.has(kind)).sort()
}

export function unreachedMarks(summary: Summary): string[] {
  return summary.wanted.filter((mark) => !summary.marks.has(mark))
}

/** Returns the conditional checks that applied too rarely to prove much. */
export function rareChecks({ checks }: Summary): string[] {
  return [...checks]
    .filter(([, { meant }]) => meant >= CHECKS_JUDGED_FROM_SEEDS)
    .filter(([, { meant, applied }]) => applied < CHECKED_SHARE_MIN * meant)
    .map(([check]) => check)
    .sort()
}

interface Distribution {
  readonly min: number
  readonly median: number
  readonly mean: number
  readonly max: number
  readonly seedOfMin: number
  readonly seedOfMax: number
}

/** Returns the distribution of each measure over the seeds, rounded to one decimal. */
export function measuresOf({ measures }: Summary): [string, Distribution][] {
  const round = (value: number): number => Math.round(10 * value) / 10
  return [...measures.keys()].sort().map((name) => {
    const sorted = present(measures.get(name)).toSorted(
      (a, b) => a.value - b.value || a.seed - b.seed,
    )
    const [first, last] = [present(sorted[0]), present(sorted.at(-1))]
    const distribution = {
      min: round(first.value),
      median: round(present(sorted[sorted.length >> 1]).value),
      mean: round(sorted.reduce((sum, { value }) => sum + value, 0) / sorted.length),
      max: round(last.value),
    }
    return [name, { ...distribution, seedOfMin: first.seed, seedOfMax: last.seed }]
  })
}

/** True if a long run with default flags has missed a coverage mark. */
function lacksMarks(summary: Summary): boolean {
  if (summary.adjusted || seedsOf(summary) < MARKS_JUDGED_FROM_SEEDS) return false
  return unreachedMarks(summary).length > 0
}

/** Whether nothing failed, something was tested, and every kind of fault occurred. */
export function hasPassed(summary: Summary): boolean {
  if (summary.failed.length > 0 || summary.passed === 0) return false
  return uninjectedFaultKinds(summary).length === 0 && !lacksMarks(summary)
}

export function summaryLines(name: string, summary: Summary): string[] {
  const { ok, failed, unknown } = summary.operations
  const lines = [
    `seeds ${seedsOf(summary)}, simulated ${(summary.simulatedMs / MS_PER_HOUR).toFixed(2)} hours, steps ${summary.steps}${speed(summary)}`,
    `operations: ok ${ok}, failed ${failed}, unknown ${unknown}; undecided registers ${summary.undecided}`,
    `faults: ${listed(summary.struck)}`,
    `marks: ${listed(summary.marks)}`,
  ]
  const checks = [...summary.checks].map(([check, n]) => `${check} ${n.applied} of ${n.meant}`)
  if (checks.length > 0) lines.push(`checks applied: ${checks.sort().join(', ')}`)
  for (const [measure, { min, median, mean, max, seedOfMin, seedOfMax }] of measuresOf(summary))
    lines.push(
      `${measure}: min ${min} (seed ${seedOfMin}), median ${median}, mean ${mean}, max ${max} (seed ${seedOfMax})`,
    )
  const rare = rareChecks(summary)
  if (rare.length > 0) lines.push(`checks rarely applied: ${rare.join(', ')}`)
  const unreached = unreachedMarks(summary)
  if (unreached.length > 0) lines.push(`marks never reached: ${unreached.join(', ')}`)
  const idle = uninjectedFaultKinds(summary)
  if (idle.length > 0) lines.push(`enabled but never injected: ${idle.join(', ')}`)
  lines.push(
    `${name}: ${summary.passed} passed, ${summary.failed.length} failed, ${summary.voided} skipped`,
  )
  return lines
}

function speed({ realMs, simulatedMs, steps }: Summary): string {
  if (realMs === 0) return ''
  const perSecond = Math.round((1_000 * steps) / realMs)
  return `, ${Math.round(simulatedMs / realMs)} simulated seconds a real second, ${perSecond} steps/s`
}

function listed(counts: ReadonlyMap<string, number>): string {
  if (counts.size === 0) return 'none'
  return [...counts]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, count]) => `${name} ${count}`)
    .join(', ')
}
