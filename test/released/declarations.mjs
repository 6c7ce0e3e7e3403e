// The type declarations that a build offers to programs.
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** Entry points whose folder has another name. */
const FOLDERS = { './machine': 'define' }

/**
 * The entries of package.json, and every declaration to which they lead by path, without comments and private
 * parts.
 */
export function declarations(root) {
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const entries = Object.keys(exports)
    .filter((path) => exports[path].types !== undefined)
    .map((path) => join(FOLDERS[path] ?? path, 'index.d.ts'))
  const files = {}
  const follow = (file) => {
    if (files[file] !== undefined) return
    files[file] = readFileSync(join(root, 'dist', file), 'utf8')
      .replace(/\/\*[\s\S]*?\*\//g, '')
      .replace(/^\s*(#private|private |protected ).*;$/gm, '')
      // 0.1.0 declared its version as a literal type, which no later release could keep.
      .replace(/VERSION = "[^"]*"/, 'VERSION: string')
      .replace(/\n\s*\n/g, '\n')
    for (const [, path] of files[file].matchAll(/["'](\.[^"'\n]*)\.js["']/g))
      follow(join(dirname(file), `${path}.d.ts`))
  }
  entries.forEach(follow)
  return { entries, files }
}
