/** Divides the time of a whole run among its parts. */
const FOR_MS = Number(process.env['CHAOS_FOR_MS'] ?? 600_000)

export const SEED = Number(process.env['CHAOS_SEED'] ?? 1)

/** Time for starting, healing, checking, and the runs with failing disks, measured on two busy cores. */
const OVERHEAD_MS = Math.min(120_000, FOR_MS * 0.55)

const left = FOR_MS - OVERHEAD_MS

export const SHARES = [
  { name: 'three nodes', protocol: 'raft', nodes: 3, forMs: Math.round(left * 0.4) },
  { name: 'five nodes', protocol: 'raft', nodes: 5, forMs: Math.round(left * 0.25) },
  { name: 'four PBFT replicas', protocol: 'pbft', nodes: 4, forMs: Math.round(left * 0.35) },
] as const

const FULL_RUN_MS = 600_000

/** The minimum for a full run; a short one has none. */
export const OPERATIONS_MIN = FOR_MS >= FULL_RUN_MS ? 20_000 : 0
