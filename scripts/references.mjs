// Writes docs/reference/cli.md and the pages in docs/reference/api, after `tsc -b`. With --check it fails on a difference.
import { createHash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { readDeclarations } from './entry-points.mjs'
import { cliPage } from './reference/cli.mjs'

const root = resolve(import.meta.dirname, '..')
const CACHE = 'dist/.api-pages.json'

const read = (path) =>
  existsSync(join(root, path)) ? readFileSync(join(root, path), 'utf8') : null

/** API Extractor takes seconds, so it runs only if a declaration, a tool or these scripts have changed. */
async function cachedApiPages() {
  const declarations = readDeclarations()
  const scripts = readdirSync(join(root, 'scripts/reference')).map(
    (name) => `scripts/reference/${name}`,
  )
  const inputs = [...declarations, ...['package-lock.json', ...scripts].map(read)]
  const hash = createHash('sha256').update(JSON.stringify(inputs)).digest('hex')
  const cached = JSON.parse(read(CACHE))
  if (cached?.hash === hash) return cached.pages
  const { apiPages } = await import('./reference/api.mjs')
  const pages = apiPages()
  writeFileSync(join(root, CACHE), JSON.stringify({ hash, pages }))
  return pages
}

for (const [path, text] of [['docs/reference/cli.md', cliPage()], ...(await cachedApiPages())]) {
  if (!process.argv.includes('--check')) writeFileSync(join(root, path), text)
  else if (read(path) !== text) {
    console.error(`${path} is not what the sources generate: npm run gen`)
    process.exitCode = 1
  }
}
