// The walls between folders: a floor imports only from floors below it (ARCHITECTURE.md).
// Reads the import statements of every file under src/ and prints each one that goes up or sideways.
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative, resolve, sep } from 'node:path'

/** Floor of each folder; a file may import from its own folder and from strictly lower floors. */
const FLOORS = [
  ['base', 0],
  ['gen', 0],
  ['consensus/raft', 1.5],
  ['consensus/pbft', 1.5],
  ['consensus', 1],
  ['machine', 2],
  ['driver', 3],
  ['wal', 2.9],
  ['fault-injection/link.ts', 3],
  ['state-transfer', 3.2],
  ['incident', 3.2],
  ['replica', 3.3],
  ['etcd', 3.3],
  ['backup', 3],
  ['client/core', 3],
  ['crypto/ports.ts', 3],
  ['crypto/fake.ts', 3.1],
  ['authentication', 3.3],
  ['formation/forming.ts', 7.9],
  ['formation/starts-file.ts', 7.8],
  ['formation', 3.65],
  ['version.ts', 0],
  ['fault-injection', 3.4],
  ['protocols.ts', 3.5],
  ['check', 3.5],
  ['sim', 4],
  ['crypto', 5],
  ['rpc', 5],
  ['communicator', 6],
  ['client', 6],
  ['server/dashboard/answers.ts', 1],
  ['server', 7],
  ['node/file-system.ts', 7.5],
  ['node/small-file.ts', 7.6],
  ['node/directory-lock.ts', 7.65],
  ['node/disk.ts', 7.7],
  ['node', 8],
  ['node-sim', 8.5],
  ['gateway', 8.5],
  ['restore', 8.5],
  ['cli', 9],
  ['index.ts', 10],
]
/** npm packages that pure floors may import. */
const PURE_PACKAGES = new Set(['@bufbuild/protobuf/wire'])

const root = resolve(import.meta.dirname, '../src')

function floorOf(path) {
  for (const [prefix, floor] of FLOORS) {
    if (path === prefix || path.startsWith(`${prefix}/`)) return { room: prefix, floor }
  }
  return null
}

const problems = []
let files = 0
for (const entry of readdirSync(root, { recursive: true, withFileTypes: true })) {
  if (!entry.isFile() || !entry.name.endsWith('.ts')) continue
  const file = relative(root, join(entry.parentPath, entry.name))
  files++
  const from = floorOf(file)
  if (from === null) {
    problems.push(`src/${file}: belongs to no floor; add its folder to scripts/walls.mjs`)
    continue
  }
  const text = readFileSync(join(root, file), 'utf8')
  for (const match of text.matchAll(/(?:from|import)\s*\(?\s*'([^']+)'/g)) {
    const target = match[1]
    if (target.startsWith('.')) {
      const path = relative(root, resolve(root, dirname(file), target)).replace(/\.js$/, '.ts')
      const to = floorOf(path)
      if (to === null) problems.push(`src/${file}: imports ${target}, which belongs to no floor`)
      else if (to.room !== from.room && to.floor >= from.floor)
        problems.push(`src/${file}: imports ${path} (floor ${to.floor}) from floor ${from.floor}`)
      continue
    }
    if (from.floor <= 4 && !(PURE_PACKAGES.has(target) || from.room === 'gen'))
      problems.push(`src/${file}: a pure floor may not import ${target}`)
  }
}

/** A page runs in a browser: it imports what its folder, web/shared and the pure floors have. */
const web = resolve(root, '../web')
for (const entry of readdirSync(web, { recursive: true, withFileTypes: true })) {
  if (!entry.isFile() || !/\.tsx?$/.test(entry.name)) continue
  const file = join(entry.parentPath, entry.name)
  const [page] = relative(web, file).split(sep)
  files++
  for (const match of readFileSync(file, 'utf8').matchAll(
    /(?:from|import|URL)\s*\(?\s*'(\.[^']+)'/g,
  )) {
    const target = resolve(dirname(file), match[1])
    const [folder] = relative(web, target).split(sep)
    const to = floorOf(relative(root, target).replace(/\.js$/, '.ts'))
    if (folder !== page && folder !== 'shared' && !(to !== null && to.floor <= 4))
      problems.push(`web/${relative(web, file)}: a page may not import ${match[1]}`)
  }
}
for (const line of problems) console.error(line)
console.log(`walls: ${files} files, ${problems.length} problems`)
process.exit(problems.length === 0 ? 0 : 1)
