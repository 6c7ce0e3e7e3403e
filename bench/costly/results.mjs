// The points of the benchmark of costly callers: their lines on the terminal, and their table on the performance page.
import { readFileSync, writeFileSync } from 'node:fs'
import { rowOf } from '../figures/cells.mjs'
import { duration, number, paragraph, table, withBlock } from '../figures/markdown.mjs'
import { LOADS } from './loads.mjs'
import { KILLED_AT_MIB, RECOVERY_MS_MAX } from './point.mjs'

export const SYSTEMS = { etcd: 'etcd', quorate: 'Quorate' }

const COLUMNS = {
  "modest client's errors": ({ errors, calls }) => `${number(errors)} of ${number(calls)}`,
  'leases lost': ({ leasesLost }) => leasesLost,
  'its p99': ({ p99Ms }) => duration(p99Ms),
  'costly calls served': ({ served }) => number(served),
  'peak memory': ({ peakMiB, isKilled }) =>
    isKilled ? `over ${number(KILLED_AT_MIB / 1_024)} GiB` : `${number(peakMiB)} MiB`,
  'time to recover': ({ recoveryMs, isKilled }) => {
    if (isKilled) return 'killed'
    return recoveryMs === null ? `over ${duration(RECOVERY_MS_MAX)}` : duration(recoveryMs)
  },
}

export function isSamePoint(a, b) {
  return a.load === b.load && a.system === b.system && a.scale === b.scale
}

export function describePoint(point) {
  const cells = Object.entries(COLUMNS).map(([label, cell]) => `${label}: ${cell(point)}`)
  return `--load ${point.load} --system ${point.system}\n    ${cells.join('; ')}`
}

/** Throws if a point is missing, so that a partial run cannot pass for a whole one. */
export function render(results, page) {
  const points = Object.keys(LOADS).flatMap((load) =>
    Object.keys(SYSTEMS).map((system) => rowOf(results, { load, system, scale: 1 })),
  )
  const rows = points.map((point) => [
    `${LOADS[point.load].label}, ${SYSTEMS[point.system]}`,
    ...Object.values(COLUMNS).map((cell) => cell(point)),
  ])
  const distinct = (key) => [...new Set(points.flatMap((point) => point[key] ?? []))].join(' or ')
  const block = [
    table(['load', ...Object.keys(COLUMNS)], rows),
    paragraph(`Measured with etcd ${distinct('etcdVersion')}, ${distinct('machine')}.`),
  ]
  writeFileSync(page, withBlock(readFileSync(page, 'utf8'), 'costly-callers', block.join('\n\n')))
}
