/** Chooses the planted bugs that are judged for every change. */
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import type { CaughtBy, Named } from './mutant.js'

const BUGS_MAX = 40
const COMMITS_MAX = 30

/**
 * Returns uncommitted files, then those of the last commits, the newest first. Without git there are none. The
 * oldest commit of a shallow clone is left out, since it seems to add every file.
 */
export function changedFiles(cwd: string): string[] {
  return ['diff HEAD', `log -${COMMITS_MAX} --min-parents=1 --format=`].flatMap((command) => {
    const args = [...command.split(' '), '--name-only', '--relative']
    const { status, stdout } = spawnSync('git', args, { cwd, encoding: 'utf8' })
    return status === 0 ? stdout.split('\n').filter(Boolean) : []
  })
}

/** Bugs in changed files come first. The hash of the name spreads the others over all subjects. */
export function sample(mutants: readonly Named[], changed: readonly string[]): Named[] {
  return mutants
    .map((mutant) => {
      const at = changed.indexOf(`src/${mutant.file}`)
      const hash = createHash('sha256').update(mutant.name).digest()
      return { mutant, age: at === -1 ? changed.length : at, hash }
    })
    .sort((a, b) => a.age - b.age || a.hash.compare(b.hash))
    .slice(0, BUGS_MAX)
    .map(({ mutant }) => ({ ...mutant, caughtBy: quickest(mutant.caughtBy) }))
}

/** A test is quick and needs no luck. A bug without one is not rare, so a few seeds catch it. */
function quickest(all: CaughtBy): CaughtBy {
  const { test, mode, world } = all
  if (test) return { test }
  if (mode) return { mode }
  return world ? { world } : all
}
