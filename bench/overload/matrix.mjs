// The dimensions of the overload benchmark, and the limits that follow from them.
import { bytesPerSecond } from './uplink.mjs'

export const SYSTEMS = {
  raft: { label: 'Raft', protocol: 'raft', nodes: 3 },
  pbft: { label: 'PBFT', protocol: 'pbft', nodes: 4 },
  etcd: { label: 'etcd', protocol: 'raft', nodes: 3 },
}

/** Values grow with the bandwidth. At a fixed size, a fast link would need more writes than two cores can serve. */
export const VALUE_BYTES_PER_MBIT = { small: 800, large: 10_000 }

/** The points that the performance page shows. A `load` is a multiple of the link's limit. */
export const MATRIX = {
  system: Object.keys(SYSTEMS),
  mbit: [100, 10],
  rttMs: [2, 80],
  size: Object.keys(VALUE_BYTES_PER_MBIT),
  via: ['leader', 'follower'],
  load: [0.5, 1, 2, 4],
}

/** With less idle time, the CPU may have limited a point. */
const IDLE_SHARE_MIN = 0.1

export const isCpuBound = ({ idleShare }) => idleShare < IDLE_SHARE_MIN

/** Returns an object for each combination of the dimensions' values. */
export function combinations(dimensions) {
  return Object.entries(dimensions).reduce(
    (rows, [key, values]) =>
      rows.flatMap((row) => values.map((value) => ({ ...row, [key]: value }))),
    [{}],
  )
}

export function valueBytesOf({ size, mbit }) {
  return Math.ceil(VALUE_BYTES_PER_MBIT[size] * mbit)
}

/** Writes a second at which n-1 copies of each value fill the leader's uplink. */
export function limitOf(ramp) {
  return bytesPerSecond(ramp.mbit) / (SYSTEMS[ramp.system].nodes - 1) / valueBytesOf(ramp)
}

/** The least that all members together send for a write. A follower first forwards it to the leader. */
export function minimumBytesOf(ramp) {
  return (SYSTEMS[ramp.system].nodes - (ramp.via === 'follower' ? 0 : 1)) * valueBytesOf(ramp)
}
