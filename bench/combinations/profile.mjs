// CPU profiles of the measured turns only. Each node preloads this file, and SIGUSR2 starts and stops its profiler.
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { Session } from 'node:inspector/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { mainThreadCpuOf, treeCpuMeter } from '../support/cpu.mjs'

const FUNCTIONS_SHOWN = 30
const POLL_MS = 50
const fileOf = (dir, pid) => join(dir, `${pid}.cpuprofile`)

if (process.env.BENCH_PROFILES !== undefined) profileOnSignal(process.env.BENCH_PROFILES)

/** Returns these options of a LocalCluster, changed to run the unbundled modules, whose names a profile shows. */
export function profiled(options, dir) {
  return {
    ...options,
    program: join(import.meta.dirname, '../../dist/cli/main.js'),
    execArgv: [...options.execArgv, '--import', import.meta.url],
    env: { ...options.env, BENCH_PROFILES: dir },
  }
}

/** Returns a function that stops the profilers, and prints the costliest functions of all nodes together. */
export function startProfile(pids, dir) {
  for (const pid of pids) process.kill(pid, 'SIGUSR2')
  const mainUs = () => pids.reduce((sum, pid) => sum + mainThreadCpuOf(pid), 0)
  const [mainUsBefore, usedUs] = [mainUs(), treeCpuMeter(pids)]
  return async (title) => {
    const mainShare = (mainUs() - mainUsBefore) / usedUs()
    const samples = new Map()
    for (const pid of pids) {
      const file = fileOf(dir, pid)
      process.kill(pid, 'SIGUSR2')
      while (!existsSync(file)) await sleep(POLL_MS)
      for (const { callFrame, hitCount } of JSON.parse(readFileSync(file, 'utf8')).nodes) {
        const name = `${callFrame.functionName} ${callFrame.url.replace(/.*\/(dist|node_modules)\//, '')}`
        if (!name.startsWith('(idle)')) samples.set(name, (samples.get(name) ?? 0) + hitCount)
      }
      rmSync(file)
    }
    const total = [...samples.values()].reduce((sum, count) => sum + count)
    console.log(
      `\n${title}: self time in the main threads, which use ${(100 * mainShare).toFixed(0)} % of the CPU`,
    )
    for (const [name, count] of [...samples].sort((a, b) => b[1] - a[1]).slice(0, FUNCTIONS_SHOWN))
      console.log(`${((100 * count) / total).toFixed(1).padStart(6)} %  ${name}`)
  }
}

function profileOnSignal(dir) {
  const file = fileOf(dir, process.pid)
  const session = new Session()
  session.connect()
  session.post('Profiler.enable')
  let isRunning = false
  process.on('SIGUSR2', async () => {
    isRunning = !isRunning
    const { profile } = await session.post(isRunning ? 'Profiler.start' : 'Profiler.stop')
    if (profile === undefined) return
    writeFileSync(`${file}.part`, JSON.stringify(profile))
    renameSync(`${file}.part`, file)
  })
}
