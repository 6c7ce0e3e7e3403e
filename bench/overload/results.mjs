// The points of the overload benchmark: their JSON file, and their lines on the terminal.
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { duration, number } from '../figures/markdown.mjs'
import { isCpuBound, MATRIX } from './matrix.mjs'

export const percent = (share) => `${Math.round(100 * share)} %`

export function readPoints(file) {
  return existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : []
}

export function isSamePoint(a, b) {
  return ['checkout', ...Object.keys(MATRIX)].every((key) => a[key] === b[key])
}

/** Replaces an earlier result of the same point and checkout. */
export function mergePoint(file, point, isSame = isSamePoint) {
  const points = [...readPoints(file).filter((old) => !isSame(old, point)), point]
  writeFileSync(`${file}.tmp`, `${JSON.stringify(points, null, 2)}\n`)
  renameSync(`${file}.tmp`, file)
}

/** The options that select a ramp. */
export function optionsOf({ system, mbit, rttMs, size, via }) {
  return `--system ${system} --mbit ${mbit} --rtt ${rttMs} --size ${size} --via ${via}`
}

export function describePoint(point) {
  const time = (ms) => (ms === null ? 'FAILED' : duration(ms))
  const calls = ['acknowledged', 'rejected', 'timedOut', 'failed']
    .filter((outcome) => point[outcome].count > 0)
    .map((outcome) => `${point[outcome].count} ${outcome} (p50 ${time(point[outcome].p50Ms)})`)
  const bytes = point.amplification?.toFixed(2) ?? 'unknown'
  return `${optionsOf(point)} --load ${point.load}
    throughput ${percent(point.throughput)} of ${number(point.limit)}/s, committed ${percent(point.committed)}, bytes ${bytes}, elections ${point.elections}; ${calls.join(', ')}
    drain ${time(point.drainMs)}, next write ${time(point.drainedWriteMs)} (idle ${time(point.idleWriteMs)}); ${number(point.cores)} cores${isCpuBound(point) ? ', CPU SATURATED' : ''}`
}
