// Which share of a node's own lines do simulated runs load and use? Follows the imports of the compiled modules, so types do not
// count, from the start of a node and from the simulator. Generated code is left out. `--missing` lists the rest by folder.
import { readFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'

/** It only rises. */
const PERCENT_MIN = 80
/** A whole node loads these, but no run uses them: the real machine, TLS, and all that is served over HTTP/1.1. */
const UNUSED = [
  /^rpc\/(tls\/|http\/|port$|socket-stream$)/,
  /^server\/(dashboard\/(?!recent)|http\/pages|fault-service|etcd\/(shut|auto-compaction|users\/bcrypt))/,
  /^node\/(host\/(disk$|host|file-system|small-file|directory-lock)|tls|self-signed|http|dashboard|members\/force-new-cluster|byzantine-)/,
  /^crypto\/(certificate|private-file)/,
]

const root = resolve(import.meta.dirname, '..')

/** Returns the modules that this one loads, as paths below `dist` without an extension. */
function loadedBy(entry) {
  const modules = new Set([entry])
  for (const module of modules) {
    const text = readFileSync(join(root, 'dist', `${module}.js`), 'utf8')
    for (const [, path] of text.matchAll(/(?:from|import)\s*\(?\s*['"](\.[^'"]+)\.js['"]/g))
      modules.add(join(dirname(module), path).replaceAll('\\', '/'))
  }
  return [...modules].filter((module) => !module.startsWith('gen/'))
}

const linesOf = (module) =>
  readFileSync(join(root, 'src', `${module}.ts`), 'utf8').split('\n').length - 1
const sum = (modules) => modules.reduce((lines, module) => lines + linesOf(module), 0)

const ofNode = loadedBy('node/start-node')
const simulated = new Set([
  ...loadedBy('sim/index'),
  ...loadedBy('node/sim/run').filter((module) => !UNUSED.some((one) => one.test(module))),
])
const missing = ofNode.filter((module) => !simulated.has(module))
const [all, loaded] = [sum(ofNode), sum(ofNode) - sum(missing)]
const percent = (100 * loaded) / all
console.log(
  `simulated runs use ${loaded} of a node's ${all} lines: ${percent.toFixed(1)} %, at least ${PERCENT_MIN}`,
)
if (process.argv.includes('--missing'))
  for (const folder of new Set(missing.map((module) => module.split('/')[0])))
    console.log(
      `${String(sum(missing.filter((one) => one.split('/')[0] === folder))).padStart(6)} ${folder}`,
    )
process.exit(percent >= PERCENT_MIN ? 0 : 1)
