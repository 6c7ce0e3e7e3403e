// `npm run test:interop -- [FILES...]`: unmodified clients of other projects against Quorate. Installs them
// if they are missing. With `--etcd-suite` etcd's own end-to-end tests follow, which take a quarter of an
// hour.
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'

/** Debian's package, and a program or file that shows that it is installed. */
const NEEDED = [
  ['etcd-client', 'etcdctl'],
  ['etcd-server', 'etcd'],
  ['jq', 'jq'],
  ['strace', 'strace'],
  ['postgresql', 'pg_ctlcluster'],
  ['patroni', 'patroni'],
  // The libraries that Patroni's etcd drivers need.
  ['python3-etcd', '/usr/lib/python3/dist-packages/etcd/__init__.py'],
]
/** Adds etcd's own tests. */
const WHOLE = '--etcd-suite'

const missing = NEEDED.filter(([, program]) => !installed(program)).map(([name]) => name)
if (missing.length > 0) {
  console.log(`interop: installing ${missing.join(' ')}`)
  run('apt-get', ['update', '-q'])
  run('apt-get', ['install', '-qy', '--no-install-recommends', ...missing])
}
const config = join(import.meta.dirname, 'vitest.config.ts')
const files = process.argv.slice(2).filter((argument) => argument !== WHOLE)
run('vitest', ['run', '--config', config, ...files])
if (process.argv.includes(WHOLE)) run('node', [join(import.meta.dirname, 'etcd-suite.mjs')])

function installed(program) {
  if (program.startsWith('/')) return existsSync(program)
  const folders = (process.env.PATH ?? '').split(delimiter)
  return folders.some((folder) => existsSync(join(folder, program)))
}

/** Ends with the program's exit code when it fails: a suite whose tool is missing fails, it is not skipped. */
function run(program, args) {
  const ran = spawnSync(program, args, { stdio: 'inherit' })
  if (ran.error !== undefined) console.error(`interop: ${program}: ${ran.error.message}`)
  if (ran.status !== 0) {
    if (program !== 'vitest') console.log('interop: 0 passed, 1 failed, 0 skipped')
    process.exit(ran.status ?? 1)
  }
}
