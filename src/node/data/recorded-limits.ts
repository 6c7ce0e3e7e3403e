/** The limits that `node.json` records for a command that runs the node without its program. */
import type { Retention } from '../../server/etcd/auto-compaction.js'
import type { NodeLimits } from '../config.js'

const SIZES = ['segmentBytes', 'diskReserveBytes', 'defaultQuotaBytes'] as const

export type RecordedLimits = Pick<
  NodeLimits,
  'quotaBytes' | 'autoCompaction' | 'compactWhenFull'
> & { readonly [size in (typeof SIZES)[number]]?: number }

/** Takes them from a node's limits or from JSON. Returns undefined unless quota and compaction are valid. */
export function recordedLimitsIn(value: unknown): RecordedLimits | undefined {
  const given: Readonly<Record<string, unknown>> = Object(value)
  const quotaBytes = given.quotaBytes === null ? null : amountIn(given.quotaBytes)
  const autoCompaction = given.autoCompaction === null ? null : retentionIn(given.autoCompaction)
  if (quotaBytes === undefined || autoCompaction === undefined) return undefined
  const { compactWhenFull } = given
  const sizes = SIZES.map((name) => [name, amountIn(given[name])])
  return {
    quotaBytes,
    autoCompaction,
    ...(typeof compactWhenFull === 'boolean' && { compactWhenFull }),
    ...Object.fromEntries(sizes.filter(([, bytes]) => bytes !== undefined)),
  }
}

function retentionIn(value: unknown): Retention | undefined {
  const { mode, revisions, ms } = Object(value)
  const kept = amountIn(mode === 'revision' ? revisions : ms)
  if (kept === undefined) return undefined
  return mode === 'revision' ? { mode, revisions: kept } : { mode: 'periodic', ms: kept }
}

/** JSON has no Infinity. */
export function amountIn(value: unknown): number | undefined {
  return typeof value === 'number' && value >= 0
    ? Math.min(value, Number.MAX_SAFE_INTEGER)
    : undefined
}
