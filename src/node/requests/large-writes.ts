/**
 * Reserves the memory of a write's large response before the write is proposed. Once it is in the
 * log, every member must build the response, so only the receiving member can wait or reject.
 */
import { SMALL_RESPONSE_BYTES_MAX } from '../../base/response-size.js'
import type { Request } from '../../consensus/contract.js'
import { REFUSED_BY_CHECK } from '../../machine/answers.js'
import type { Command } from '../../machine/kv/commands.js'
import type { KvMachine } from '../../machine/kv/kv-machine.js'
import { tooManyRequests } from '../../rpc/message-reader.js'
import { Code, RpcError } from '../../rpc/status.js'
import type { Reservation } from '../../rpc/types.js'
import type { Job, Requester, WorkQueue } from '../../rpc/work-queue.js'
import { RESPONSE_COPIES } from '../../server/etcd/space-guard.js'
import type { Reserved, Sender } from '../../server/served-node.js'
import type { Reads } from './reads.js'

/** Limits the commands that wait behind others of their session, outside the work queue. */
const BEHIND_BYTES_MAX = 32 * 1024 * 1024

interface Parts {
  readonly store: Pick<KvMachine, 'space'>
  readonly queue: WorkQueue
  readonly reads: Pick<Reads, 'measure'>
  /** Returns why a write with a response of this size does not fit into free memory, or null. */
  refusal(command: Command, responseBytes: number): string | null
}

interface Write {
  readonly command: Command
  readonly requestBytes: number
  /** Starts the text of a rejection for lack of memory. */
  readonly errorPrefix: string
}

export class LargeWrites {
  readonly #parts: Parts
  /** The last waiting write of each client session that has one. */
  readonly #lastOfSession = new Map<number, Promise<unknown>>()
  #behindBytes = 0

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Reserves for a call of etcd's API. */
  reserve(command: Command, requestBytes: number, caller: Requester): Reserved {
    const bytes = this.#parts.store.space.responseBytes(command)
    if (bytes <= SMALL_RESPONSE_BYTES_MAX) return null
    const job = this.#parts.queue.open(caller)
    const write = { command, requestBytes, errorPrefix: 'quorate' }
    return this.#tryReserve(job, command, bytes) ?? this.#wait(job, write)
  }

  /**
   * Reserves for a command in a client's own session, in the order of arrival. Otherwise:
   * 1. Seq 5 waits. Seq 6 passes it, and its response fills the session.
   * 2. The client cannot acknowledge seq 6 before seq 5, for whose response there is no space.
   */
  reserveInSession(
    command: Command,
    request: Request,
    sender: Sender,
    timeoutMs: number,
  ): Reserved {
    const bytes = this.#parts.store.space.responseBytes(command)
    if (bytes <= SMALL_RESPONSE_BYTES_MAX) return null
    const { requester, end } = withTimeout(sender, timeoutMs)
    const job = this.#parts.queue.open(requester)
    const earlier = this.#lastOfSession.get(request.session)
    const reservation = earlier === undefined ? this.#tryReserve(job, command, bytes) : null
    if (reservation !== null) return reservation
    const write = { command, requestBytes: request.command.length, errorPrefix: REFUSED_BY_CHECK }
    if (earlier !== undefined && this.#behindBytes >= BEHIND_BYTES_MAX)
      return Promise.reject(tooManyRequests())
    this.#behindBytes += write.requestBytes
    const reserving = (earlier ?? Promise.resolve()).then(() => {
      this.#behindBytes -= write.requestBytes
      return this.#wait(job, write)
    })
    const forget = (): void => {
      end()
      if (this.#lastOfSession.get(request.session) === last)
        this.#lastOfSession.delete(request.session)
    }
    const last: Promise<void> = reserving.then(forget, forget)
    this.#lastOfSession.set(request.session, last)
    return reserving
  }

  /** Does not yield, so that a write that fits keeps its position among its caller's requests. */
  #tryReserve(job: Job, command: Command, bytes: number): Reservation | null {
    const { queue, refusal } = this.#parts
    if (!queue.tryReserve(job, RESPONSE_COPIES * bytes)) return null
    if (refusal(command, bytes) === null) return queue.reservationOf(job)
    queue.abort(job)
    return null
  }

  /** Measures the response first, because an estimate is no reason to delay or reject a write. */
  async #wait(job: Job, write: Write): Promise<Reservation | null> {
    const { store, queue, reads, refusal } = this.#parts
    const bytes = await reads.measure(store.space.measureResponse(write.command), job)
    if (bytes <= SMALL_RESPONSE_BYTES_MAX) return null
    const responseBytes = RESPONSE_COPIES * bytes
    if (!queue.tryReserve(job, responseBytes))
      await queue.wait(job, {
        slot: false,
        responseBytes,
        heldBytes: write.requestBytes,
        isWrite: true,
      })
    // Check the free memory only now, when the earlier responses have been sent.
    const why = refusal(write.command, bytes)
    if (why === null) return queue.reservationOf(job)
    queue.abort(job)
    throw new RpcError(Code.INVALID_ARGUMENT, `${write.errorPrefix}: ${why}`)
  }
}

/** Returns the requester of one command, whose stream may stay open. `end` clears its timer. */
function withTimeout(sender: Sender, timeoutMs: number): { requester: Requester; end(): void } {
  let deadline = performance.now() + timeoutMs
  let timer: NodeJS.Timeout | undefined
  const requester: Requester = {
    peer: sender.peer,
    path: sender.path,
    get cancelled() {
      return sender.cancelled
    },
    remainingMs: () => Math.max(0, deadline - performance.now()),
    onCancelled: (callback) => {
      timer = setTimeout(() => {
        deadline = 0
        callback()
      }, requester.remainingMs()).unref()
    },
  }
  return { requester, end: () => clearTimeout(timer) }
}
