import { setTimeout as sleep } from 'node:timers/promises'

/** As long as a busy machine may take for the slowest step. */
const SECONDS_MAX = 300

/** Returns the first truthy result of `attempt`. Errors count as "not yet". */
export async function until(what, attempt) {
  let last = null
  for (const end = performance.now() + SECONDS_MAX * 1000; performance.now() < end;) {
    try {
      const result = await attempt()
      if (result) return result
    } catch (error) {
      last = error
    }
    await sleep(200)
  }
  throw new Error(`not within ${SECONDS_MAX} s: ${what}${last ? ` (${last.message})` : ''}`)
}
