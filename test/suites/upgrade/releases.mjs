// Earlier releases, built from the history of the repository.
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join, resolve } from 'node:path'

export const COMMITS = {
  '0.1.0': '7e933eec8527ac7537c01e7f243ae33eec7936ed',
  '0.2.0': 'd861d744cdb781110c85a2d51baefd070e2c74e8',
  '0.3.0': '93c17779fa9eedcd9a0b92dab6415472d2c5de45',
  '0.4.0': '4c7713bbf7811d0b1623c68c5fd58bb3ff9f652b',
  '0.5.0': 'a3626c77782dc8073874731aaf2825bcfd6cd907',
  '0.6.0': '84868b2c454bb8ed932528c9fb22c4b738a76b9d',
  '0.7.0': 'e21e9906ad07d60dbc9aa0182d85f51292e8d2ef',
  '0.8.0': 'f768b57afa0c80fc67d07d02365e2c5a09fe68c8',
  '0.9.0': 'effd2dd39b02036169836f49302242078f10d967',
}
const ROOT = resolve(import.meta.dirname, '../../..')

/** Returns its folder in `checkouts`. Throws if the repository has no history. */
export function buildRelease(version, checkouts) {
  console.log(`building ${version}`)
  const [commit, folder] = [COMMITS[version], join(checkouts, version)]
  mkdirSync(folder)
  const archive = spawnSync('git', ['archive', commit], { cwd: ROOT, maxBuffer: 2 ** 30 })
  if (archive.status !== 0) throw new Error(`git does not have ${commit}: ${archive.stderr}`)
  execFileSync('tar', ['-x', '-C', folder], { input: archive.stdout })
  // The `prepare` script builds it.
  const install = spawnSync('npm', ['ci', '--prefer-offline'], { cwd: folder, encoding: 'utf8' })
  if (install.status !== 0)
    throw new Error(`npm ci of ${version}: ${install.stdout}${install.stderr}`)
  return folder
}
