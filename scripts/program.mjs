// A step of `npm run build`: bundles the command line and the library for `require` (dist/program), which share their
// files. It adds V8's code cache, and the licenses of the bundled packages. See docs/internals/decisions/0040-package.md.
import { spawnSync } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { join, resolve } from 'node:path'
import { bundle } from './bundles.mjs'
import { splitByStart } from './chunks.mjs'
import { withConstants } from './constants.mjs'
import { SHARING, STANDALONE } from './entry-points.mjs'
import { licensesOf } from './licenses.mjs'

/** What runs may yet read files of the build that it was started from. */
const OLD_MS = 24 * 60 * 60 * 1000
/** What src/cli/load.ts adds to the name of a file. */
const CACHE = /\.v[^-]+-\w+\.cache$/
/** It takes a second, and many times that on a busy machine. */
const CACHE_MS_MAX = 60_000

const root = resolve(import.meta.dirname, '..')
const dir = join(root, 'dist/program')
const NAMES = { entryFileNames: '[name]-[hash].cjs', chunkFileNames: '[name]-[hash].cjs' }
const program = {
  main: join(root, 'dist/cli/main.js'),
  etcd: join(root, 'dist/cli/etcd.js'),
  worker: join(root, 'dist/cli/sim/worker.js'),
}
const chunks = [
  ...(await bundle({ ...program, ...SHARING }, { ...NAMES, codeSplitting: splitByStart() })),
  ...(await bundle(STANDALONE, NAMES)),
]
const [loader] = await bundle({ load: join(root, 'dist/cli/load.js') }, NAMES)
const entries = chunks.filter((chunk) => chunk.isEntry)

mkdirSync(dir, { recursive: true })
const texts = new Map([
  ...chunks.map(({ fileName, code }) => [fileName, withConstants(code)]),
  ['load.cjs', loader.code],
  // Last, so that whoever starts meanwhile finds what they load.
  ...entries.map(({ name, fileName }) => [
    `${name}.cjs`,
    name in program
      ? `require('./load.cjs').start(require.resolve('./${fileName}'))\n`
      : `module.exports = require('./${fileName}')\n`,
  ]),
  ['LICENSES.txt', licensesOf(chunks.flatMap((chunk) => chunk.moduleIds))],
])
for (const [name, text] of texts) write(name, text)
const files = [...texts.keys(), 'files.json', '.npmignore']
tidy(new Set(files))
write('files.json', JSON.stringify(files))
cacheCode()
// The tests compare this time with that of the sources (test/support/build.ts).
utimesSync(join(dir, 'files.json'), new Date(), new Date())

/** The program runs without a cache, too: a build in a sandbox without sockets is complete. */
function cacheCode() {
  const [server, client] = ['etcd', 'main'].map((name) => {
    const { fileName } = entries.find((entry) => entry.name === name)
    return join(dir, fileName)
  })
  // V8 accepts the code under the default flags only, and variables would configure the node.
  const env = Object.entries(process.env).filter(
    ([name]) => !/^(NODE|NOTIFY|QUORATE|ETCD)/.test(name),
  )
  const { status, stderr, error } = spawnSync(
    process.execPath,
    [join(root, 'scripts/code-cache.mjs'), server, client],
    { env: Object.fromEntries(env), encoding: 'utf8', timeout: CACHE_MS_MAX },
  )
  if (status !== 0)
    console.warn(`no code cache, so starts take longer: ${error?.message ?? stderr}`)
}

/** At once or not at all: a node that starts meanwhile reads whole files. */
function write(name, text) {
  const file = join(dir, name)
  if (existsSync(file) && readFileSync(file, 'utf8') === text) return
  const written = `${file}.${process.pid}`
  writeFileSync(written, text)
  renameSync(written, file)
}

/** What the last build had and this one has not goes a day from now. `npm pack` leaves it out at once. */
function tidy(current) {
  const list = join(dir, 'files.json')
  const last = new Set(existsSync(list) ? JSON.parse(readFileSync(list, 'utf8')) : [])
  const now = new Date()
  const old = readdirSync(dir).filter((one) => !current.has(one.replace(CACHE, '')))
  write('.npmignore', `${[...old, '*.cache'].join('\n')}\n`)
  for (const name of old) {
    const file = join(dir, name)
    if (last.has(name)) utimesSync(file, now, now)
    else if (now - statSync(file).mtimeMs > OLD_MS) rmSync(file, { force: true })
  }
}
