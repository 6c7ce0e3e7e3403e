/**
 * The last phase of some runs. It corrupts logs and snapshot files on all nodes at once, so the
 * only good copies are in memory. The nodes must rewrite the files and then restart from them.
 */
import { chance, nextInt } from '../../base/random.js'
import type { Core } from '../../consensus/contract.js'
import { check } from '../checkers/violation.js'
import { STREAM, streamOf } from '../streams.js'
import { type Phases, until } from './phases.js'
import type { RecoveryContext } from './recovery.js'

/** Time for a node to read the rest of its pages into memory, or to sync its log (ms). */
const SETTLE_MS = 500
/** In half of the runs, clients make up to this many writes during repair, to cause snapshots. */
const WRITES_MAX = 30
const WRITE_MS = 40
const LEAVE_CHANCE = 0.3

/**
 * Corrupts every node's log, and waits until all are rewritten. Some nodes are shut down gracefully
 * at once. The others must find the corruption while they run.
 */
export function* checkLogRepair<M extends { readonly type: string }, R, O, C extends Core<M, R>>({
  seed,
  world,
  cluster,
  workload,
  healMs,
}: RecoveryContext<M, R, O, C>): Phases {
  const random = streamOf(seed, STREAM.rot)
  const sound = new Set(cluster.sound)
  const nodes = cluster.nodes.filter(({ id }) => sound.has(id))
  yield until(healMs, () => cluster.isUp(sound), 'liveness: all are up')
  const rotten = nodes.flatMap((node) => {
    const damage = node.disk.rotLog(random)
    if (damage === null) return []
    world.tell(() => `${node.id}: ${damage.path} rots`)
    if (chance(random, LEAVE_CHANCE)) node.leave(healMs)
    return { id: node.id, ...damage }
  })
  for (let left = chance(random, 0.5) ? nextInt(random, 1, WRITES_MAX) : 0; left > 0; left--) {
    workload.write(healMs)
    const end = world.now + WRITE_MS
    yield until(healMs, () => world.now >= end, 'a pause')
  }
  const left = () => rotten.flatMap(({ id, path, remains }) => (remains() ? `${id}: ${path}` : []))
  yield until(
    healMs,
    () => left().length === 0,
    () => `logs are written again: ${left()}`,
    'rot',
  )
  yield until(healMs, () => nodes.every(({ armed }) => !armed), 'liveness: nodes stop')
  const applied = (): number => Math.max(...nodes.map(({ machine }) => machine?.appliedIndex ?? 0))
  const last = applied()
  // Cut the power to test the rewritten logs, which alone hold the votes for requests in flight.
  for (const node of nodes) if (node.alive) node.kill('power')
  yield until(healMs, () => cluster.isUp(sound), 'liveness: all start from their new logs')
  yield until(2 * healMs, () => workload.idle, 'liveness: all requests are answered')
  // With PBFT, all replicas may have lost the proof of the last commit. Their states then look
  // equal but are outdated, until they vote again.
  yield until(healMs, () => applied() >= last, 'liveness: the last entries are committed again')
}

export function* checkSnapshotRepair<
  M extends { readonly type: string },
  R,
  O,
  C extends Core<M, R>,
>({ seed, world, cluster, workload, healMs, checks }: RecoveryContext<M, R, O, C>): Phases {
  const random = streamOf(seed, STREAM.rot)
  const sound = new Set(cluster.sound)
  const nodes = cluster.nodes.filter(({ id }) => sound.has(id))
  const pause = (ms: number) => {
    const end = world.now + ms
    return until(ms + healMs, () => world.now >= end, 'a pause')
  }
  const damaged = (): string[] =>
    nodes.flatMap(({ id, disk, status }) =>
      disk.filesOf(status?.snapshot).flatMap((one) => (one.isIntact ? [] : `${id}: ${one.path}`)),
    )
  const isHealed = () => cluster.isUp(sound) && damaged().length === 0
  const healed = until(healMs, isHealed, () => `files are written again: ${damaged()}`, 'rot')

  checks['rot-healed'] = nodes.some(({ status }) => status?.snapshot !== undefined)
  if (!checks['rot-healed']) return
  // First wait for the repair of files that the fault phase has corrupted.
  yield healed
  yield pause(SETTLE_MS)
  for (const { id, disk, status } of nodes)
    for (const done of disk.rotFilesOf(status?.snapshot, random)) world.tell(() => `${id}: ${done}`)
  for (let left = chance(random, 0.5) ? nextInt(random, 1, WRITES_MAX) : 0; left > 0; left--) {
    workload.write(healMs)
    yield pause(WRITE_MS)
  }
  yield until(2 * healMs, () => workload.idle, 'liveness: all requests are answered')
  yield healed
  yield pause(SETTLE_MS)
  // Wait until the logs, which must reference the new files, are synced. That may take seconds.
  for (const node of nodes)
    yield until(
      healMs,
      () => node.driver?.status().unsyncedBatches === 0,
      'liveness: logs are synced',
    )

  const lost = (): number => nodes.reduce((sum, { disk }) => sum + disk.lostSnapshots, 0)
  const before = lost()
  const applied = (): number[] => nodes.map(({ machine }) => machine?.appliedIndex ?? 0)
  const last = Math.max(...applied())
  for (const node of nodes) node.kill('power')
  yield until(healMs, () => cluster.isUp(sound), 'liveness: all start again')
  check(lost() === before, 'rot', () => 'a node has lost a snapshot that it had written again')
  // The commit mark on disk may lag, so the last entries are applied only once there is a leader.
  yield until(healMs, () => Math.min(...applied()) >= last, 'liveness: all apply their logs again')
}
