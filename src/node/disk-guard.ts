/**
 * What a node does when its disk is nearly full, since a failed write would stop it: it hands
 * leadership over, and keeps the remaining space for the commands that free some.
 */
import type { Log } from '../base/log.js'
import type { DiskNeeds, Request } from '../consensus/contract.js'
import type { Index } from '../consensus/ids.js'
import { decodeCall } from '../machine/auth/caller.js'
import { needsSpace } from '../machine/kv/alarms.js'
import { decodeCommand } from '../machine/kv/commands.js'
import type { KvMachine } from '../machine/kv/kv-machine.js'
import { SNAPSHOT_FOLDER, WAL_FOLDER } from '../replica/storage.js'
import type { NodeConfig } from './config.js'
import type { Disk } from './host/disk.js'
import { DiskSpace } from './host/disk-space.js'
import type { NodeReplica } from './node-replica.js'

const MEASURE_EVERY_MS = 5_000

interface Parts {
  readonly config: NodeConfig
  readonly served: NodeReplica
  /** Null for an embedder's machine, of whose commands none is known to free space. */
  readonly kv: KvMachine | null
  readonly disk: Disk
  readonly log: Log
}

export class DiskGuard {
  /** Set while this node is defragmented. */
  snapshotWanted: Index = 0
  /** The sizes of the files when they were last measured. */
  usedBytes: { readonly log: number; readonly snapshots: number } = { log: 0, snapshots: 0 }
  readonly #parts: Parts
  readonly #space: DiskSpace
  #timer: NodeJS.Timeout | undefined

  constructor(parts: Parts) {
    const { config, served, disk } = parts
    this.#parts = parts
    this.#space = new DiskSpace(
      () => disk.freeBytes(config.dataDir),
      config.limits.diskReserveBytes,
      (isLow, freeBytes) => this.#changed(isLow, freeBytes),
      () => served.progress.leader === served.name,
      () => this.#lacksSnapshot,
    )
  }

  get isFull(): boolean {
    return this.#space.isLow
  }

  /** Free bytes beyond the reserve. */
  get spareBytes(): number {
    return this.#space.freeBytes - this.#parts.config.limits.diskReserveBytes
  }

  start(): Promise<void> {
    this.#timer = setInterval(() => void this.measure(), MEASURE_EVERY_MS).unref()
    return this.measure()
  }

  stop(): void {
    clearInterval(this.#timer)
    this.#space.stop()
  }

  async measure(): Promise<void> {
    const { config, disk } = this.#parts
    const [log, snapshots] = await Promise.all([
      disk.usedBytes(`${config.dataDir}/${WAL_FOLDER}`),
      disk.usedBytes(`${config.dataDir}/${SNAPSHOT_FOLDER}`),
      this.#space.start(),
    ])
    this.usedBytes = { log, snapshots }
  }

  /** Returns what the core has to know with its next tick, if anything. */
  needs(snapshotIndex: Index): DiskNeeds | undefined {
    const { config, kv } = this.#parts
    // PBFT's replicas certify each other's snapshots, so all of them write the one that is asked for.
    const asked = config.protocol === 'pbft' ? (kv?.space.snapshotAsked?.index ?? 0) : 0
    const snapshotWanted = asked > snapshotIndex ? asked : this.snapshotWanted
    const lacksSnapshot = this.#lacksSnapshot
    return snapshotWanted > 0 || lacksSnapshot ? { snapshotWanted, lacksSnapshot } : undefined
  }

  get #lacksSnapshot(): boolean {
    const { kv, served } = this.#parts
    return kv !== null && served.running?.snapshots.lacksSpace === true
  }

  #changed(isLow: boolean, freeBytes: number): void {
    const { config, served, log } = this.#parts
    const problem = `no space: ${freeBytes} bytes left on the disk of ${config.name}`
    served.space(isLow ? problem : null, (request) => this.#mayUseReserve(request))
    log.warn({ freeBytes }, isLow ? 'the disk is nearly full' : 'the disk has space again')
    // With PBFT all replicas write the same, so their disks fill up together.
    if (isLow && config.protocol === 'raft') served.running?.handOver()
  }

  #mayUseReserve(request: Request): boolean {
    const { kv, config } = this.#parts
    if (kv === null) return false
    if (request.session === 0) return true
    const command = decodeCommand(decodeCall(request.command).command)
    switch (command.type) {
      case 'DeleteRange':
      case 'LeaseRevoke':
      case 'Compact':
      case 'Alarm':
      case 'Auth':
        return true
      case 'Refused':
        return false
      default:
        // Renewals of leases never end, so they must not take the log's last segment.
        if (this.#space.freeBytes < config.limits.segmentBytes) return false
        return !needsSpace(command) || kv.space.needsWrite
    }
  }
}
