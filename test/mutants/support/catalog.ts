/** Loads the tables of planted bugs. */
import { readdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Bugs, Named } from './mutant.js'

export const REPOSITORY: string = resolve(import.meta.dirname, '../../..')

export async function loadMutants(): Promise<Named[]> {
  const dir = join(REPOSITORY, 'test', 'mutants')
  const mutants = new Map<string, Named>()
  for (const file of readdirSync(dir).filter((name) => name.endsWith('.ts'))) {
    const url = pathToFileURL(join(dir, file)).href
    const { BUGS }: { BUGS: Bugs } = await import(/* @vite-ignore */ url)
    for (const [name, bug] of Object.entries(BUGS)) {
      if (mutants.has(name)) throw new Error(`two bugs are named ${name}`)
      mutants.set(name, { ...bug, name })
    }
  }
  return [...mutants.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
}
