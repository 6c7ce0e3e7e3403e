/**
 * Limits how many connections a node accepts, and reports those that it rejects. Each needs a file
 * descriptor, and so do the log, the snapshots and the connections to other members.
 */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import type { Log } from '../../base/log.js'
import type { Metrics, PortName } from '../status/metrics/metrics.js'

/** Descriptors reserved for files and all other uses, such as probes of a full port. */
const FILES = 128
/** The maximum number of client connections. Even an idle one needs about 20 KiB of memory. */
const CONNECTIONS_MAX = 65_536
const PEER_CONNECTIONS_MAX = 256
const PROBES_MAX = 64

export interface ConnectionLimits {
  readonly clients: number
  readonly peers: number
  readonly probes: number
}

/** Returns the limits for a process that may have this many files and sockets open. */
export function connectionLimitsFor(descriptors: number): ConnectionLimits {
  const peers = Math.min(PEER_CONNECTIONS_MAX, Math.floor(descriptors / 8))
  const probes = Math.min(PROBES_MAX, Math.floor(descriptors / 16))
  const left = descriptors - FILES - peers - probes
  return { clients: Math.max(16, Math.min(CONNECTIONS_MAX, left)), peers, probes }
}

/** Returns how many files this process may open, or Infinity if there is no limit. */
export function descriptorsMax(): number {
  if (process.platform === 'win32') return Number.POSITIVE_INFINITY
  try {
    const limits = readFileSync('/proc/self/limits', 'utf8')
    return Number(/^Max open files\s+(\d+)/m.exec(limits)?.[1] ?? Number.POSITIVE_INFINITY)
  } catch {
    return shellLimit()
  }
}

/**
 * Returns the limit on open files by asking a shell, which inherits it. `process.report` has the
 * limit too, but blocks on a reverse DNS lookup for each open socket.
 */
function shellLimit(): number {
  try {
    const limit = execFileSync('/bin/sh', ['-c', 'ulimit -n'], { encoding: 'utf8', stdio: 'pipe' })
    return Number(limit) || Number.POSITIVE_INFINITY
  } catch {
    return Number.POSITIVE_INFINITY
  }
}

/** Pause between two warnings about the same port (ms). */
const WARNING_MS = 60_000
export const RAISE_FILE_LIMIT_ADVICE = 'raise the limit on open files (`ulimit -n`, LimitNOFILE=)'

interface LimitedPort {
  readonly port: PortName
  readonly connectionsMax: number
  /** Tells the operator how to raise the limit. */
  readonly advice: string
}

/** Returns a callback that counts connections rejected by a full port, and warns once a minute. */
export function rejectionReporter(
  { log, metrics }: { readonly log: Log; readonly metrics: Pick<Metrics, 'rejected'> },
  { port, connectionsMax, advice }: LimitedPort,
  now: () => number = () => performance.now(),
): () => void {
  const count = metrics.rejected(port)
  const text = `the ${port} port has its maximum of ${connectionsMax} connections and closes others`
  let warnAt = Number.NEGATIVE_INFINITY
  let rejected = 0
  return () => {
    count()
    rejected++
    if (now() < warnAt) return
    warnAt = now() + WARNING_MS
    log.warn({ connectionsMax, rejected }, `${text}: ${advice}`)
    rejected = 0
  }
}
