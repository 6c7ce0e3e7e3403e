// Installs the programs of Kubernetes, and runs a suite beside the machines of machines.sh.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { onPath } from '../../../scripts/on-path.mjs'

/** Packages of conda-forge, and the programs that are needed of each. */
const KUBERNETES = {
  'kubernetes-server=1.34': [
    'kubeadm',
    'kube-apiserver',
    'kube-controller-manager',
    'kube-scheduler',
    'kube-proxy',
  ],
  'kubernetes-client=1.34': ['kubectl'],
}
/** The end of the command ends all that it has started. */
const NAMESPACES = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc']
const MACHINES = join(import.meta.dirname, 'machines.sh')

/**
 * Runs `node SCRIPT PROGRAMS SCRATCH ...args(downloads)` and sets the exit code. `folder` has the programs, or they
 * are installed. The script has no network, so `args` fetches what it needs, into a folder that is always removed.
 */
export function launch(suite, { script, folder, args, packages = {}, commands = [] }) {
  const needed = { ...KUBERNETES, ...packages }
  const scratch = mkdtempSync(join(tmpdir(), `quorate-${suite}-`))
  const downloads = join(scratch, 'downloads')
  /** Logs of a failed run are kept. */
  let removed = scratch
  try {
    if (process.getuid?.() !== 0) throw new Error('needs Linux, and root for network namespaces')
    for (const command of ['unshare', 'ip', ...commands])
      if (onPath(command) === undefined) throw new Error(`needs the command ${command}`)
    mkdirSync(downloads)
    const programs = resolve(folder ?? install(needed, join(downloads, 'programs')))
    const missing = Object.values(needed)
      .flat()
      .filter((program) => !existsSync(join(programs, program)))
    if (missing.length > 0) throw new Error(`${programs} has no ${missing.join(', ')}`)
    const command = [process.execPath, script, programs, scratch, ...args(downloads)]
    const { status } = spawnSync('unshare', [...NAMESPACES, 'sh', MACHINES, ...command], {
      stdio: 'inherit',
    })
    process.exitCode = status ?? 1
    if (status !== 0) {
      removed = downloads
      console.error(`${suite}: the logs are in ${scratch}/*/*.log`)
    }
  } catch (error) {
    console.log(`${suite}: ${error.message}`)
    console.log(`${suite}: 0 passed, 1 failed, 0 skipped`)
    process.exitCode = 1
  } finally {
    rmSync(removed, { recursive: true, force: true })
  }
}

/** Returns the folder with the programs. */
export function install(needed, prefix) {
  const packages = Object.keys(needed)
  const programs = Object.values(needed).flat()
  if (onPath('micromamba') === undefined)
    throw new Error(`needs micromamba, or --programs with a folder that has ${programs.join(', ')}`)
  console.log(`installing ${packages.join(' ')} from conda-forge`)
  const args = ['create', '--yes', '--quiet', '--prefix', prefix, '--channel', 'conda-forge']
  const { status } = spawnSync('micromamba', [...args, ...packages], { stdio: 'inherit' })
  if (status !== 0) throw new Error(`micromamba could not install ${packages.join(' ')}`)
  return join(prefix, 'bin')
}
