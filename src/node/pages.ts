import { dirname, join } from 'node:path'
import { resolveInstalled } from '../os/package-files.js'

/** Returns the directory with the web pages. A bundled application may lack it. */
export function pagesFolder(): string {
  return join(dirname(resolveInstalled('quorate/package.json') ?? 'quorate/'), 'dist', 'web')
}
