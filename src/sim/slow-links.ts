/** Links that are slow from the first message of a run to the last, most of them beyond PBFT's bounds of time. */
import { nextInt, pick } from '../base/random.js'
import { MACHINE_LIMITS } from '../machine/limits.js'
import { STREAM, streamOf } from './streams.js'
import type { SwarmOptions } from './swarm.js'

const TICK_MS = 100
/** Faults, clients, leases and the recovery take so many times as long. */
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
