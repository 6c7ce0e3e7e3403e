/** The parameters of an overload run. Links, disks and load are drawn independently. */
import type { Cluster } from '../cluster.js'

export interface OverloadScenario {
  /** The bandwidth of each member, shared by all its connections to other members. */
  readonly uplinkBytesPerMs: number
  readonly diskBytesPerMs: number
  readonly valueBytes: number
  /** Where the writes go: to members through etcd's API without retries, or through `Client`. */
  readonly target: 'leader' | 'follower' | 'all' | 'client'
  /** The offered load as a multiple of the capacity. A `burst` is seconds of work at once. */
  readonly load: number | 'burst'
}

export const BYTES_PER_MS_PER_MBIT = 125
const VALUE_BYTES = [3_000, 20_000, 50_000, 150_000, 500_000, 1_400_000]
/** The longest times that links and disks may need for a value (docs/sizing.md#network). */
const VALUES_MS_MAX = 2_500
export const PBFT_VALUE_MS_MAX = 700
const DISK_MS_MAX = 250
/** Above this time per value, a member admits too few values to pipeline them. */
const PIPELINED_MS_MAX = 200
/** Smaller values only make the simulation slow. */
const VALUE_MS_MIN = 7

export function drawScenario(cluster: Cluster): OverloadScenario {
  const speeds = {
    uplinkBytesPerMs: BYTES_PER_MS_PER_MBIT * cluster.one(6, 10, 10, 20, 40),
    diskBytesPerMs: cluster.one(2_000, 20_000, 200_000),
  }
  const target = cluster.one('leader', 'follower', 'all', 'client')
  // With clients at every member, that many values are in flight, since each admits at least one.
  const atOnce = target === 'all' ? cluster.members.length : 1
  const sizes = VALUE_BYTES.filter((bytes) => {
    const ms = bytes / capacityOf(cluster, speeds)
    if (ms < VALUE_MS_MIN || bytes / speeds.diskBytesPerMs > DISK_MS_MAX) return false
    if (cluster.plan.protocol === 'raft') return atOnce * ms <= VALUES_MS_MAX
    // The primary sends nothing until the first value is on its disk.
    return atOnce * ms + bytes / speeds.diskBytesPerMs <= VALUES_MS_MAX && ms <= PBFT_VALUE_MS_MAX
  })
  return {
    ...speeds,
    valueBytes: cluster.one(...sizes),
    target,
    load: cluster.one<OverloadScenario['load']>(0.5, 1, 2, 4, 'burst'),
  }
}

/** Returns the bytes of values per ms that the bottleneck can carry. */
function capacityOf(
  { members }: Cluster,
  {
    uplinkBytesPerMs,
    diskBytesPerMs,
  }: Pick<OverloadScenario, 'uplinkBytesPerMs' | 'diskBytesPerMs'>,
): number {
  // Halve the disk's rate: the log fills each segment with zeros before it writes records there.
  return Math.min(uplinkBytesPerMs / (members.length - 1), diskBytesPerMs / 2)
}

/**
 * Returns the time from one commit to the next at full capacity. Large values are not pipelined, so
 * the times of their steps add up.
 */
export function intervalMsOf(cluster: Cluster, scene: OverloadScenario): number {
  const { valueBytes, uplinkBytesPerMs, diskBytesPerMs, target } = scene
  const ms = valueBytes / capacityOf(cluster, scene)
  if (ms < PIPELINED_MS_MAX) return ms
  const hops = target === 'follower' ? 2 : 1
  const forwardMs = ((hops - 1) * valueBytes) / uplinkBytesPerMs
  return ms + forwardMs + valueBytes / diskBytesPerMs + 2 * hops * cluster.plan.network.latencyMs
}
