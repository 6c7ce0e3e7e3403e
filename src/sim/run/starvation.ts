/** The check that a healed cluster serves every client while the others keep writing. */

import { check } from '../checkers/violation.js'
import type { SwarmOptions } from '../swarm.js'
import type { Workload } from '../workload.js'
import { type Phases, until } from './phases.js'

/** Maximum number of rounds in which every client starts one more operation. */
const ASK_ROUNDS_MAX = 8
/** Sessions with an idle timeout up to this long can expire while a snapshot is written slowly. */
const SHORT_SESSION_MS_MAX = 1_000
/** In each round, a client may open a session and send a command. */
const ENTRIES_PER_CLIENT = 2

interface Run {
  readonly swarm: SwarmOptions
  readonly workload: Pick<Workload, 'askOnce'>
  readonly healMs: number
}

/**
 * Requires every client to execute one more operation. If its session has expired, the operation
 * fails and the client opens a new session in the next round. Clients that were served keep
 * writing, to compete with the rest.
 */
export function* executeForEachClient({ swarm, workload, healMs }: Run): Phases {
  const served = new Set<number>()
  const excused = limitsCanStarve(swarm) ? served : new Set<number>()
  let missing: readonly string[] = []
  for (let round = 0; round < ASK_ROUNDS_MAX; round++) {
    const asked = [...workload.askOnce(healMs, excused)]
    const ended = () => asked.every(([, { outcome }]) => outcome !== 'pending')
    yield until(healMs, ended, 'liveness: last requests are answered')
    for (const [client, { outcome }] of asked) if (outcome === 'ok') served.add(client)
    missing = asked.filter(([client]) => !served.has(client)).map(([, { outcome }]) => outcome)
    if (missing.length === 0) return
  }
  check(
    missing.length === 0,
    'liveness',
    () => `a cluster that is well let a request end as ${missing[0]}, again and again`,
  )
}

/**
 * Whether the seed combines three reduced limits that let a correct cluster starve a client:
 * 1. The client opens a session, and the requests of that round fill a tiny log.
 * 2. Its command waits for a snapshot that is written slowly.
 * 3. Its short session expires meanwhile, and the next round repeats this.
 */
function limitsCanStarve({
  snapshotEntries,
  workload,
  limits,
  sessionIdleMs,
}: SwarmOptions): boolean {
  return (
    snapshotEntries <= ENTRIES_PER_CLIENT * workload.clients &&
    limits?.pieceMs !== undefined &&
    sessionIdleMs <= SHORT_SESSION_MS_MAX
  )
}
