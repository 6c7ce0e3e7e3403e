/**
 * Simulates a node whose disk was replaced. It must not participate before its handshakes finish,
 * and must then exit: it contacts peers one by one until one rejects it. The original disk is kept
 * and restored later.
 */
import type { RandomState } from '../../base/random.js'
import type { DiskCopy, SimDisk } from '../disk/disk.js'
import type { Handshake, Identity, IdentityCopy } from './identity.js'
import type { ProcessLifecycle } from './life.js'

/** A backup of a node's disk, which a fault can restore later. */
export interface Backup {
  readonly image: DiskCopy
  readonly identity: IdentityCopy
}

export interface ReplacedDiskSetup {
  readonly disk: SimDisk
  readonly identity: Identity
  readonly life: ProcessLifecycle
  readonly after: (ms: number, task: () => void) => void
  readonly incarnation: () => number
  /** Exchanges handshakes with every peer that can be reached. */
  readonly greet: (greeted: (greeting: Handshake) => void) => void
  readonly refused: (mark: 'wiped-disk-refused' | 'old-copy-refused', why: string) => void
}

const GREET_MS = 20

export class ReplacedDisk {
  readonly #parts: ReplacedDiskSetup
  #own: DiskCopy | null = null
  #copy: Backup | null = null
  #refused = false

  constructor(parts: ReplacedDiskSetup) {
    this.#parts = parts
  }

  get isIn(): boolean {
    return this.#own !== null
  }

  backup(): Backup {
    const { disk, identity } = this.#parts
    return { image: disk.image(), identity: identity.copy() }
  }

  /** Replaces the disk by the backup, or by an empty disk if null. The process must be down. */
  exchange(copy: Backup | null): void {
    const { disk, identity, incarnation } = this.#parts
    this.#own = disk.image()
    this.#copy = copy
    this.#refused = false
    identity.exchange(copy?.identity ?? null, incarnation())
    if (copy === null) disk.wipe()
    else disk.restoreImage(copy.image)
  }

  /**
   * Truncates the log on the node's own disk. The node must reject that disk at startup without
   * help from a peer.
   */
  loseLogEnd(random: RandomState): string | null {
    const { disk } = this.#parts
    const own = disk.image()
    const what = disk.loseLogEnd(random)
    if (what !== null) this.#own = own
    return what
  }

  putBack(): void {
    const { disk, identity } = this.#parts
    if (this.#own === null) return
    disk.restoreImage(this.#own)
    this.#own = null
    this.#copy = null
    identity.putBack()
  }

  /** Starts the process on the replaced disk, unless peers have already rejected that disk. */
  start(): void {
    const { life, after, greet, refused, identity } = this.#parts
    if (this.#refused) return
    life.begin()
    const copy = this.#copy?.identity ?? null
    const living = life.witness()
    const next = life.guarded(() => {
      greet((greeting) => {
        if (!living()) return
        const why = identity.refusalOf(greeting, copy)
        if (why === null) return
        this.#refused = true
        refused(copy === null ? 'wiped-disk-refused' : 'old-copy-refused', why)
      })
      after(GREET_MS, next)
    })
    next()
  }
}
