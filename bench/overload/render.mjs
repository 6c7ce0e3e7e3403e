// Writes the plot and the table of the section "Overload" of the performance page.
import { readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { rowOf } from '../figures/cells.mjs'
import { duration, paragraph, table, withBlock } from '../figures/markdown.mjs'
import { median } from '../support/report.mjs'
import { combinations, isCpuBound, MATRIX, SYSTEMS } from './matrix.mjs'
import { plot } from './plot.mjs'
import { percent } from './results.mjs'

const PLOT_FILE = 'overload.svg'
const LOAD_MAX = Math.max(...MATRIX.load)

const sum = (numbers) => numbers.reduce((total, one) => total + one, 0)
const countOf = (points, outcome) => sum(points.map((point) => point[outcome].count))
const highest = (cell) => (points) => cell(points.filter(({ load }) => load === LOAD_MAX))

/** The cell of each row, from the points of one system. */
const ROWS = {
  'throughput at the limit': (points) =>
    spread('throughput', percent, Math.min)(points.filter(({ load }) => load === 1)),
  [`throughput at ${LOAD_MAX} times the limit`]: highest(spread('throughput', percent, Math.min)),
  'the same, with writes that commit after their timeout': highest(
    spread('committed', percent, Math.min),
  ),
  'bytes sent at that load, relative to the minimum': highest(
    spread('amplification', (ratio) => ratio.toFixed(2), Math.max),
  ),
  'calls rejected at that load': highest(calls('rejected')),
  'calls timed out at that load': highest(calls('timedOut')),
  'calls with another error at that load': highest(calls('failed')),
  'time to drain after that load': highest(spread('drainMs', duration, Math.max)),
  'small write after the drain': highest(spread('drainedWriteMs', duration, Math.max)),
  'small write before any load': highest(spread('idleWriteMs', duration, Math.max)),
  'elections or view changes, total of all loads': (points) =>
    sum(points.map(({ elections }) => elections)),
}

/** Throws if a point of the matrix is missing, so that a partial run cannot pass for a whole one. */
export function render(results, page) {
  const points = combinations(MATRIX).map((fields) => rowOf(results, { ...fields, checkout: null }))
  const columns = MATRIX.system.map((system) => points.filter((point) => point.system === system))
  const distinct = (key) => [...new Set(points.flatMap((point) => point[key] ?? []))].join(' or ')
  const cpuBound = points.filter(isCpuBound).length
  const block = [
    `![Throughput against offered load, for each link and value size](${PLOT_FILE})`,
    table(
      [
        'median (worst) of all configurations',
        ...MATRIX.system.map((system) => SYSTEMS[system].label),
      ],
      Object.entries(ROWS).map(([label, cell]) => [label, ...columns.map(cell)]),
    ),
    paragraph(`Measured for ${distinct('seconds')} s a point with etcd ${distinct('etcdVersion')}, ${distinct('machine')}.
      ${cpuBound > 0 ? `The CPU was saturated in ${cpuBound} of ${points.length} points.` : ''}`),
  ]
  writeFileSync(page, withBlock(readFileSync(page, 'utf8'), 'saturated-links', block.join('\n\n')))
  writeFileSync(join(dirname(page), PLOT_FILE), plot(points))
}

/** A null is a drain or write that did not succeed, which is worse than any time. */
function spread(key, format, worst) {
  const show = (value) => (Number.isFinite(value) ? format(value) : 'failed')
  return (points) => {
    const values = points.map((point) => point[key] ?? Infinity)
    return `${show(median(values))} (${show(worst(...values))})`
  }
}

function calls(outcome) {
  return (points) => {
    const times = points.flatMap((point) => point[outcome].p50Ms ?? [])
    if (times.length === 0) return 'none'
    const all = sum(
      ['acknowledged', 'rejected', 'timedOut', 'failed'].map((one) => countOf(points, one)),
    )
    const share = percent(countOf(points, outcome) / all)
    return `${share}, after ${duration(median(times))} (${duration(Math.max(...times))})`
  }
}
