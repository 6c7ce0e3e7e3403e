/** Ends a run with one line that counts its tests: `test: N passed, N failed, N skipped`. */
import { appendFileSync } from 'node:fs'
import type { SerializedError } from 'vitest'
import type { Reporter, TestCase, TestModule } from 'vitest/node'

export class CountReporter implements Reporter {
  readonly #suite: string

  constructor(suite = 'test') {
    this.#suite = suite
  }

  onTestRunEnd(modules: readonly TestModule[], outside: readonly SerializedError[]): void {
    const counts = { passed: 0, failed: 0, skipped: 0, pending: 0 }
    for (const module of modules) {
      for (const test of module.children.allTests())
        if (!isOfOtherLevel(test)) counts[test.result().state]++
      // A file that could not be loaded has no tests, but counts as a failure.
      if (module.state() === 'failed' && module.errors().length > 0) counts.failed++
    }
    const { passed, failed, skipped, pending } = counts
    // An error outside of every test fails the run as well.
    const failures = failed + pending + outside.length
    console.log(`${this.#suite}: ${passed} passed, ${failures} failed, ${skipped} skipped`)
    const { FAILED_TESTS } = process.env
    if (FAILED_TESTS === undefined) return
    const causes = [...modules.flatMap(causesIn), ...describe('outside of the tests', outside)]
    appendFileSync(FAILED_TESTS, causes.join(''))
  }
}

/** For the summary of .ci/steps.sh. */
function causesIn(module: TestModule): string[] {
  const { relativeModuleId: file, children } = module
  return [
    ...[module, ...children.allSuites()].flatMap((suite) => describe(file, suite.errors())),
    ...[...children.allTests('failed')].flatMap((test) =>
      describe(`${file} > ${test.fullName}`, test.result().errors),
    ),
  ]
}

function describe(place: string, errors: readonly SerializedError[] = []): string[] {
  return errors.map(({ stack, message }) => `${place}\n  ${(stack ?? message).slice(0, 800)}\n`)
}

/** Vitest calls a test skipped if `--tagsFilter TAG` or `!TAG` leaves it out. That would hide those that cannot run here. */
function isOfOtherLevel({ project, tags }: TestCase): boolean {
  const filters = project.config.tagsFilter ?? []
  return project.config.tags.some(({ name }) =>
    filters.includes(tags.includes(name) ? `!${name}` : name),
  )
}
