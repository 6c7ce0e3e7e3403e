/** Ends a benchmark whose cluster or load hangs. */
import { complain, EXIT } from '../errors.js'

/** The time that a result may need besides its load, for example to start a cluster. */
const OVERHEAD_MS_MAX = 120_000

/**
 * Starts the timer of one result, whose load runs for `loadMs`. The caller refreshes it after each
 * result. When it fires, the process prints the results so far and exits.
 */
export function startTimeLimit(loadMs: number, printResults: () => void): NodeJS.Timeout {
  const msMax = loadMs + OVERHEAD_MS_MAX
  return setTimeout(() => {
    printResults()
    complain(`a measurement timed out after ${msMax / 1_000} s`)
    process.exit(EXIT.unknown)
  }, msMax)
}
