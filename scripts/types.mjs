// A step of `npm run build`: copies the declarations that the entry points lead to into dist/types. They are marked as
// CommonJS, because an ES module may import those of CommonJS, but not the other way round.
import { resolve } from 'node:path'
import { replaceFolder } from './bundles.mjs'
import { readDeclarations } from './entry-points.mjs'

replaceFolder(resolve(import.meta.dirname, '../dist/types'), [
  ['package.json', '{ "type": "commonjs" }\n'],
  ...readDeclarations(),
])
