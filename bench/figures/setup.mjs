// What the figures are measured with: tools, etcd and the machine.
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { availableParallelism, cpus, totalmem } from 'node:os'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { onPath } from '../../scripts/on-path.mjs'

export const ROOT = join(import.meta.dirname, '../..')
/** A machine whose cores are idle for less of the time is called busy. */
const IDLE_SHARE_MIN = 0.75
const SAMPLE_MS = 2_000

const script = (name, ...words) =>
  spawnSync(process.execPath, [join(ROOT, 'scripts', name), ...words], {
    encoding: 'utf8',
    stdio: ['inherit', 'pipe', 'inherit'],
  })

/** If that fails, so do the sections that need the missing tool. */
export function installTools() {
  const packages = ['golang-go', 'golang-etcd-server-dev', 'nghttp2-client', 'iproute2', 'nftables']
  process.stdout.write(script('install.mjs', ...packages).stdout)
}

/** Returns the folder and version of the newer one: that on the PATH, or that of scripts/etcd-3.5.mjs. */
export function newestEtcd() {
  const unpacked = script('etcd-3.5.mjs')
  const programs = [onPath('etcd'), unpacked.status === 0 && join(unpacked.stdout.trim(), 'etcd')]
  const found = programs.filter(Boolean).flatMap((program) => {
    const { stdout } = spawnSync(program, ['--version'], { encoding: 'utf8' })
    // Quorate's own bin/etcd prints a version of etcd too, but none of Go.
    const version = /^etcd Version: (\S+).*^Go Version: go/ms.exec(stdout)?.[1]
    return version === undefined ? [] : { folder: dirname(program), version }
  })
  if (found.length === 0) throw new Error('there is no etcd to compare with: put one on the PATH')
  return found.sort((a, b) => b.version.localeCompare(a.version, 'en', { numeric: true }))[0]
}

export async function describeMachine(checkout = ROOT) {
  const { version } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8'))
  const cores = `${availableParallelism()} cores (${cpus()[0].model.trim()})`
  const memory = `${(totalmem() / 2 ** 30).toFixed(0)} GiB of memory`
  const busy = (await idleShare()) < IDLE_SHARE_MIN ? ', while the machine had other work' : ''
  return `Quorate ${version} and Node ${process.versions.node}, on ${cores} with ${memory}${busy}`
}

async function idleShare() {
  const idleMs = () => cpus().reduce((sum, { times }) => sum + times.idle, 0)
  const before = idleMs()
  await sleep(SAMPLE_MS)
  return (idleMs() - before) / SAMPLE_MS / cpus().length
}
