/** A replica that tries to cut leases short with the time of its batches. */
import { EARLY_MS_MAX, LATE_MS_MAX } from '../../time-bounds.js'
import type { Behaviour } from './faulty-replica.js'

const CYCLE_MS = 16_000
const FAR_MS = 60_000
/** Of each bound it uses this share, so that most backups accept the time. */
const SHARE = 0.8

/**
 * In turns its time is a minute behind, swings between both bounds, and is a minute ahead. The turns
 * follow the true clock, so such replicas vote for each other's proposals.
 */
export const wrongTime = (): Behaviour => ({
  clock: (now) => {
    const phase = (now % CYCLE_MS) / CYCLE_MS
    if (phase < 1 / 4) return now - FAR_MS
    if (phase >= 7 / 8) return now + FAR_MS
    return now + SHARE * EARLY_MS_MAX - (now % (SHARE * (EARLY_MS_MAX + LATE_MS_MAX)))
  },
})
