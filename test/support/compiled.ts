/**
 * Tests run the compiled code that is shipped: `src/x.js` in their imports is `dist/x.js`. Node loads it directly,
 * which is faster than a transformation by Vite.
 */
import { dirname, resolve, sep } from 'node:path'

const ROOT = resolve(import.meta.dirname, '../..')
const SRC = resolve(ROOT, 'src')
const DIST = resolve(ROOT, 'dist')

export const COMPILED: RegExp = /[\\/]dist[\\/]/

export const compiled = {
  name: 'compiled',
  enforce: 'pre' as const,
  resolveId(id: string, importer: string | undefined): string | null {
    if (importer === undefined || !id.startsWith('.')) return null
    const file = resolve(dirname(importer), id)
    return file.startsWith(SRC + sep) ? file.replace(SRC, DIST) : null
  },
}
