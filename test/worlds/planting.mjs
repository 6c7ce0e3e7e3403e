// A copy of the sources in which bugs can be planted, for scripts that search for them by other means than seeds.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

export const REPOSITORY = join(import.meta.dirname, '../..')

/** Calls `use` with the copy and a function that loads the bugs of test/mutants. The copy is deleted afterwards. */
export async function withTree(use) {
  const out = mkdtempSync(join(tmpdir(), 'quorate-planting-'))
  let tree = null
  try {
    writeFileSync(join(out, 'package.json'), '{ "type": "module" }\n')
    symlinkSync(join(REPOSITORY, 'node_modules'), join(out, 'node_modules'), 'junction')
    const tsc = join(REPOSITORY, 'node_modules/typescript/bin/tsc')
    const compile = [tsc, '-p', 'test/mutants/tsconfig.json', '--outDir', out]
    const compiled = spawnSync(process.execPath, compile, { cwd: REPOSITORY, stdio: 'inherit' })
    if (compiled.status !== 0) throw new Error('test/mutants does not compile')
    const load = (file) => import(pathToFileURL(join(out, file)).href)
    const { Tree } = await load('support/tree.js')
    tree = new Tree(REPOSITORY)
    const { loadMutants } = await load('support/catalog.js')
    await use(tree, () => loadMutants(out))
  } finally {
    tree?.remove()
    rmSync(out, { recursive: true, force: true })
  }
}

/** All edits of a bug are in one file, so they are combined into one. */
export function asOne({ name, file, edits }) {
  const path = join('consensus/pbft', file)
  const find = readFileSync(join(REPOSITORY, 'src', path), 'utf8')
  let replace = find
  for (const [from, to] of edits) {
    if (replace.split(from).length !== 2) throw new Error(`${name}: not once in ${file}: ${from}`)
    replace = replace.replace(from, () => to)
  }
  return { file: path, find, replace, name }
}
