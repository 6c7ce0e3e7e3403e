// `node test/suites/platforms/run.mjs [no-optional] [windows] [arm64]`: installs the tarball for each platform, and
// runs project/steps.mjs with that platform's Node. Each opens a store of this machine, which then opens theirs.
// It needs root on Debian for x64. PLATFORM_TOOLS names another folder for the downloads.
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { INSTALLS } from '../projects/installs.mjs'
import { TARGETS } from './targets.mjs'

const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(TARGETS)
if (!names.every((name) => Object.hasOwn(TARGETS, name))) {
  console.error(`platforms: expected some of: ${Object.keys(TARGETS).join(', ')}`)
  process.exit(2)
}

const root = mkdtempSync(join(tmpdir(), 'quorate-platforms-'))
process.on('exit', () => rmSync(root, { recursive: true, force: true }))
const native = createProject('native', [])
if (!runNatively('tables')) process.exit(1)
const failed = names.filter((name) => !passes(name, TARGETS[name])).length
console.log(`platforms: ${names.length - failed} passed, ${failed} failed, 0 skipped`)
process.exitCode = failed === 0 ? 0 : 1

function passes(name, { npmFlags, lacksPasswords, prepare }) {
  console.log(`${name}:`)
  const runNode = prepare()
  const project = createProject(name, npmFlags)
  copyStore(native, project)
  const steps = ['raft', 'pbft', 'tables', 'foreign', ...(lacksPasswords ? [] : ['passwords'])]
  if (!runNode(['steps.mjs', ...steps], project)) return false
  copyStore(project, native)
  return runNatively('foreign')
}

/** Its path has a space and an accent, as many home directories do. */
function createProject(name, npmFlags) {
  const folder = join(root, name, 'Zoë M')
  cpSync(join(import.meta.dirname, 'project'), folder, { recursive: true })
  INSTALLS.tarball(folder, '--ignore-scripts', ...npmFlags)
  return folder
}

function copyStore(from, to) {
  rmSync(join(to, 'foreign'), { recursive: true, force: true })
  cpSync(join(from, 'own'), join(to, 'foreign'), { recursive: true })
}

function runNatively(step) {
  return (
    spawnSync(process.execPath, ['steps.mjs', step], { cwd: native, stdio: 'inherit' }).status === 0
  )
}
