// The entry points of the library, as package.json lists them. `quorate/client` is src/client/index.ts.
import { readFileSync } from 'node:fs'
import { dirname, join, posix, resolve } from 'node:path'

const root = resolve(import.meta.dirname, '..')
const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))

/** For example `{ name: 'client', specifier: 'quorate/client', module: 'client/index' }`. */
export const ENTRY_POINTS = Object.keys(exports)
  .filter((path) => exports[path].types !== undefined)
  .map((path) => ({
    name: path === '.' ? 'index' : posix.basename(path),
    specifier: posix.join('quorate', path),
    module: posix.relative('dist/types', exports[path].require.types).replace('.d.ts', ''),
  }))

/** The compiled file of each name, as the bundler takes them. */
export const LIBRARY = Object.fromEntries(
  ENTRY_POINTS.map(({ name, module }) => [name, join(root, 'dist', `${module}.js`)]),
)

/**
 * `quorate/machine` is bundled alone. A shared chunk would either make its callers load server code, or add files to
 * the startup of every node. It shares no public class with the other entry points.
 */
const { machine, ...others } = LIBRARY
export const STANDALONE = { machine }
export const SHARING = others

const IMPORT = /(?:from |import\(|import )['"](\.[^'"]+)\.js['"]/g

/** Returns the text of each declaration file that they lead to, by its path in dist. */
export function readDeclarations() {
  const files = new Map()
  const paths = new Set(ENTRY_POINTS.map(({ module }) => `${module}.d.ts`))
  for (const path of paths) {
    const text = readFileSync(join(root, 'dist', path), 'utf8')
    files.set(path, text)
    for (const [, module] of text.matchAll(IMPORT)) paths.add(join(dirname(path), `${module}.d.ts`))
  }
  return files
}
