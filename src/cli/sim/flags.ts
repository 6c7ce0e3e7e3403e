/** Node's arguments for processes that only run the simulator. */

/**
 * Most objects of a run are short-lived, so a large young generation saves a seventh of the time.
 * Each core has a worker of its own, and a collector with several threads would slow down the
 * others.
 */
const COLLECTOR = ['--max-semi-space-size=32', '--single-threaded-gc']
/**
 * Compiler flags for Node 20, which recompiles the new callbacks of each seed. They save an eighth
 * of the time with PBFT and a third on a first seed. Later versions do not need them, and reject
 * `--interrupt-budget`.
 */
const COMPILER = process.version.startsWith('v20.')
  ? ['--always-sparkplug', '--interrupt-budget=300000']
  : []

export const SIMULATOR_FLAGS: readonly string[] = [...COLLECTOR, ...COMPILER]
