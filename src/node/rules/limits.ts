/** Validates a node's timing and size limits, and fills in their defaults. */
import { inspect } from 'node:util'
import {
  DEFAULT_LIMITS,
  DEFAULT_SLOW,
  DEFAULT_TIMING,
  type NodeLimits,
  RECORDER_BYTES_MAX,
  type SlowWork,
  type Timing,
  tickOf,
} from '../config.js'
import type { Retention } from '../data/auto-compaction.js'
import {
  invalidSetting,
  type RawSettings,
  type SettingsSource,
  withDefaults,
} from './raw-settings.js'

/**
 * Maximum size of a command. With its framing it still fits into a message between members
 * (COMMUNICATOR_LIMITS); a larger one could never be committed and would block the log behind it.
 */
export const REQUEST_BYTES_MAX: number = 6 * 1024 * 1024
const RECORDER_BYTES_MIN = 64 * 1024

export function timingOf({ timing }: RawSettings, caller: SettingsSource): Timing {
  const { heartbeatMs, electionTimeoutMs } = withDefaults(DEFAULT_TIMING, timing)
  const tickMs = timing?.tickMs ?? tickOf(heartbeatMs)
  if (!(tickMs >= 1 && heartbeatMs >= tickMs))
    throw invalidSetting(
      `--heartbeat-interval: expected at least a tick of 1 ms or more, got ${heartbeatMs} ms and ticks of ${tickMs} ms`,
    )
  if (!(electionTimeoutMs > heartbeatMs))
    throw invalidSetting(
      `--election-timeout: expected more than the heartbeat interval of ${heartbeatMs} ms, got ${electionTimeoutMs} ms; ten times as long is usual`,
    )
  if (electionTimeoutMs < 5 * heartbeatMs)
    caller.warn(
      `an election timeout of ${electionTimeoutMs} ms is less than five heartbeats of ${heartbeatMs} ms: expect needless elections`,
    )
  return { electionTimeoutMs, heartbeatMs, tickMs }
}

/**
 * Validates the limits, and fills in defaults. As in etcd, 0 selects the default for some of them,
 * and a negative quota means no quota.
 */
export function limitsOf(asked: RawSettings): NodeLimits {
  const limits = withDefaults(DEFAULT_LIMITS, asked.limits)
  const { requestBytesMax, recorderBytes = 0, quotaBytes } = limits
  if (!(requestBytesMax >= 1 && requestBytesMax <= REQUEST_BYTES_MAX))
    throw invalidSetting(
      `limits.requestBytesMax: expected 1 to ${REQUEST_BYTES_MAX}, got ${requestBytesMax}: a larger one reaches no peer`,
    )
  if (!isRecorderSize(recorderBytes))
    throw invalidSetting(
      `--recorder-bytes: expected 0, or a number of bytes from ${RECORDER_BYTES_MIN} to ${RECORDER_BYTES_MAX}, got ${recorderBytes}`,
    )
  // Keep fewer entries than lie between two snapshots, or a snapshot could drop none.
  const keepEntriesMax = Math.ceil(limits.snapshotEntries / 2)
  return {
    ...limits,
    keepEntries: Math.min(limits.keepEntries || DEFAULT_LIMITS.keepEntries, keepEntriesMax),
    streamsPerConnectionMax:
      limits.streamsPerConnectionMax || DEFAULT_LIMITS.streamsPerConnectionMax,
    watchProgressMs: limits.watchProgressMs || DEFAULT_LIMITS.watchProgressMs,
    quotaBytes: quotaBytes !== null && quotaBytes < 0 ? null : quotaBytes,
    autoCompaction: retentionOf(limits.autoCompaction),
  }
}

export function slowThresholdsOf({ slow }: RawSettings): SlowWork {
  return {
    applyMs: slow?.applyMs || DEFAULT_SLOW.applyMs,
    requestMs: slow?.requestMs || DEFAULT_SLOW.requestMs,
  }
}

function isRecorderSize(bytes: number): boolean {
  if (bytes === 0) return true
  return Number.isInteger(bytes) && bytes >= RECORDER_BYTES_MIN && bytes <= RECORDER_BYTES_MAX
}

/**
 * Validates the compaction retention. Rejects a bare number instead of guessing whether it means
 * hours, ms or revisions, because a wrong guess would compact history away.
 */
function retentionOf(given: Retention | null): Retention | null {
  if (!given) return null
  const kept = given.mode === 'revision' ? given.revisions : given.ms
  if (kept >= 0) return given
  throw invalidSetting(
    `--auto-compaction-retention: expected { mode: 'periodic', ms } or { mode: 'revision', revisions }, got ${inspect(given)}`,
  )
}
