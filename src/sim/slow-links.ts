/** Makes all links slow for a whole run, mostly slower than PBFT's timing assumptions allow. */
import { nextInt, pick } from '../base/random.js'
import { MACHINE_LIMITS } from '../machine/limits.js'
import { STREAM, streamOf } from './streams.js'
import type { SwarmOptions } from './swarm.js'

const TICK_MS = 100
/** Factor by which faults, clients, leases and recovery are slowed down. */
export const SLOWNESS = 10

export function withSlowLinks(swarm: SwarmOptions, seed: number): SwarmOptions {
  const r = streamOf(seed, STREAM.slowLinks)
  const slowLinkMs = nextInt(r, 1_000, 3_500)
  const { workload } = swarm
  return {
    ...swarm,
    slowLinkMs,
    tickMs: TICK_MS,
    electionTicks: Math.ceil((pick(r, [3, 4]) * slowLinkMs) / TICK_MS),
    heartbeatTicks: 5,
    nemesisMsMean: SLOWNESS * swarm.nemesisMsMean,
    sessionIdleMs: MACHINE_LIMITS.sessionIdleMsMax,
    workload: {
      ...workload,
      thinkMsMean: SLOWNESS * workload.thinkMsMean,
      operationMs: 40 * slowLinkMs,
      attemptTimeoutMs: 4 * slowLinkMs,
    },
  }
}
