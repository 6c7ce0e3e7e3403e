/**
 * Hashes and compares passwords. One bcrypt hash takes about 60 ms in Node's small thread pool,
 * which also writes the log to disk. So only a few run at once, however many clients log in.
 */
import { Code, RpcError } from '../../../rpc/status.js'
import { type Requester, THIS_NODE, type WorkLimits, WorkQueue } from '../../../rpc/work-queue.js'

/** The functions of a bcrypt library. They must not block the event loop. */
export interface Bcrypt {
  hash(password: string, cost: number): Promise<string>
  compare(password: string, hash: string): Promise<boolean>
}

const LIMITS: WorkLimits = {
  // Use only two of Node's default four threads, which also do file I/O and DNS lookups.
  width: 2,
  // The last waiter in a full queue waits about 30 s.
  waitersMax: 1_000,
  responseBytesMax: 0,
  heldBytesMax: 4 * 1024 * 1024,
}
/** bcrypt ignores bytes beyond this length, so two different longer passwords could match. */
export const PASSWORD_BYTES_MAX = 72

export class Passwords {
  readonly queue: WorkQueue = new WorkQueue(LIMITS)
  readonly #bcrypt: Bcrypt
  readonly #cost: number

  constructor(bcrypt: Bcrypt, cost: number) {
    this.#bcrypt = bcrypt
    this.#cost = cost
  }

  /** Hashes a password with bcrypt. Throws RpcError if it is too long or the queue is full. */
  hash(password: string, requester: Requester = THIS_NODE): Promise<string> {
    if (isTooLong(password))
      throw new RpcError(Code.UNKNOWN, 'bcrypt: password length exceeds 72 bytes')
    return this.#run(requester, password, () => this.#bcrypt.hash(password, this.#cost))
  }

  /**
   * Compares a password with `hash`, which is null or empty if the user is missing or has no
   * password. That case takes as long as a comparison with the hash `like`, so that timing reveals
   * nothing. Throws RpcError.
   */
  async matches(
    password: string,
    hash: string | null,
    like = '',
    requester: Requester = THIS_NODE,
  ): Promise<boolean> {
    const isKnown = hash !== null && hash !== ''
    const other = isKnown ? hash : this.#hashOfNobody(like)
    const isSame = await this.#run(requester, password, () => this.#bcrypt.compare(password, other))
    return isSame && isKnown && !isTooLong(password)
  }

  /** Returns a hash that matches no password, with the same cost as `like`. */
  #hashOfNobody(like: string): string {
    const cost = /^\$2[abxy]?\$(\d\d)\$/.exec(like)?.[1] ?? String(this.#cost).padStart(2, '0')
    return `$2b$${cost}$${'.'.repeat(53)}`
  }

  #run<T>(requester: Requester, password: string, work: () => Promise<T>): Promise<T> {
    const need = { slot: true, responseBytes: 0, heldBytes: password.length }
    return this.queue.run(requester, need, (job) => {
      this.queue.requireWanted(job)
      return work()
    })
  }
}

function isTooLong(password: string): boolean {
  return Buffer.byteLength(password) > PASSWORD_BYTES_MAX
}
