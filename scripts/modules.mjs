// A step of `npm run build`: the library for `import` in few files (dist/modules), since Node would load hundreds otherwise. It has
// the entries of package.json. They share their chunks, so a program has one copy of each class.
import { readFileSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { bundle, replaceFolder } from './bundles.mjs'

const root = resolve(import.meta.dirname, '..')
const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const input = Object.entries(exports)
  .filter(([, { types }]) => types !== undefined)
  .map(([path, entry]) => {
    const name = path === '.' ? 'index' : basename(path)
    const file = `./dist/modules/${name}.js`
    if (entry.default !== file)
      throw new Error(`package.json: the "default" of "${path}" has to be "${file}"`)
    return [name, join(root, entry.types.replace(/\.d\.ts$/, '.js'))]
  })

const names = { format: 'es', strict: false, chunkFileNames: 'shared-[name].js' }
const output = await bundle(Object.fromEntries(input), names)

// A program that bundles a client as CommonJS has no `import.meta.url`. Only nodes call this `require`, so it is made late.
const EAGER = '(() => createRequire(import.meta.url))()'
const LAZY = '(name) => createRequire(import.meta.url)(name)'
replaceFolder(
  join(root, 'dist/modules'),
  output.map(({ fileName, code, moduleIds }) => ({
    fileName,
    moduleIds,
    code: code.replace(EAGER, LAZY),
  })),
)
