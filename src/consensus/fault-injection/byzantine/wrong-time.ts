/** A faulty replica that tries to expire leases early by falsifying its batches' timestamps. */
import { EARLY_MS_MAX, LATE_MS_MAX } from '../../time-bounds.js'
import type { Behaviour } from './faulty-replica.js'

const CYCLE_MS = 16_000
const FAR_MS = 60_000
/** The fraction of the allowed clock skew to use, so that most backups still accept the time. */
const SHARE = 0.8

/**
 * Cycles the clock through three phases: a minute behind, swinging between both skew limits, then a
 * minute ahead. The phases follow the real clock, so several such replicas vote for each other's
 * proposals.
 */
export const wrongTime = (): Behaviour => ({
  clock: (now) => {
    const phase = (now % CYCLE_MS) / CYCLE_MS
    if (phase < 1 / 4) return now - FAR_MS
    if (phase >= 7 / 8) return now + FAR_MS
    return now + SHARE * EARLY_MS_MAX - (now % (SHARE * (EARLY_MS_MAX + LATE_MS_MAX)))
  },
})
