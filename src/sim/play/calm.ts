/** The playground's default cluster: it has no faults, and messages take long enough to be seen. */
import { DEFAULT_OPTIONS as PBFT } from '../../consensus/pbft/index.js'
import { pbftSim } from '../pbft.js'
import type { SwarmOptions } from '../swarm.js'

export interface FaultFreeSetup {
  readonly nodes: number
  /** Whether a client writes regularly. */
  readonly hasClient: boolean
}

const NEVER_MS = 1e12

/** Replaces the faults, timeouts and load that the seed has drawn. */
export function withoutFaults(
  drawn: SwarmOptions,
  { nodes, hasClient }: FaultFreeSetup,
): SwarmOptions {
  return {
    ...drawn,
    nodes,
    faultFree: true,
    hopeless: false,
    memberChanges: false,
    leaderPriorities: [],
    kinds: new Set(),
    liars: new Map(),
    tickMs: 20,
    electionTicks: 20,
    heartbeatTicks: 5,
    snapshotEntries: 200,
    keepEntries: 100,
    segmentBytes: 65_536,
    clockDriftMax: 0,
    latencyMs: 12,
    syncMs: 2,
    applyMs: 0.1,
    turnMessagesMax: 1_024,
    entryRequestsMax: 16,
    // Send one entry per message, so that the viewer can follow each entry.
    appendEntriesMax: 1,
    inflightMessagesMax: 8,
    forwards: false,
    sessionIdleMs: 600_000,
    workload: {
      ...drawn.workload,
      clients: 1,
      registers: 1,
      lists: 1,
      readShare: 0,
      listShare: 0,
      casShare: 0,
      burstMax: 1,
      thinkMsMean: hasClient ? 250 : NEVER_MS,
      operationMs: 5_000,
      attemptTimeoutMs: 1_000,
      paddingBytesMax: 0,
      clientLatencyMs: 2,
      inflightMax: 4,
    },
  }
}

/**
 * PBFT with production's tenure for primaries. In `quorate sim` the primary rotates every few
 * seconds, but in the playground a view should change only for a visible reason.
 */
export const faultFreePbftSim: typeof pbftSim = {
  ...pbftSim,
  options: (swarm) => ({
    ...pbftSim.options(swarm),
    trialTicks: PBFT.trialTicks,
    tenureTicks: PBFT.tenureTicks,
    checkpointInterval: 8,
    windowIndices: 24,
  }),
}
