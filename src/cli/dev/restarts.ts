/**
 * The restart policy for failed nodes: backoff, and when to give up. The caller passes the time.
 */

/** The restart delay after a node's second failure. The first restart is immediate. */
const DELAY_MS_MIN = 500
const DELAY_MS_MAX = 5_000
/** Once a node has run this long, its next failure counts as the first. */
const RESET_AFTER_MS = 30_000
const DEATHS_MAX = 5
const DEATHS_WITHIN_MS = 10_000

export interface RestartState {
  delayMs: number
  /** The times of the node's last DEATHS_MAX failures, oldest first. */
  deaths: number[]
}

export function newRestartState(): RestartState {
  return { delayMs: 0, deaths: [] }
}

/** Records a node's failure. Returns the delay until its restart, or null if it fails too often. */
export function nextRestartDelay(
  restarts: RestartState,
  now: number,
  livedMs: number,
): number | null {
  if (livedMs >= RESET_AFTER_MS) {
    restarts.delayMs = 0
    restarts.deaths = []
  }
  restarts.deaths = [...restarts.deaths, now].slice(-DEATHS_MAX)
  const first = restarts.deaths[0] ?? now
  if (restarts.deaths.length === DEATHS_MAX && now - first <= DEATHS_WITHIN_MS) return null
  const delay = restarts.delayMs
  restarts.delayMs = Math.min(DELAY_MS_MAX, Math.max(DELAY_MS_MIN, delay * 2))
  return delay
}
