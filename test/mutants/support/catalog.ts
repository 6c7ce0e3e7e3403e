/** Loads the tables of bugs in a folder, with what the last search has found. */
import { readdirSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import type { Bugs, Named } from './mutant.js'
import { SEEDS } from './seeds.js'

export async function loadMutants(dir: string): Promise<Named[]> {
  const mutants = new Map<string, Named>()
  for (const file of readdirSync(dir).filter((name) => /\.[jt]s$/.test(name))) {
    const { BUGS } = (await import(pathToFileURL(`${dir}/${file}`).href)) as { BUGS: Bugs }
    for (const [name, bug] of Object.entries(BUGS)) {
      if (mutants.has(name)) throw new Error(`two bugs are named ${name}`)
      const [seed, caughtBy, needsFaults] = SEEDS[name] ?? [null, null, true]
      mutants.set(name, { ...bug, name, seed, caughtBy, needsFaults })
    }
  }
  return [...mutants.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
}
