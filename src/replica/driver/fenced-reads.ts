/**
 * PBFT's reads without ordering. Each waits until the machine has applied what the core had
 * prepared when it came (consensus/pbft/reads.ts).
 */
import type { Core, ReadFence } from '../../consensus/contract.js'
import type { MachinePort } from './ports.js'

/**
 * With an epoch the caller may query the machine synchronously. Null: this node does not answer the
 * read, and the client has to order it.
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
  /** Those that wait here or for the machine. */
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

  /** `executed`: the last index whose Apply was emitted. */
  add(executed: number, deadline: number, done: FencedReadDone): void {
    const fence = this.#core.readFence?.() ?? null
    if (fence === null || this.#size >= this.#max) return done(null)
    this.#size++
    const read = { fence, deadline, done }
    if (fence.index <= executed) this.#pass(read)
    else this.#waiting.push(read)
  }

  /** A prepared index may never be committed, so reads also end at their deadline. */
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
    // The index of the fence may have ended the epoch.
    if (this.#core.readFence?.()?.epoch !== epoch) this.#end(read, null)
    else this.#machine.inOrder(() => this.#end(read, epoch))
  }

  #end({ done }: FencedRead, epoch: number | null): void {
    this.#size--
    done(epoch)
  }
}
