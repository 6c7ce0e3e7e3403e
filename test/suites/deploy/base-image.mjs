// A stand-in for the image node:24-slim, so that the suite needs no image registry. Like that image, it has a minimal
// Debian, Node, npm and the user `node`. Its files are created once, in node_modules/.cache.
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { debianMirror } from '../../../scripts/debian-13.mjs'

const DEBIAN = 'bookworm'
const NODE = '24.24.0'
const NPM = '11.19.1'
const CACHE = join(import.meta.dirname, '../../../node_modules/.cache')

const run = (program, ...args) =>
  execFileSync(program, args, { encoding: 'utf8', stdio: 'pipe' }).trim()

/** Commits the image under this name. `buildah` runs that command on the suite's storage. */
export function commitBaseImage(buildah, name) {
  const archive = join(CACHE, `base-image-${DEBIAN}-${NODE}-${NPM}.tar`)
  if (!existsSync(archive)) createFiles(archive)
  const container = buildah('from', 'scratch')
  buildah('add', container, archive, '/')
  const variables = [
    'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
    // The build must reach the npm registry in the same way as this machine.
    `npm_config_registry=${run('npm', 'config', 'get', 'registry')}`,
  ]
  if (process.env.NODE_EXTRA_CA_CERTS) {
    buildah('copy', container, process.env.NODE_EXTRA_CA_CERTS, '/etc/extra-ca.crt')
    variables.push('NODE_EXTRA_CA_CERTS=/etc/extra-ca.crt')
  }
  buildah('config', ...variables.flatMap((one) => ['--env', one]), container)
  buildah('commit', '--rm', container, name)
}

function createFiles(archive) {
  mkdirSync(dirname(archive), { recursive: true })
  const scratch = mkdtempSync(`${archive}-`)
  const root = join(scratch, 'root')
  try {
    // Debootstrap mounts /proc. In a mount namespace, a failure cannot leave that behind.
    run('unshare', '--mount', 'debootstrap', '--variant=minbase', DEBIAN, root, debianMirror())
    run('chroot', root, 'useradd', '--uid', '1000', '--create-home', 'node')
    const packages = [`node-linux-${process.arch}@${NODE}`, `npm@${NPM}`]
    const local = join(root, 'usr/local')
    run('npm', 'install', '--global', '--no-bin-links', '--prefix', local, ...packages)
    const programs = { node: `node-linux-${process.arch}/bin/node`, npm: 'npm/bin/npm-cli.js' }
    for (const [name, file] of Object.entries(programs))
      symlinkSync(`../lib/node_modules/${file}`, join(local, 'bin', name))
    const unused = ['./dev/*', './var/cache/apt', './var/lib/apt/lists', './usr/share/locale']
    const partial = join(scratch, 'files.tar')
    run('tar', '-c', '-f', partial, ...unused.map((path) => `--exclude=${path}`), '-C', root, '.')
    renameSync(partial, archive)
  } finally {
    rmSync(scratch, { recursive: true, force: true })
  }
}
