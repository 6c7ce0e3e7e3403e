/**
 * A node's own work on its store: enforces the space quota, compacts automatically and frees
 * removed revisions.
 */

import { goDuration } from '../base/go-duration.js'
import type { Log } from '../base/log.js'
import type { KvMachine } from '../machine/kv/kv-machine.js'
import { unlessUnreadable } from '../machine/pages/files.js'
import { AutoCompaction } from '../server/etcd/auto-compaction.js'
import type { EtcdBackend } from '../server/etcd/backend.js'
import { SpaceGuard } from '../server/etcd/space-guard.js'
import type { NodeLimits } from './config.js'
import { Defragmenter } from './defragmenter.js'
import type { DiskGuard } from './disk-guard.js'
import { defaultQuota, fits, type MemoryWatch, pagesMax } from './host/memory.js'
import type { StateChecks } from './members/state-checks.js'
import type { NodeReplica } from './node-replica.js'
import { PageReserve } from './page-reserve.js'

const CHECK_EVERY_MS = 500

interface SliceClock {
  readonly now: () => number
  readonly soon: (task: () => void) => void
}

export interface MaintenanceParts {
  readonly limits: NodeLimits
  readonly replica: NodeReplica
  readonly kv: KvMachine
  readonly backend: EtcdBackend
  /** This node's member id, in decimal. */
  readonly member: string
  readonly log: Log
  readonly memory: MemoryWatch
  readonly disk: DiskGuard
  readonly clock: SliceClock
  /** Null if members do not compare their states. */
  readonly checks: StateChecks | null
}

/** Enforces the quota and compacts periodically until the node stops. */
export function startStoreMaintenance(parts: MaintenanceParts): {
  readonly space: SpaceGuard
  readonly defragmenter: Defragmenter
} {
  const { limits, replica, kv, backend, checks } = parts
  const { autoCompaction } = limits
  const space = spaceGuardOf(parts)
  const leads = () => replica.progress.leader === replica.name
  const compacted = (revision: number): void =>
    parts.log.info({ revision }, `completed auto ${autoCompaction?.mode} compaction`)
  const compactor = { backend, store: kv, leads, compacted }
  const compaction =
    autoCompaction === null
      ? null
      : new AutoCompaction(compactor, autoCompaction, performance.now())
  const reserve = new PageReserve(kv)
  const surplus = new RevisionCollector((eventsMax) => kv.collect(eventsMax), parts.clock)
  const collect = (): void => {
    reserve.clear()
    surplus.start()
  }
  const defragmenter = new Defragmenter({ ...parts, collect })
  let collected = 0
  const check = (): void => {
    if (!replica.healthy) return clearInterval(timer)
    // A start may have to apply the deletion of all keys.
    if (replica.catchingUp() !== null) return parts.memory.look()
    space.look()
    // A snapshot or a backup may have held the garbage until now.
    const isLeft = kv.collectable && kv.counts.collected === collected
    collected = kv.counts.collected
    if (reserve.adjust(performance.now(), parts.memory.isTight) || isLeft) surplus.start()
    defragmenter.tick(performance.now())
    compaction?.tick(performance.now())
    checks?.tick(performance.now())
  }
  const timer = setInterval(unlessUnreadable(check), CHECK_EVERY_MS)
  timer.unref()
  return { space, defragmenter }
}

function spaceGuardOf(parts: MaintenanceParts): SpaceGuard {
  const { limits, replica, kv, backend, member, log, memory } = parts
  const { maxBytes: memoryBytes } = memory
  const isDefault = limits.quotaBytes === 0
  const quotaBytes = isDefault ? defaultQuota(memoryBytes) : limits.quotaBytes
  if (!isDefault && quotaBytes !== null && !fits(quotaBytes, memoryBytes))
    log.warn(
      { quotaBytes, memoryBytes, default: defaultQuota(memoryBytes) },
      'the quota does not fit into the memory of this process: writes will be refused before it is reached',
    )
  const disk = {
    isFull: () => parts.disk.isFull,
    leads: () => replica.progress.leader === replica.name,
    isAlone: () => replica.members.length === 1,
  }
  const pages = { bytesMax: pagesMax(memoryBytes), freeBytes: () => memory.freeBytes }
  return new SpaceGuard({ store: kv, backend, member, quotaBytes, isDefault, memory, disk, pages })
}

/** Length of one slice. With a pause of V8's garbage collector in it, it still stays below 5 ms. */
const SLICE_MS = 1
/** Revisions freed between two readings of the clock. After a start each may read two pages. */
const EVENTS_PER_CLOCK_READ = 16

/** Receives the durations for the metrics. */
export interface CompactionTimes {
  slice(ms: number): void
  /** Time from the start of the first slice of a compaction to the end of the last. */
  compacted(ms: number): void
}

/** Also logs each compaction, in etcd's words. Those that overlap end in one line. */
export function loggedCompactions(
  times: CompactionTimes,
  log: Log,
): CompactionTimes & { begins(revision: number): void } {
  let unfinished: number | null = null
  return {
    begins: (revision) => {
      unfinished = revision
      log.info({ revision }, 'compact tree index')
    },
    slice: (ms) => times.slice(ms),
    compacted: (ms) => {
      times.compacted(ms)
      if (unfinished === null) return
      const fields = { 'compact-revision': unfinished, took: goDuration(ms) }
      log.info(fields, 'finished scheduled compaction')
      unfinished = null
    },
  }
}

/**
 * Frees the revisions that compactions removed. It works in short slices, so that requests are
 * served in between and an idle node frees them as well.
 */
export class RevisionCollector {
  readonly #collect: (eventsMax: number) => boolean
  readonly #now: () => number
  readonly #soon: (task: () => void) => void
  readonly #times: CompactionTimes | null
  #due = false
  #began: number | null = null

  /** `collect` frees up to `eventsMax` revisions and returns whether there are more. */
  constructor(
    collect: (eventsMax: number) => boolean,
    host: SliceClock,
    times: CompactionTimes | null = null,
  ) {
    this.#collect = collect
    this.#now = host.now
    this.#soon = host.soon
    this.#times = times
  }

  /** Frees everything that can be freed now. Does nothing while it is already at work. */
  start(): void {
    if (this.#due) return
    this.#due = true
    this.#soon(() => {
      this.#due = false
      const from = this.#now()
      this.#began ??= from
      let more = true
      let now = from
      while (more && now < from + SLICE_MS) {
        more = this.#collect(EVENTS_PER_CLOCK_READ)
        now = this.#now()
      }
      this.#times?.slice(now - from)
      if (more) this.start()
      else {
        this.#times?.compacted(now - this.#began)
        this.#began = null
      }
    })
  }
}
