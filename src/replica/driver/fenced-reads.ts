/**
 * PBFT's read-only requests, which skip ordering. Each read waits until the state machine has
 * applied its fence: the last index that the core had prepared when the read arrived
 * (consensus/pbft/reads.ts).
 */
import type { Core, ReadFence } from '../../consensus/contract.js'
import type { MachinePort } from './ports.js'

/**
 * If `epoch` is set, the caller may query the state machine synchronously. If it is null, this node
 * declines the read, and the client must submit it as an ordered request.
 */
export type FencedReadDone = (epoch: number | null) => void

interface FencedRead {
  readonly fence: ReadFence
  readonly deadline: number
  readonly done: FencedReadDone
}

export class FencedReads {
  readonly #core: Pick<Core<unknown, unknown>, 'readFence'>
  readonly #machine: Pick<MachinePort, 'inOrder'>
  readonly #max: number
  #waiting: FencedRead[] = []
  /** Number of reads that wait for a prepared entry to commit, or for the state machine. */
  #size = 0

  constructor(
    core: Pick<Core<unknown, unknown>, 'readFence'>,
    machine: Pick<MachinePort, 'inOrder'>,
    max: number,
  ) {
    this.#core = core
    this.#machine = machine
    this.#max = max
  }

  get isWaiting(): boolean {
    return this.#waiting.length > 0
  }

  /** Queues a read. `executed` is the last index that the core has passed to the state machine. */
  add(executed: number, deadline: number, done: FencedReadDone): void {
    const fence = this.#core.readFence?.() ?? null
    if (fence === null || this.#size >= this.#max) return done(null)
    this.#size++
    const read = { fence, deadline, done }
    if (fence.index <= executed) this.#pass(read)
    else this.#waiting.push(read)
  }

  /**
   * Runs the reads whose awaited index has been executed. The other reads are declined at their
   * deadlines, because that index may never commit.
   */
  release(executed: number, now: number): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const read of waiting) {
      if (read.fence.index <= executed) this.#pass(read)
      else if (read.deadline <= now) this.#end(read, null)
      else this.#waiting.push(read)
    }
  }

  endAll(): void {
    for (const read of this.#waiting.splice(0)) this.#end(read, null)
  }

  #pass(read: FencedRead): void {
    const { epoch } = read.fence
    // Decline the read if the entry that it waited for has started a new epoch.
    if (this.#core.readFence?.()?.epoch !== epoch) this.#end(read, null)
    else this.#machine.inOrder(() => this.#end(read, epoch))
  }

  #end({ done }: FencedRead, epoch: number | null): void {
    this.#size--
    done(epoch)
  }
}
