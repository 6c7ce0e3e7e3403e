/**
 * Serializes local acquisitions of one lock name under one lease. As in etcd's own recipes they all
 * use the same key, so the cluster cannot tell them apart.
 */
export class LocalLockQueues {
  readonly #byName = new Map<string, Queue>()

  isTaken(name: string): boolean {
    return this.#byName.get(name)?.isTaken ?? false
  }

  /** Resolves when all earlier local holders have finished. Throws the signal's reason. */
  async take(name: string, signal: AbortSignal): Promise<LockTurn> {
    const queue = this.#byName.get(name) ?? { last: null, isTaken: false, waiting: new Set() }
    this.#byName.set(name, queue)
    if (queue.isTaken) await wait(queue, signal)
    queue.isTaken = true
    const isPassedOn = () => this.#byName.get(name)?.last !== turn
    const turn: LockTurn = new LockTurn({
      isPassedOn,
      passOn: () => {
        const [next] = queue.waiting
        if (next === undefined) queue.isTaken = false
        else next()
      },
      forget: () => {
        if (!queue.isTaken && !isPassedOn()) this.#byName.delete(name)
      },
    })
    queue.last = turn
    return turn
  }
}

interface Queue {
  /** The current or most recent holder of the lock in this process. */
  last: LockTurn | null
  isTaken: boolean
  /** Waiters in arrival order. An aborted waiter is removed. */
  readonly waiting: Set<() => void>
}

export class LockTurn {
  /** Whether another caller in this process has acquired the lock after this one. */
  readonly isPassedOn: () => boolean
  readonly #passOn: () => void
  readonly #forget: () => void
  #isOver = false

  constructor(of: {
    readonly isPassedOn: () => boolean
    readonly passOn: () => void
    readonly forget: () => void
  }) {
    this.isPassedOn = of.isPassedOn
    this.#passOn = of.passOn
    this.#forget = of.forget
  }

  end(): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#passOn()
  }

  /**
   * Lets the next local waiter proceed, and drops the queue if it is unused. Call it only once the
   * lock's key is known to be deleted.
   */
  close(): void {
    this.end()
    this.#forget()
  }
}

function wait({ waiting }: Queue, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const leave = () => {
      waiting.delete(go)
      signal.removeEventListener('abort', aborted)
    }
    const go = () => {
      leave()
      resolve()
    }
    const aborted = () => {
      leave()
      reject(signal.reason)
    }
    if (signal.aborted) return aborted()
    waiting.add(go)
    signal.addEventListener('abort', aborted)
  })
}
