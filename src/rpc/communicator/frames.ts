/**
 * Builds the frames that carry messages, with their checksums. Most messages go to all peers, so
 * the frame for the first peer is reused for the others instead of being encoded and summed again.
 */
import { crc32c } from '../../base/crc32c.js'
import { FIRST_EPOCH } from '../../consensus/ids.js'
import type { PeerFrame } from '../../gen/quorate/peer/v1/peer.js'

export class Frames {
  readonly #groupId: number
  #last: PeerFrame | null = null
  #isLastSealed = false

  constructor(groupId: number) {
    this.#groupId = groupId
  }

  /** Returns a frame for the messages, which must not change later. A MAC replaces the CRC. */
  of(messages: Uint8Array[], isSealed = false): PeerFrame {
    const last = isSealed === this.#isLastSealed ? this.#last : null
    if (last !== null && areSame(last.messages, messages)) return last
    this.#isLastSealed = isSealed
    let checksum = 0
    if (!isSealed) for (const bytes of messages) checksum = crc32c(bytes, checksum)
    // No spread: V8 adds fields after a spread slowly, which costs 1 % of a Put's CPU time.
    this.#last = {
      configurationEpoch: FIRST_EPOCH,
      groupId: this.#groupId,
      messages,
      crc32c: checksum,
    }
    return this.#last
  }
}

function areSame(a: readonly Uint8Array[], b: readonly Uint8Array[]): boolean {
  return a.length === b.length && a.every((bytes, i) => bytes === b[i])
}
