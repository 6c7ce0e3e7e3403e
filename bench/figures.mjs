// `npm run figures -- [SECTION...] [--trial]`: runs the benches, and writes the tables of docs/reference/performance.md and the
// summary in the README. A section that fails keeps its old figures. Linux.
//
// `--trial` only shows that everything works: it uses tiny sizes, and writes to copies of the pages.
// `--readme` measures nothing: it rewrites the README's summary from the recorded results.
import { copyFileSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { blocksOf, paragraph, withBlock } from './figures/markdown.mjs'
import { withSummary } from './figures/readme.mjs'
import { runBench } from './figures/run.mjs'
import { SECTIONS } from './figures/sections.mjs'
import { describeMachine, installTools, newestEtcd, ROOT } from './figures/setup.mjs'

const words = process.argv.slice(2)
const isTrial = words.includes('--trial')
const named = words.filter((word) => word !== '--trial')
const known = Object.keys(SECTIONS)
const names = named.length > 0 ? named : known
const [page, readme] = pagesToWrite()
if (words.includes('--readme')) {
  writeSummary()
  process.exit(0)
}
for (const name of names) {
  if (!known.includes(name)) refuse(`no section ${name}; there are ${known.join(', ')}`)
  if (!blocksOf(readFileSync(page, 'utf8')).includes(name))
    refuse(`${page} has no block from "<!-- figures: ${name} -->" to "<!-- figures: end -->"`)
}
// The handlers of `exit` then end the bench that runs.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(1))

installTools()
const etcd = newestEtcd()
const machine = await describeMachine()
console.log(`etcd ${etcd.version}, ${machine}`)
const outcomes = []
for (const name of names) {
  console.log(`\n== ${name}`)
  const from = performance.now()
  let outcome = 'written'
  try {
    await measure(name)
  } catch (error) {
    console.error(error)
    outcome = `failed: ${error.message}`
    process.exitCode = 1
  }
  const seconds = ((performance.now() - from) / 1_000).toFixed(0)
  outcomes.push(`${name.padEnd(12)} ${seconds.padStart(5)} s  ${outcome}`)
}
console.log(['', ...outcomes, '', page, readme].join('\n'))

async function measure(name) {
  const { benches, render, isWithoutEtcd, minutesMax } = SECTIONS[name]
  const commands = benches.map(({ full, trial }) => (isTrial ? trial : full))
  const results = []
  for (const command of commands) results.push(await runBench(command, etcd.folder, minutesMax))
  const { body } = render(results)
  const failed = results.flat().reduce((sum, { errors = 0 }) => sum + errors, 0)
  const method = paragraph(`
    Measured with ${isWithoutEtcd ? '' : `etcd ${etcd.version},`} ${machine}.
    ${failed > 0 ? `${failed} requests failed and are not counted.` : ''}`)
  const listing = commands.map((command) => `    node bench/${command}`).join('\n')
  write(page, name, [...body, method, listing].join('\n\n'))
  writeSummary()
}

function writeSummary() {
  writeFileSync(readme, withSummary(readFileSync(readme, 'utf8'), readFileSync(page, 'utf8')))
}

function write(file, name, text) {
  writeFileSync(file, withBlock(readFileSync(file, 'utf8'), name, text))
}

function pagesToWrite() {
  const files = [join(ROOT, 'docs/reference/performance.md'), join(ROOT, 'README.md')]
  if (!isTrial) return files
  const folder = mkdtempSync(join(tmpdir(), 'quorate-figures-'))
  return files.map((file) => {
    const copy = join(folder, basename(file))
    copyFileSync(file, copy)
    return copy
  })
}

function refuse(message) {
  console.error(`figures: ${message}`)
  process.exit(2)
}
