import { appendFileSync } from 'node:fs'

/** Hands a row of results to bench/figures.mjs, if that has started this bench. */
export function report(row) {
  const file = process.env.BENCH_REPORT
  if (file !== undefined) appendFileSync(file, `${JSON.stringify(row)}\n`)
}

export function median(numbers) {
  return numbers.toSorted((a, b) => a - b)[Math.floor(numbers.length / 2)]
}
