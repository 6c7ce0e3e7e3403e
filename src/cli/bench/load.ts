/**
 * A closed-loop load generator: it keeps a fixed number of operations in flight, and starts the
 * next whenever one ends.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { ClientError } from '../../client/errors.js'

export interface LoadOptions {
  readonly concurrency: number
  readonly warmUpMs: number
  readonly measureMs: number
  /** Runs the n-th operation. Returns the revision that it wrote, or null. */
  readonly operation: (n: number) => Promise<number | null>
}

export interface LoadResult {
  /** Latencies of operations that ended within the measured time. */
  readonly latenciesMs: Float64Array
  readonly elapsedMs: number
  /** Operations acknowledged over the whole run, including warm-up and drain. */
  readonly acknowledged: number
  /** Number of operations with an unknown outcome over the whole run. */
  readonly unknown: number
  readonly errors: ReadonlyMap<string, number>
  /** The revisions in all responses of the run. */
  readonly revisions: Float64Array
  /** CPU use of this process in cores. */
  readonly clientCpu: number
}

/** Counts the outcomes of a load that starts now. */
export class Tally {
  /** The start and end of the measured interval, on the clock of `performance.now()`. */
  readonly #began: number
  readonly ends: number
  readonly #measureMs: number
  readonly #samples = new Samples()
  readonly #revisions = new Samples()
  readonly #errors = new Map<string, number>()
  readonly #cpu: Promise<number>
  #acknowledged = 0
  #unknown = 0

  constructor({ warmUpMs, measureMs }: Pick<LoadOptions, 'warmUpMs' | 'measureMs'>) {
    this.#began = performance.now() + warmUpMs
    this.ends = this.#began + measureMs
    this.#measureMs = measureMs
    this.#cpu = measureCpu(this.#began, this.ends)
  }

  acknowledged(revision: number | null, start: number, end: number): void {
    this.#acknowledged++
    if (revision !== null) this.#revisions.add(revision)
    if (start >= this.#began && end <= this.ends) this.#samples.add(end - start)
  }

  failed(kind: string, isUnknown: boolean): void {
    if (isUnknown) this.#unknown++
    this.#errors.set(kind, (this.#errors.get(kind) ?? 0) + 1)
  }

  async result(): Promise<LoadResult> {
    return {
      latenciesMs: this.#samples.sorted(),
      elapsedMs: this.#measureMs,
      acknowledged: this.#acknowledged,
      unknown: this.#unknown,
      errors: this.#errors,
      revisions: this.#revisions.sorted(),
      clientCpu: await this.#cpu,
    }
  }
}

export async function runLoad(options: LoadOptions): Promise<LoadResult> {
  const tally = new Tally(options)
  let next = 0
  const worker = async () => {
    while (performance.now() < tally.ends) {
      const start = performance.now()
      try {
        tally.acknowledged(await options.operation(next++), start, performance.now())
      } catch (error) {
        if (!(error instanceof ClientError)) throw error
        tally.failed(error.kind, error.kind === 'Indeterminate')
      }
    }
  }
  await Promise.all(Array.from({ length: options.concurrency }, worker))
  return await tally.result()
}

async function measureCpu(from: number, to: number): Promise<number> {
  await sleep(Math.max(0, from - performance.now()))
  const before = process.cpuUsage()
  const at = performance.now()
  await sleep(Math.max(0, to - at))
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1_000 / (performance.now() - at)
}

/** Stores many numbers without an object for each. */
class Samples {
  #values = new Float64Array(1024)
  #count = 0

  add(value: number): void {
    if (this.#count === this.#values.length) {
      const more = new Float64Array(2 * this.#count)
      more.set(this.#values)
      this.#values = more
    }
    this.#values[this.#count++] = value
  }

  sorted(): Float64Array {
    return this.#values.slice(0, this.#count).sort()
  }
}

/** Returns the value at the fraction `share` of a sorted array, or 0 if the array is empty. */
export function percentile(sorted: Float64Array, share: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? 0
}

/** Whether a value occurs twice. Expects sorted values. */
export function hasRepeats(sorted: Float64Array): boolean {
  for (let i = 1; i < sorted.length; i++) if (sorted[i] === sorted[i - 1]) return true
  return false
}
