import { availableParallelism } from 'node:os'
import { defineConfig, type TestUserConfig } from 'vitest/config'
import { bundles } from './test/support/build.js'
import { COMPILED, compiled } from './test/support/compiled.js'
import { CountReporter } from './test/support/count-reporter.js'

/** No test takes a minute on a machine of its own; on a busy one some do. */
const STUCK_MS = 300_000
/** One file after the other would leave a core to itself while a test waits for a process, a timer or a socket. */
const FILES_MORE_THAN_CORES = 1
/** As many clusters as a machine of two cores has room for. */
const CLUSTERS = 2

/** The projects of test/unit. */
const UNIT = ['unit', 'whole-nodes']
/** The part of test/process that `npm test` runs: real clusters of each protocol. */
const FIRST_STEPS = ['test/process/{dev,terminal}.test.ts']
/** These replace the timers of their process, so they share no worker with tests that use real ones. */
const WHOLE_NODES = ['test/unit/self-test/nodes/*.test.ts']
/** Checks latencies, so nothing else may run beside it. */
const CHECK_PERF = ['test/suites/interop/check-perf.test.ts']
/** The documented recoveries that the tutorial's cluster cannot show: a halted 0.6.0, and a custom machine. */
const PBFT_RECOVERIES = ['test/process/{pbft-malformed-batch,embedded-backups}.test.ts']

const command = process.argv.slice(2).join(' ')
/** V8's background threads take a third of the CPU time, which short tests do not earn back. */
const QUICK_FLAGS = command.includes('!slow') ? ['--no-turbo-inlining', '--single-threaded-gc'] : []

const shared: TestUserConfig = {
  deps: { interopDefault: false },
  server: { deps: { external: [COMPILED] } },
  setupFiles: [
    'test/support/equal-bytes.ts',
    'test/support/property-seed.ts',
    'test/support/unstub.ts',
  ],
  tags: [
    { name: 'slow', description: 'Takes half a second or more. `npm test` leaves it out.' },
    {
      name: 'long',
      description: 'A process test of ten seconds or more. Only `.ci/long` runs it.',
    },
    { name: 'timed', description: 'Fails if the machine is too slow. Only `.ci/long` runs it.' },
  ],
  // The default is a second, in which a busy machine may do nothing for a test.
  expect: { poll: { timeout: 20_000 } },
  testTimeout: STUCK_MS,
  hookTimeout: STUCK_MS,
  maxWorkers: 1,
}

const sharedWorkers: TestUserConfig = {
  // Most of what a test makes dies young.
  execArgv: ['--max-semi-space-size=32', ...QUICK_FLAGS],
  // Nothing in a module changes once it is loaded: a worker loads each once, for all of its files.
  isolate: false,
}

/** Each has the tests in the folder of its name, unless it says otherwise. They run in this order. */
const PROJECTS: Record<string, TestUserConfig> = {
  unit: {
    ...sharedWorkers,
    exclude: WHOLE_NODES,
    maxWorkers: availableParallelism() + FILES_MORE_THAN_CORES,
  },
  'whole-nodes': { ...sharedWorkers, include: WHOLE_NODES, maxWorkers: availableParallelism() },
  'first-steps': { include: FIRST_STEPS, isolate: false, maxWorkers: CLUSTERS },
  // Each file has a process of its own, as some move the clock or block the event loop.
  process: { exclude: FIRST_STEPS, maxWorkers: CLUSTERS },
  alone: {},
}

/** The projects in test/suites. Each runs only if the command names it or its folder. */
const SUITES: Record<string, typeof PROJECTS> = {
  chaos: { chaos: {} },
  soak: { soak: { disableConsoleIntercept: true } },
  'take-over': { 'take-over': { disableConsoleIntercept: true } },
  archive: { archive: {} },
  browser: { browser: {} },
  grpc: { grpc: {} },
  parties: { parties: { bail: 1, include: ['test/suites/parties/*.test.ts', ...PBFT_RECOVERIES] } },
  migrations: { migrations: {} },
  proxies: { proxies: {} },
  model: { model: { disableConsoleIntercept: true } },
  contract: { contract: { maxConcurrency: CLUSTERS } },
  troubles: { troubles: { maxWorkers: CLUSTERS } },
  interop: {
    interop: { exclude: CHECK_PERF, maxWorkers: CLUSTERS },
    'interop-perf': { include: CHECK_PERF },
  },
}

const maxWorkers = /--max-?workers[ =](\S+)/i.exec(command)?.[1]
const named = Object.entries(SUITES).filter(([name]) =>
  new RegExp(`(--project[ =]|test/suites/)${name}`).test(command),
)

export default defineConfig({
  test: {
    reporters: ['default', new CountReporter(named[0]?.[0])],
    coverage: {
      provider: 'custom',
      customProviderModule: 'test/support/coverage.mjs',
      // The report has the files of src, to which the source maps of these lead.
      include: ['dist/**/*.js'],
      exclude: ['dist/{gen,modules,web}/**'],
      reporter: ['text-summary', 'html', 'lcovonly'],
      reportOnFailure: true,
    },
    globalSetup: 'test/support/build.ts',
    projects: [PROJECTS, ...named.map(([, projects]) => projects)]
      .flatMap((projects) => Object.entries(projects))
      .map(([name, own], groupOrder) => ({
        // The tests of `alone` mock modules, which Vitest can do only in code that it loads itself.
        plugins: name === 'alone' ? [] : [compiled, bundles(UNIT.includes(name) ? 'used' : 'all')],
        test: {
          ...shared,
          name,
          include: [`${name in SUITES ? 'test/suites' : 'test'}/${name}/**/*.test.ts`],
          sequence: { groupOrder },
          ...own,
          // A project's own value would override the flag.
          ...(maxWorkers !== undefined && 'maxWorkers' in own && { maxWorkers }),
        },
      })),
  },
})
