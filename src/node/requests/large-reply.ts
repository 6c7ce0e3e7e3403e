/**
 * Shares a large signed reply. Every instance with the client's key gets it, so all of their
 * streams send one encoded message, whose reservation lasts until the last of them has sent it.
 */
import type { SubmitCommandsResponse } from '../../gen/quorate/v1/quorate.js'
import { encodedOnce } from '../../rpc/result-codec.js'
import type { Reservation } from '../../rpc/types.js'
import type { AuthenticatedReplies, SharedReply } from '../../server/signed-submissions.js'

export class LargeReply implements SharedReply {
  readonly vouched: AuthenticatedReplies
  /** Releases the creator's share of the reservation. Call it when all streams have the reply. */
  readonly release: () => void
  readonly hold: () => Reservation | null
  #message: SubmitCommandsResponse | null = null

  constructor(vouched: AuthenticatedReplies, reservation: Reservation | null) {
    this.vouched = vouched
    this.hold = reservation === null ? () => null : sharesOf(reservation)
    this.release = this.hold()?.release ?? (() => {})
  }

  get message(): SubmitCommandsResponse {
    this.#message ??= encodedOnce({ results: [], refused: [], vouched: [this.vouched] })
    return this.#message
  }
}

/** Returns a function that creates shares. They must not refer to the reply's original result. */
function sharesOf(whole: Reservation): () => Reservation {
  const shares = new Set<Reservation>()
  return () => {
    const share: Reservation = {
      isContended: () => whole.isContended(),
      release: () => {
        if (shares.delete(share) && shares.size === 0) whole.release()
      },
      split: () => null,
    }
    shares.add(share)
    return share
  }
}
