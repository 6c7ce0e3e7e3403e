// A step of `npm run build`: the library for CommonJS projects (dist/commonjs), such as Jest's tests. Its JavaScript is bundled, since
// some packages that it uses are ES modules only. Its types are copies, since TypeScript takes the kind of a module from the nearest
// package.json.
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { bundle, replaceFolder } from './bundles.mjs'

const dist = resolve(import.meta.dirname, '../dist')
const input = {
  index: join(dist, 'index.js'),
  client: join(dist, 'client/index.js'),
  tables: join(dist, 'tables/index.js'),
  check: join(dist, 'check/index.js'),
  sim: join(dist, 'sim/index.js'),
}

const output = await bundle(input, { chunkFileNames: 'shared-[name].js' })

replaceFolder(join(dist, 'commonjs'), output, (dir) => {
  writeFileSync(join(dir, 'package.json'), '{ "type": "commonjs" }\n')
  const types = new Set(Object.values(input).map((file) => file.replace(/\.js$/, '.d.ts')))
  for (const file of types) {
    const copy = join(dir, 'types', relative(dist, file))
    mkdirSync(dirname(copy), { recursive: true })
    copyFileSync(file, copy)
    for (const [, to] of readFileSync(file, 'utf8').matchAll(
      /(?:from |import\()['"](\.[^'"]+)\.js['"]/g,
    ))
      types.add(resolve(dirname(file), `${to}.d.ts`))
  }
})
