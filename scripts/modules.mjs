// A step of `npm run build`: the library for `import` in few files (dist/modules), since Node would load hundreds
// otherwise. The entry points share their chunks, so a program has one copy of each class.
import { isBuiltin } from 'node:module'
import { resolve } from 'node:path'
import { bundle, replaceFolder } from './bundles.mjs'
import { ENTRY_POINTS, SHARING, STANDALONE } from './entry-points.mjs'
import { licensesOf } from './licenses.mjs'

const BUILT_IN = '\0built-in:'
/** A program that is bundled as CommonJS has no `import.meta.url`, from which rolldown would create a `require`. */
const builtInsWithoutRequire = {
  name: 'built-ins-without-require',
  resolveId: (name, _, { kind }) =>
    kind === 'require-call' && isBuiltin(name) ? BUILT_IN + name : null,
  load: (id) =>
    id.startsWith(BUILT_IN)
      ? `module.exports = process.getBuiltinModule('${id.slice(BUILT_IN.length)}')`
      : null,
}

const names = { format: 'es', strict: false, chunkFileNames: 'shared-[name].js' }
const chunks = [
  ...(await bundle(SHARING, names, [builtInsWithoutRequire])),
  ...(await bundle(STANDALONE, names)),
]
for (const { fileName, code } of chunks)
  if (code.includes('createRequire(import.meta.url)'))
    throw new Error(`${fileName} needs import.meta.url, and would fail in a CommonJS bundle`)

replaceFolder(resolve(import.meta.dirname, '../dist/modules'), [
  ...chunks.map(({ fileName, code }) => [fileName, code]),
  ...ENTRY_POINTS.map(({ name, module }) => [
    `${name}.d.ts`,
    `export * from '../types/${module}.js'\n`,
  ]),
  ['LICENSES.txt', licensesOf(chunks.flatMap((chunk) => chunk.moduleIds))],
])
