/** Formats the results of measurements. */
import { execFileSync } from 'node:child_process'
import { availableParallelism } from 'node:os'
import type { StatusResponse } from '../../gen/quorate/v1/quorate.js'
import { PACKAGE } from '../entry.js'
import { type LoadResult, percentile } from './load.js'

export interface NodeWalUsage {
  readonly name: string
  /** The node's WAL syncs and bytes during the measurement, or null if it does not count them. */
  readonly fdatasyncs: number | null
  readonly walBytes: number | null
}

export interface Measurement {
  readonly name: string
  readonly opsPerSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
  readonly errors: number
  readonly acknowledged: number
  readonly unknown: number
  /** Increase of the store's revision, or null if nothing is written. */
  readonly revisions: number | null
  readonly clientCpu: number
  readonly nodes: readonly NodeWalUsage[]
}

export function toMeasurement(
  name: string,
  result: LoadResult,
  revisions: number | null,
  nodes: readonly NodeWalUsage[],
): Measurement {
  return {
    name,
    opsPerSecond: Math.round(result.latenciesMs.length / (result.elapsedMs / 1_000)),
    p50Ms: round(percentile(result.latenciesMs, 0.5)),
    p99Ms: round(percentile(result.latenciesMs, 0.99)),
    errors: [...result.errors.values()].reduce((sum, count) => sum + count, 0),
    acknowledged: result.acknowledged,
    unknown: result.unknown,
    revisions,
    clientCpu: round(result.clientCpu),
    nodes,
  }
}

export function walUsageBetween(
  before: readonly StatusResponse[],
  after: readonly StatusResponse[],
): NodeWalUsage[] {
  return after.map((status, i) => {
    const difference = (name: string) => {
      const end = counter(status, name)
      const start = before[i] === undefined ? null : counter(before[i], name)
      return end === null || start === null ? null : end - start
    }
    return {
      name: status.name,
      fdatasyncs: difference('wal_syncs'),
      walBytes: difference('wal_bytes'),
    }
  })
}

function counter(status: StatusResponse, name: string): number | null {
  return status.counters.find((one) => one.name === name)?.value ?? null
}

function round(value: number): number {
  return Math.round(value * 1_000) / 1_000
}

export const BENCH_HEAD = [
  'name',
  'ops/s',
  'p50 ms',
  'p99 ms',
  'errors',
  'client cores',
  'fdatasyncs a node',
  'WAL MB a node',
] as const

export function benchCells(row: Measurement): string[] {
  return [
    row.name,
    row.opsPerSecond.toLocaleString('en-US'),
    row.p50Ms.toFixed(2),
    row.p99Ms.toFixed(2),
    String(row.errors),
    row.clientCpu.toFixed(2),
    row.nodes.map((node) => node.fdatasyncs ?? '?').join(' '),
    row.nodes
      .map((node) => (node.walBytes === null ? '?' : (node.walBytes / 1e6).toFixed(1)))
      .join(' '),
  ]
}

export function benchJson(results: readonly Measurement[]): Record<string, unknown> {
  return { commit: commit(), cpus: availableParallelism(), node: process.version, results }
}

/** The commit of the checkout; `unknown` in an installed package. */
function commit(): string {
  try {
    return execFileSync('git', ['rev-parse', 'HEAD'], {
      cwd: PACKAGE,
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'ignore'],
    }).trim()
  } catch {
    return 'unknown'
  }
}
