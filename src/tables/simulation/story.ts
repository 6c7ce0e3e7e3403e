/** The trace of a run, and the selection of the lines to show for a failure. */

/** A trace of up to this many lines is shown in full. */
const SHORT = 12
const LINES_MAX = 24
/** The number of final lines that are always shown. */
const LAST_LINES = 3
const COLUMNS = { wrap: 120, cut: 180 }
const CHANGES_MAX = 6
const INDENT = `\n${' '.repeat(14)}`
const UUID = /\b([\da-f]{8})-[\da-f]{4}-[\da-f]{4}-[\da-f]{4}-[\da-f]{12}\b/g
/** Matches the names that two lines may share: clients, jobs, keys and values. */
const NAMES = /client \d+|[\w@.:-]*\w/g

export interface TraceLineDetails {
  readonly isFault?: boolean
  /** The changes, if the line describes a commit. */
  readonly changes?: readonly string[]
  /** Set if the line only reports the first attempt or the completion of these jobs. */
  readonly plainJobs?: readonly string[]
}

export interface TraceLine extends TraceLineDetails {
  readonly atMs: number
  readonly text: string
}

export class SimulationTrace {
  readonly lines: TraceLine[] = []

  get texts(): string[] {
    return this.lines.map((line) => headOf(line) + wholeOf(line))
  }

  /** Returns the lines to show for a failure with this message. */
  excerpt(failure: string): string[] {
    const eventful = this.lines.length <= SHORT ? this.lines : withoutPlainJobs(this.lines)
    return this.#show(eventful.length <= LINES_MAX ? eventful : closest(eventful, failure))
  }

  tail(): string[] {
    return this.#show(this.lines.slice(-SHORT))
  }

  #show(lines: readonly TraceLine[]): string[] {
    const left = this.lines.length - lines.length
    const more = `${left} more ${left === 1 ? 'line is' : 'lines are'} in the \`story\` of this error.`
    return [...lines.map(shown), ...(left > 0 ? [more] : [])]
  }
}

/** Omits the jobs that ran once, wrote nothing, and were not hit by a fault. */
function withoutPlainJobs(lines: readonly TraceLine[]): TraceLine[] {
  const others = lines.flatMap(({ text, plainJobs }) => (plainJobs ? [] : text)).join('\n')
  const struck = lines.flatMap(({ isFault }, at) => (isFault && lines[at - 1]?.plainJobs) || [])
  const isEventful = (job: string) => struck.includes(job) || others.includes(job)
  return lines.filter(
    ({ plainJobs }, at) => at === lines.length - 1 || (plainJobs?.some(isEventful) ?? true),
  )
}

/**
 * Selects the trace lines to show: the faults, and the lines that share the rarest words (such as
 * keys and client names) with the faults or the failure message.
 */
function closest(lines: readonly TraceLine[], failure: string): TraceLine[] {
  const names = lines.map((line) => new Set(wholeOf(line).match(NAMES)))
  const counts = new Map<string, number>()
  for (const some of names) for (const name of some) counts.set(name, (counts.get(name) ?? 0) + 1)
  // Also keep the line before each fault, which describes the commit that the fault hit.
  const struck = new Set(lines.flatMap(({ isFault }, at) => (isFault ? [at - 1, at] : [])))
  const wanted = new Set(failure.match(NAMES))
  const near = new Set([...struck].flatMap((at) => [...(names[at] ?? [])]))
  const weightOf = (name: string) =>
    (wanted.has(name) ? 3 : Number(near.has(name))) / (counts.get(name) ?? 1)
  const ranked = names.map((some, at) => {
    const isKept = at >= lines.length - LAST_LINES || struck.has(at)
    return {
      at,
      score: isKept ? 4 : [...some].reduce((most, name) => Math.max(most, weightOf(name)), 0),
    }
  })
  ranked.sort((a, b) => b.score - a.score || b.at - a.at)
  const kept = new Set(ranked.slice(0, LINES_MAX).map(({ at }) => at))
  return lines.filter((_, at) => kept.has(at))
}

const headOf = ({ atMs, isFault }: TraceLine): string =>
  `${(atMs / 1_000).toFixed(3).padStart(7)} s ${isFault ? '!' : ' '} `

const wholeOf = ({ text, changes }: TraceLine): string =>
  changes ? `${text} ${changes.join(', ')}` : text

function shown(line: TraceLine): string {
  const { text, changes = [] } = line
  const whole = headOf(line) + shortened(wholeOf(line))
  if (whole.length <= COLUMNS.wrap || changes.length < 2) return whole
  const more = changes.length > CHANGES_MAX ? [`and ${changes.length - CHANGES_MAX} more`] : []
  return (
    headOf(line) + [text, ...changes.slice(0, CHANGES_MAX), ...more].map(shortened).join(INDENT)
  )
}

function shortened(text: string): string {
  const line = text.replace(UUID, '$1…').replace(/\s*\n\s*/g, ' ')
  return line.length > COLUMNS.cut ? `${line.slice(0, COLUMNS.cut)}…` : line
}
