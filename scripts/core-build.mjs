// A step of `npm run build`: a hash of the cores' sources, by which a recording tells whether this build can replay it.
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'

const root = resolve(import.meta.dirname, '..')
const folder = join(root, 'src/consensus')
const hash = createHash('sha256')
const files = readdirSync(folder, { recursive: true }).filter((file) =>
  /^((raft|pbft)\W.*|[\w-]+)\.ts$/.test(file),
)
// The same on every system, whatever its separators and line ends.
for (const file of files.map((one) => one.replaceAll('\\', '/')).sort())
  hash.update(`${file}\n${readFileSync(join(folder, file), 'utf8').replaceAll('\r\n', '\n')}`)

const compiled = join(root, 'dist/diagnostics/incident/build.js')
const text = `export const BUILD = '${hash.digest('hex').slice(0, 12)}';\n`
if (readFileSync(compiled, 'utf8') !== text) writeFileSync(compiled, text)
