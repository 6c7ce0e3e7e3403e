import { availableParallelism } from 'node:os'
import { defineConfig } from 'vitest/config'
import { COMPILED, compiled } from './test/support/compiled.js'
import { CountReporter } from './test/support/count-reporter.js'

/** No test takes a minute on a machine of its own; on a busy one some do. */
const STUCK_MS = 300_000

const shared = {
  deps: { interopDefault: false },
  server: { deps: { external: [COMPILED] } },
  setupFiles: ['test/support/equal-bytes.ts'],
  tags: [{ name: 'slow', description: 'Takes about a second or more. `npm test` leaves it out.' }],
  // The default is a second, in which a busy machine may do nothing for a test.
  expect: { poll: { timeout: 20_000 } },
}

/** One file after the other would leave a core to itself while a test waits for a process, a timer or a socket. */
const FILES_MORE_THAN_CORES = 1
/** As many clusters as a machine of two cores has room for. */
const CLUSTERS = 2

export default defineConfig({
  test: {
    reporters: ['default', new CountReporter()],
    globalSetup: 'test/support/compiled.ts',
    projects: [
      {
        plugins: [compiled],
        test: {
          ...shared,
          name: 'unit',
          // Most of what a test makes dies young.
          execArgv: ['--max-semi-space-size=32'],
          include: ['test/unit/**/*.test.ts'],
          // Nothing in a module changes once it is loaded: a worker loads each once, for all of its files.
          isolate: false,
          maxWorkers: availableParallelism() + FILES_MORE_THAN_CORES,
          testTimeout: STUCK_MS,
          sequence: { groupOrder: 0 },
        },
      },
      {
        plugins: [compiled],
        test: {
          ...shared,
          name: 'process',
          include: ['test/process/**/*.test.ts'],
          // As above.
          isolate: false,
          maxWorkers: CLUSTERS,
          testTimeout: STUCK_MS,
          hookTimeout: STUCK_MS,
          sequence: { groupOrder: 1 },
        },
      },
      {
        test: {
          ...shared,
          // Holds a process to a time so short that nothing else may run beside it, or changes a module for itself.
          name: 'alone',
          include: ['test/alone/**/*.test.ts'],
          maxWorkers: 1,
          sequence: { groupOrder: 2 },
        },
      },
    ],
  },
})
