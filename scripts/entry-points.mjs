// The entry points of the library, as package.json lists them. `quorate/client` is src/client/index.ts.
import { readFileSync } from 'node:fs'
import { join, posix, resolve } from 'node:path'

const root = resolve(import.meta.dirname, '..')
const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))

/** For example `{ name: 'client', specifier: 'quorate/client', module: 'client/index' }`. */
export const ENTRY_POINTS = Object.keys(exports)
  .filter((path) => exports[path].types !== undefined)
  .map((path) => ({
    name: path === '.' ? 'index' : posix.basename(path),
    specifier: posix.join('quorate', path),
    module: posix.join(path, 'index'),
  }))

/** The compiled file of each name, as the bundler takes them. */
export const LIBRARY = Object.fromEntries(
  ENTRY_POINTS.map(({ name, module }) => [name, join(root, 'dist', `${module}.js`)]),
)
