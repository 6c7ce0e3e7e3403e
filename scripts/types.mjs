// A step of `npm run build`: copies the declarations that the entry points lead to into dist/types. They are marked as
// CommonJS, because an ES module may import those of CommonJS, but not the other way round.
import { readFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { replaceFolder } from './bundles.mjs'
import { ENTRY_POINTS } from './entry-points.mjs'

const IMPORT = /(?:from |import\(|import )['"](\.[^'"]+)\.js['"]/g

const dist = resolve(import.meta.dirname, '../dist')
const files = new Map([['package.json', '{ "type": "commonjs" }\n']])
const paths = new Set(ENTRY_POINTS.map(({ module }) => `${module}.d.ts`))
for (const path of paths) {
  const text = readFileSync(join(dist, path), 'utf8')
  files.set(path, text)
  for (const [, module] of text.matchAll(IMPORT)) paths.add(join(dirname(path), `${module}.d.ts`))
}
replaceFolder(join(dist, 'types'), files)
