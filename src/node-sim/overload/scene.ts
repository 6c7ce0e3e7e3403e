/** What a seed of the overload simulation draws: links, disks and load, independently of each other. */
import type { Cluster } from '../cluster.js'

export interface Scene {
  /** Of each member. All its connections to other members share it. */
  readonly uplinkBytesPerMs: number
  readonly diskBytesPerMs: number
  readonly valueBytes: number
  /** Who gets the writes: members through etcd's API without retries, or the project's `Client`. */
  readonly target: 'leader' | 'follower' | 'all' | 'client'
  /** The offered load as a multiple of the capacity. `burst`: seconds of work that arrive at once. */
  readonly load: number | 'burst'
}

const BYTES_PER_MS_PER_MBIT = 125
const VALUE_BYTES = [3_000, 20_000, 50_000, 150_000, 500_000, 1_400_000]
/**
 * The longest time that the bottleneck may need for one value (docs/sizing.md#network). Raft's follows
 * from the request timeout, and PBFT's from the election timeout.
 */
const VALUE_MS_MAX = { raft: 2_500, pbft: 700 }
/** Smaller values only make the simulation slow. */
const VALUE_MS_MIN = 7

export function drawScene(cluster: Cluster): Scene {
  const speeds = {
    uplinkBytesPerMs: BYTES_PER_MS_PER_MBIT * cluster.one(6, 10, 10, 20, 40),
    diskBytesPerMs: cluster.one(2_000, 20_000, 200_000),
  }
  const sizes = VALUE_BYTES.filter((bytes) => {
    const ms = bytes / capacityOf(cluster, speeds)
    return ms >= VALUE_MS_MIN && ms <= VALUE_MS_MAX[cluster.plan.protocol]
  })
  return {
    ...speeds,
    valueBytes: cluster.one(...sizes),
    target: cluster.one('leader', 'follower', 'all', 'client'),
    load: cluster.one<Scene['load']>(0.5, 1, 2, 4, 'burst'),
  }
}

/** Returns the bytes of values per ms that the bottleneck can carry. */
export function capacityOf(
  { members }: Cluster,
  { uplinkBytesPerMs, diskBytesPerMs }: Pick<Scene, 'uplinkBytesPerMs' | 'diskBytesPerMs'>,
): number {
  return Math.min(uplinkBytesPerMs / (members.length - 1), diskBytesPerMs)
}
