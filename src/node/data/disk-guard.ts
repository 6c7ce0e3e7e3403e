import type { DiskNeeds, Request } from '../../consensus/contract.js'
import type { Index } from '../../consensus/ids.js'
import { decodeCall } from '../../machine/auth/caller.js'
import { needsSpace } from '../../machine/kv/alarms.js'
import { isBackupCommand } from '../../machine/kv/backup-command.js'
import { decodeCommand } from '../../machine/kv/commands.js'
import { SNAPSHOT_FOLDER, WAL_FOLDER } from '../../replica/storage.js'
import { DiskSpace } from '../host/disk-space.js'
import type { Node } from '../node.js'

const MEASURE_EVERY_MS = 5_000

export class DiskGuard {
  /** The index of the snapshot that a running defragmentation needs, or 0. */
  snapshotWanted: Index = 0
  /** The sizes of the files when they were last measured. */
  usedBytes: { readonly log: number; readonly snapshots: number } = { log: 0, snapshots: 0 }
  /** The message with which writes are rejected while the disk is nearly full. Otherwise null. */
  problem: string | null = null
  readonly #node: Node
  readonly #space: DiskSpace

  constructor(node: Node) {
    const { config, host, replica } = node
    this.#node = node
    this.#space = new DiskSpace(
      () => host.disk.freeBytes(config.dataDir),
      config.limits.diskReserveBytes,
      (isLow, freeBytes) => this.#changed(isLow, freeBytes),
      () => replica.leads,
      () => this.#lacksSnapshot,
    )
  }

  get isFull(): boolean {
    return this.#space.isLow
  }

  /** The free disk space, or Infinity while it is unknown. */
  get freeBytes(): number {
    return this.#space.freeBytes
  }

  /** Free bytes beyond the reserve. */
  get spareBytes(): number {
    return this.#space.freeBytes - this.#node.config.limits.diskReserveBytes
  }

  start(): Promise<void> {
    const timer = setInterval(() => void this.measure(), MEASURE_EVERY_MS).unref()
    this.#node.life.atEnd('ports', () => {
      clearInterval(timer)
      this.#space.stop()
    })
    return this.measure()
  }

  async measure(): Promise<void> {
    const {
      config,
      host: { disk },
    } = this.#node
    const [log, snapshots] = await Promise.all([
      disk.usedBytes(`${config.dataDir}/${WAL_FOLDER}`),
      disk.usedBytes(`${config.dataDir}/${SNAPSHOT_FOLDER}`),
      this.#space.start(),
    ])
    this.usedBytes = { log, snapshots }
  }

  /**
   * Returns why the request must not enter the log on this nearly full disk, or null.
   * A follower never rejects a request for lack of space, or this could happen:
   * 1. The disk of n1 is full, and n1 has transferred leadership to n2.
   * 2. A client sends a request to n1, is told to back off, and retries on n1.
   * 3. It never learns that n2 leads and has space.
   */
  refusal(request: Request): string | null {
    if (this.problem === null) return null
    const { leader, leads } = this.#node.replica
    return (leader !== null && !leads) || this.#mayUseReserve(request) ? null : this.problem
  }

  /** Returns what the core's next tick must know: that a snapshot is wanted, or does not fit. */
  needs(snapshotIndex: Index): DiskNeeds | undefined {
    const {
      protocol,
      replica: { kv },
    } = this.#node
    // With PBFT, all replicas write the snapshot that was requested through the log.
    const asked = protocol.certifiesState ? (kv?.space.snapshotAsked?.index ?? 0) : 0
    const snapshotWanted = asked > snapshotIndex ? asked : this.snapshotWanted
    const lacksSnapshot = this.#lacksSnapshot
    return snapshotWanted > 0 || lacksSnapshot ? { snapshotWanted, lacksSnapshot } : undefined
  }

  get #lacksSnapshot(): boolean {
    const { kv, running } = this.#node.replica
    return kv !== null && running?.snapshots.writer.lacksSpace === true
  }

  #changed(isLow: boolean, freeBytes: number): void {
    const { config, protocol, replica, communicator, log } = this.#node
    const wasLow = this.problem !== null
    const problem = `no space: ${freeBytes} bytes left on the disk of ${config.name}`
    this.problem = isLow ? problem : null
    log.warn({ freeBytes }, isLow ? 'the disk is nearly full' : 'the disk has space again')
    if (isLow !== wasLow) communicator.announce()
    // Transfer leadership only to a member with free space, or it would be passed back endlessly.
    if (isLow && protocol.electsLeader)
      replica.running?.handOver('full-disk', (id) => !communicator.hasFullDisk(id))
  }

  #mayUseReserve(request: Request): boolean {
    const {
      config,
      replica: { kv },
    } = this.#node
    // No command of a custom state machine is known to free space.
    if (kv === null) return false
    if (request.session === 0 || isBackupCommand(request.command)) return true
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
        // Lease renewals never stop, so they must not use up the space for the last log segment.
        if (this.#space.freeBytes < config.limits.segmentBytes) return false
        return !needsSpace(command) || kv.space.needsWrite
    }
  }
}
