// Measures one load on a new cluster of one member.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { EXEC_ARGV } from '../../dist/cli/dev/child.js'
import { LocalCluster } from '../../dist/cli/local/cluster.js'
import { EtcdClient } from '../../dist/client/index.js'
import { treeCpuMeter } from '../support/cpu.mjs'
import { LOADS, ROOT_USER } from './loads.mjs'

const MIB = 2 ** 20
/** Protects the machine from a member that has no limit of its own. */
export const KILLED_AT_MIB = 3_072
export const RECOVERY_MS_MAX = 60_000
const CALL_PAUSE_MS = 20
const TIMEOUT_MS = 5_000
const LEASE_S = 5
const IDLE = { windowMs: 250, cores: 0.1 }
const SEES_ONE_GIB = `data:text/javascript,process.constrainedMemory = () => ${1_024 * MIB}`

export async function measurePoint({ program, load, scale }) {
  const execArgv = [...EXEC_ARGV, '--import', SEES_ONE_GIB]
  const cluster = await LocalCluster.start({
    nodes: 1,
    program,
    execArgv,
    env: { GOMEMLIMIT: '1GiB' },
  })
  const [node] = cluster.nodes
  const endpoints = [node.endpoint]
  const filler = new EtcdClient({ endpoints, requestTimeoutMs: 60_000, attemptTimeoutMs: 60_000 })
  const login = LOADS[load].hasUsers ? { user: ROOT_USER } : {}
  const client = new EtcdClient({ endpoints, requestTimeoutMs: TIMEOUT_MS, ...login })
  const memory = watchMemory(node)
  try {
    await LOADS[load].prepare(filler, scale)
    await client.put('small', 'x')
    const lease = await client.lease(LEASE_S)
    await timeUntilIdle(node)
    const callers = runCallers(load, node.endpoint, scale)
    const modest = await useModestly(client, callers)
    const recoveryMs = await timeUntilIdle(node)
    const leasesLost = Number(lease.lost.aborted)
    return { ...modest, served: await callers, leasesLost, recoveryMs, ...memory.result }
  } finally {
    memory.stop()
    for (const one of [filler, client]) one.close()
    await cluster.close()
  }
}

async function runCallers(load, endpoint, scale) {
  const child = fork(join(import.meta.dirname, 'callers.mjs'), [load, endpoint, String(scale)])
  let served = null
  child.once('message', (count) => {
    served = count
  })
  await once(child, 'close')
  if (served === null) throw new Error(`the callers of ${load} have failed`)
  return served
}

/** Sends at a fixed rate, so that a pause of the member counts for every call that it delays. */
async function useModestly(client, until) {
  const calls = []
  const call = async () => {
    const began = performance.now()
    const sent = calls.length % 2 === 0 ? client.put('small', 'x') : client.get('small')
    const isOk = await sent.then(Boolean, () => false)
    return { isOk, ms: performance.now() - began }
  }
  const timer = setInterval(() => calls.push(call()), CALL_PAUSE_MS)
  await until.finally(() => clearInterval(timer))
  const results = await Promise.all(calls)
  const latencies = results.map(({ ms }) => ms).sort((a, b) => a - b)
  const errors = results.filter(({ isOk }) => !isOk).length
  return { calls: results.length, errors, p99Ms: latencies[Math.ceil(0.99 * latencies.length) - 1] }
}

/** Returns the time before the first idle window, or null if the member is down or stays busy. */
async function timeUntilIdle(node) {
  for (let ms = 0; ms < RECOVERY_MS_MAX && node.alive; ms += IDLE.windowMs) {
    const usedUs = treeCpuMeter([node.process.child.pid])
    await sleep(IDLE.windowMs)
    if (node.alive && usedUs() < IDLE.cores * IDLE.windowMs * 1_000) return ms
  }
  return null
}

function watchMemory(node) {
  const result = { peakMiB: 0, isKilled: false }
  const timer = setInterval(() => {
    if (!node.alive || result.isKilled) return
    const status = readFileSync(`/proc/${node.process.child.pid}/status`, 'utf8')
    result.peakMiB = Math.round(Number(/VmHWM:\s*(\d+)/.exec(status)?.[1] ?? 0) / 1_024)
    result.isKilled = result.peakMiB > KILLED_AT_MIB
    if (result.isKilled) void node.stop('SIGKILL')
  }, 50)
  return { result, stop: () => clearInterval(timer) }
}
