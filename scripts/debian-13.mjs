// Unpacks packages of Debian 13 from the mirror that apt uses here. The installed packages do not change.
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

const KEYRING = '/usr/share/keyrings/debian-archive-keyring.gpg'

const run = (program, args, cwd) =>
  execFileSync(program, args, { cwd, encoding: 'utf8', stdio: 'pipe' })

export function debianMirror() {
  const targets = ['indextargets', '--format', '$(REPO_URI)', 'Label: Debian']
  const [mirror] = run('apt-get', targets).split('\n')
  if (mirror === '') throw new Error('apt knows no mirror of Debian; on Debian, run apt-get update')
  return mirror
}

/** Creates `folder` atomically from one `part` of the packages' files, such as `usr/bin`. */
export function unpackDebian13(packages, part, folder) {
  const mirror = debianMirror()
  mkdirSync(dirname(folder), { recursive: true })
  const scratch = mkdtempSync(join(dirname(folder), 'apt-'))
  try {
    mkdirSync(join(scratch, 'lists/partial'), { recursive: true })
    writeFileSync(
      join(scratch, 'sources.list'),
      `deb [signed-by=${KEYRING}] ${mirror} trixie main\n`,
    )
    const options = [
      `Dir::Etc::SourceList=${scratch}/sources.list`,
      'Dir::Etc::SourceParts=-',
      'Dir::State::status=/dev/null',
      `Dir::State::Lists=${scratch}/lists`,
      `Dir::Cache=${scratch}`,
    ].flatMap((option) => ['-o', option])
    run('apt-get', [...options, 'update'])
    run('apt-get', [...options, 'download', ...packages.map((name) => `${name}/trixie`)], scratch)
    for (const name of readdirSync(scratch))
      if (name.endsWith('.deb')) run('dpkg', ['--extract', name, '.'], scratch)
    renameSync(join(scratch, part), folder)
  } finally {
    rmSync(scratch, { recursive: true, force: true })
  }
}
