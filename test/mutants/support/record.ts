/** Writes the results of a search into seeds.ts. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Named } from './mutant.js'

export function recordSeeds(repository: string, mutants: readonly Named[]): void {
  const path = join(repository, 'test', 'mutants', 'support', 'seeds.ts')
  const [head] = readFileSync(path, 'utf8').split(/(?<== \{\n)/)
  const rows = mutants
    .filter(({ seed }) => seed !== null)
    .map(
      ({ name, seed, caughtBy, needsFaults }) =>
        `  '${name}': [${seed}, '${caughtBy}', ${needsFaults}],\n`,
    )
  writeFileSync(path, `${head}${rows.join('')}}\n`)
}
