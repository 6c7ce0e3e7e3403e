/**
 * Paths of the program's own entry points, for spawning child processes. They assume that this file
 * is two folders below the package root, whether compiled or bundled.
 */
import { extname } from 'node:path'
import { fileURLToPath } from 'node:url'

/** The extension of the program's files: `.js`, or `.cjs` in the bundle. */
const kind = extname(import.meta.url)

export const MAIN = fileURLToPath(new URL(`./main${kind}`, import.meta.url))
/** The entry point of the child processes that run simulator seeds. */
export const WORKER = fileURLToPath(
  new URL(kind === '.cjs' ? './worker.cjs' : './sim/worker.js', import.meta.url),
)
export const PACKAGE = fileURLToPath(new URL('../..', import.meta.url))
