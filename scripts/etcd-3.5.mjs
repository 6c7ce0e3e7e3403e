// `node scripts/etcd-3.5.mjs`: prints a folder with etcd, etcdctl and etcdutl 3.5.16. They are Debian 13's packages,
// from the mirror that apt uses here, and are unpacked once into node_modules/.cache. The installed etcd stays.
// On another system, PROGRAMS_OF_ETCD_3_5 names such a folder.
import { execFileSync } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { join, resolve } from 'node:path'

const VERSION = '3.5.16'
const KEYRING = '/usr/share/keyrings/debian-archive-keyring.gpg'
const CACHE = join(import.meta.dirname, '../node_modules/.cache')

const given = process.env.PROGRAMS_OF_ETCD_3_5
const folder = given ? resolve(given) : join(CACHE, `etcd-${VERSION}`)
try {
  if (!given && !existsSync(folder)) unpack()
  const [found] = run(join(folder, 'etcd'), ['--version']).split('\n')
  if (!found.endsWith(` ${VERSION}`)) throw new Error(`${folder} has ${found}`)
  console.log(folder)
} catch (error) {
  console.error(`cannot get etcd ${VERSION}: ${error.message}`)
  console.error('PROGRAMS_OF_ETCD_3_5 can name a folder with its programs')
  process.exit(1)
}

function unpack() {
  const targets = ['indextargets', '--format', '$(REPO_URI)', 'Label: Debian']
  const [mirror] = run('apt-get', targets).split('\n')
  if (mirror === '') throw new Error('apt knows no mirror of Debian; on Debian, run apt-get update')
  mkdirSync(CACHE, { recursive: true })
  const scratch = mkdtempSync(join(CACHE, 'apt-'))
  try {
    mkdirSync(join(scratch, 'lists/partial'), { recursive: true })
    writeFileSync(
      join(scratch, 'sources.list'),
      `deb [signed-by=${KEYRING}] ${mirror} trixie main\n`,
    )
    const options = [
      `Dir::Etc::SourceList=${scratch}/sources.list`,
      'Dir::Etc::SourceParts=-',
      `Dir::State::Lists=${scratch}/lists`,
      `Dir::Cache=${scratch}`,
    ].flatMap((option) => ['-o', option])
    run('apt-get', [...options, 'update'])
    run('apt-get', [...options, 'download', 'etcd-server/trixie', 'etcd-client/trixie'], scratch)
    for (const name of readdirSync(scratch))
      if (name.endsWith('.deb')) run('dpkg', ['--extract', name, '.'], scratch)
    renameSync(join(scratch, 'usr/bin'), folder)
  } finally {
    rmSync(scratch, { recursive: true, force: true })
  }
}

function run(program, args, cwd) {
  return execFileSync(program, args, { cwd, encoding: 'utf8', stdio: 'pipe' })
}
