// The last release, built from the history of the repository. No suite runs an earlier one.
// QUORATE_RELEASED names a checkout of it that is already built, which saves a minute.
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { LAST_RELEASE } from '../../released/samples.mjs'

const COMMIT = 'effd2dd39b02036169836f49302242078f10d967'
const ROOT = resolve(import.meta.dirname, '../../..')

/** Returns its directory, which it creates in `parent`. Throws if the repository has no history. */
export function buildLastRelease(parent) {
  const folder = resolve(process.env.QUORATE_RELEASED ?? build(join(parent, LAST_RELEASE)))
  const { version } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
  if (version !== LAST_RELEASE)
    throw new Error(`${folder} has ${version}, but the last recorded release is ${LAST_RELEASE}`)
  return folder
}

function build(folder) {
  console.log(`building ${LAST_RELEASE}`)
  mkdirSync(folder)
  const archive = spawnSync('git', ['archive', COMMIT], { cwd: ROOT, maxBuffer: 2 ** 30 })
  if (archive.status !== 0) throw new Error(`git does not have ${COMMIT}: ${archive.stderr}`)
  execFileSync('tar', ['-x', '-C', folder], { input: archive.stdout })
  // The `prepare` script builds it.
  const install = spawnSync('npm', ['ci', '--prefer-offline'], { cwd: folder, encoding: 'utf8' })
  if (install.status !== 0)
    throw new Error(`npm ci of ${LAST_RELEASE}: ${install.stdout}${install.stderr}`)
  return folder
}
