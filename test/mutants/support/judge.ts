/** Plants bugs in copies of the build, and runs whatever has to catch each. */
import { join } from 'node:path'
import type { Vitest } from 'vitest/node'
import { bySeeds, type Search } from './by-seeds.js'
import { byTest, runTests, startVitest, type TestOutcome } from './by-test.js'
import { byTwins, byWorld } from './by-worlds.js'
import type { Named, NamedTest, Verdict } from './mutant.js'
import { Simulator } from './simulator.js'
import { Tree } from './tree.js'

interface Options extends Search {
  /** An empty folder for the copies. */
  readonly dir: string
  readonly jobs: number
  report(mutant: Named, verdicts: readonly Verdict[], ms: number): void
}

export async function judgeAll(mutants: readonly Named[], options: Options): Promise<void> {
  const queue = [...mutants]
  const tests = mutants.flatMap(({ caughtBy }) => caughtBy.test ?? [])
  const unchanged = new Simulator(new Tree(join(options.dir, 'unchanged')).root)
  const unchangedFiles = new Map<string, Promise<TestOutcome[]>>()

  /** Without a bug each file runs once, for all of its tests that are named. */
  function runUnchanged(vitest: Vitest, { file }: NamedTest): Promise<TestOutcome[]> {
    const outcomes = unchangedFiles.get(file) ?? runTests(vitest, file, tests)
    unchangedFiles.set(file, outcomes)
    return outcomes
  }

  async function judge(mutant: Named, tree: Tree, vitest: Vitest): Promise<Verdict[]> {
    const { mode, rare = false, test, world, twins } = mutant.caughtBy
    const without = test ? await runUnchanged(vitest, test) : []
    return await tree.withBug(mutant, async () => {
      const verdicts: Verdict[] = []
      if (mode) {
        const planted = new Simulator(tree.root)
        const { passed, line } = await bySeeds({ planted, unchanged }, mode, options)
        planted.close()
        verdicts.push({ passed: passed || rare, line: rare ? `${line} (rare)` : line })
      }
      if (test) verdicts.push(byTest(test, without, await runTests(vitest, test.file, [test])))
      if (world) verdicts.push(await byWorld(tree.root, world))
      if (twins) verdicts.push(await byTwins(tree.root))
      return verdicts
    })
  }

  async function work(job: number): Promise<void> {
    const tree = new Tree(join(options.dir, `job-${job}`))
    const vitest = await startVitest(tree.root)
    for (let mutant = queue.shift(); mutant !== undefined; mutant = queue.shift()) {
      const began = performance.now()
      const verdicts = await judge(mutant, tree, vitest).catch((error) => [
        { passed: false, line: String(error) },
      ])
      options.report(mutant, verdicts, performance.now() - began)
    }
    await vitest.close()
  }

  const length = Math.min(options.jobs, mutants.length)
  await Promise.all(Array.from({ length }, (_, job) => work(job)))
  unchanged.close()
}
