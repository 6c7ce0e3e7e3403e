/** Runs named unit tests on a tree: `src/x.js` in their imports is the tree's `dist/x.js`. */
import { join, relative } from 'node:path'
import { createVitest, type Vitest } from 'vitest/node'
import { COMPILED, compiled } from '../../support/compiled.js'
import { REPOSITORY } from './catalog.js'
import type { NamedTest, Verdict } from './mutant.js'

const STUCK_MS = 60_000

/** A test that ran. */
export interface TestOutcome {
  readonly title: string
  /** Null if it passed. */
  readonly failure: string | null
}

export function startVitest(root: string): Promise<Vitest> {
  const resolveId = (id: string, importer: string | undefined) => {
    const built = compiled.resolveId(id, importer)
    return built === null ? null : join(root, relative(REPOSITORY, built))
  }
  return createVitest(
    'test',
    {
      config: false,
      root: REPOSITORY,
      watch: false,
      reporters: [{}],
      // Each run has a new thread, which loads the tree as it is then.
      pool: 'threads',
      maxWorkers: 1,
      strictTags: false,
      testTimeout: STUCK_MS,
      expect: { poll: { timeout: 20_000 } },
      include: ['test/unit/**/*.test.ts'],
      setupFiles: ['test/support/equal-bytes.ts'],
      deps: { interopDefault: false },
      server: { deps: { external: [COMPILED] } },
    },
    { plugins: [{ ...compiled, resolveId }] },
  )
}

/** Runs those of the tests that are in the file. Throws if something other than a test fails. */
export async function runTests(
  vitest: Vitest,
  file: string,
  tests: readonly NamedTest[],
): Promise<TestOutcome[]> {
  const path = join(REPOSITORY, 'test', 'unit', file)
  const titles = tests.filter((test) => test.file === file).map(({ title }) => escaped(title))
  const testNamePattern = new RegExp(titles.join('|'))
  const specification = vitest.getRootProject().createSpecification(path, { testNamePattern })
  const { testModules, unhandledErrors } = await vitest.runTestSpecifications([specification])
  // Vitest also reports the files of earlier runs.
  const module = testModules.find(({ moduleId }) => moduleId === path)
  const [error] = [...unhandledErrors, ...(module?.errors() ?? [])]
  if (error !== undefined) throw new Error(`${file} does not run: ${Object(error).message}`)
  return [...(module?.children.allTests() ?? [])].flatMap((test): TestOutcome[] => {
    const { state, errors } = test.result()
    const failure = state === 'failed' ? (errors[0]?.message.split('\n')[0] ?? '') : null
    return state === 'passed' || state === 'failed' ? [{ title: test.fullName, failure }] : []
  })
}

export function byTest(
  { title }: NamedTest,
  unchanged: readonly TestOutcome[],
  planted: readonly TestOutcome[],
): Verdict {
  const isNamed = (test: TestOutcome) => test.title.includes(title)
  const [without, withBug] = [unchanged, planted].map((tests) =>
    tests.find((test) => isNamed(test) && test.failure !== null),
  )
  if (!unchanged.some(isNamed)) return { passed: false, line: 'there is no such test' }
  if (without) return { passed: false, line: `its test fails without the bug: ${without.failure}` }
  if (!withBug) return { passed: false, line: 'its test passes with the bug' }
  return { passed: true, line: `its test: ${withBug.failure}` }
}

function escaped(text: string): string {
  return text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')
}
