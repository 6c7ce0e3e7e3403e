// Does a program that was written against a released version still compile? Each value that the release exported must have a type that
// fits in its place today, and each type must still be there.
import { spawnSync } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { brotliDecompressSync } from 'node:zlib'
import { declarations } from '../test/released/declarations.mjs'

const ROOT = resolve(import.meta.dirname, '..')
const RELEASED = join(ROOT, 'test/released')
const typesOf = (release) => join(RELEASED, release, 'types.json.br')
const layoutOf = (module) =>
  `<{ rows: ${module}.Table<{ n: number }, [string, number]>; jobs: ${module}.Queue<{ to: string }> }>`
const definitionOf = (module) =>
  `<{ rows: { n: number } }, { add(state: { rows: ${module}.StateMap<{ n: number }> }, key: string): Date },
    { count(state: { rows: ${module}.ReadonlyStateMap<{ n: number }> }): number }>`
/** TypeScript cannot compare conditional types of unknown arguments, so these are compared for one example. */
const TYPE_ARGUMENTS = new Map([
  ['openTables', layoutOf],
  ['simulateTables', layoutOf],
  ['testTables', layoutOf],
  ['defineMachine', definitionOf],
])

const folder = mkdtempSync(join(tmpdir(), 'quorate-types-'))
try {
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
  unpack('today', declarations(ROOT).files)
  const releases = readdirSync(RELEASED).filter((name) => existsSync(typesOf(name)))
  for (const release of releases) {
    const text = brotliDecompressSync(readFileSync(typesOf(release))).toString()
    const { entries, files } = JSON.parse(text)
    unpack(release, files)
    const programs = entries.map((entry, i) => program({ release, entry, i, files }))
    writeFileSync(join(folder, `${release}.ts`), programs.join('\n'))
  }
  const compilerOptions = {
    strict: true,
    noEmit: true,
    module: 'nodenext',
    target: 'es2023',
    skipLibCheck: true,
    types: ['node'],
  }
  const config = { compilerOptions, files: releases.map((release) => `${release}.ts`) }
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(config))
  const tsc = join(ROOT, 'node_modules/.bin/tsc')
  const run = spawnSync(tsc, ['-p', folder, '--pretty', 'false'], { encoding: 'utf8' })
  console.log(run.stdout)
  process.exitCode = run.status ?? 1
} finally {
  rmSync(folder, { recursive: true })
}

function unpack(to, files) {
  for (const [file, text] of Object.entries(files)) {
    const path = join(folder, to, file)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
  }
}

/** Uses all that one entry exported, as `export { a, type B } from './c.js'` or `export type { D } from './e.js'`. */
function program({ release, entry, i, files }) {
  const text = files[entry].replace(/export type \* from '(.*)\.js'/g, (_, module) => {
    const declared = files[join(dirname(entry), `${module}.d.ts`)]
    return `export type { ${declared.match(/(?<=^export (?:type|interface) )\w+/gm)} }`
  })
  const names = [...text.matchAll(/export (type )?\{([^}]*)\}/g)].flatMap(([, allTypes, list]) =>
    [...list.matchAll(/[^\s,][^,]*/g)].map(([one]) => ({
      name: one.trim().split(' ').at(-1),
      isType: allTypes !== undefined || one.startsWith('type '),
    })),
  )
  const from = (build) => `from './${build}/${entry.replace(/\.d\.ts$/, '.js')}'`
  const types = names.filter(({ isType }) => isType).map(({ name }) => `${name} as ${name}${i}`)
  const values = names.filter(({ isType }) => !isType)
  return [
    `import * as Then${i} ${from(release)}`,
    `import * as Now${i} ${from('today')}`,
    `import type { ${types.join(', ')} } ${from('today')}`,
    ...values.map(({ name }) => {
      const value = name + (TYPE_ARGUMENTS.get(name)?.(`Then${i}`) ?? '')
      return `{ const now: typeof Then${i}.${value} = Now${i}.${value}; void now }`
    }),
  ].join('\n')
}
