/**
 * Replies of one replica under one signature, or under one MAC if they are all for one client that
 * shares a key with the replica. On a shared connection, one signature covers replies to many
 * clients. Clients that share a keyring verify it once.
 */

import { equalBytes } from '../../base/bytes.js'
import type { Keyring } from '../../consensus/authentication/keyring.js'
import { MAC_BYTES } from '../../consensus/authentication/macs.js'
import { type SigningIdentity, verifyRepliesMac } from '../../consensus/authentication/sealed.js'
import type { NodeId } from '../../consensus/ids.js'
import type { VouchedAnswer, VouchedAnswers, Voucher } from '../../gen/quorate/v1/quorate.js'

export class SignedReplyBatch {
  readonly answers: readonly VouchedAnswer[]
  readonly #voucher: Voucher
  /** Who has verified the batch: a keyring for a signature, or a client's public key for a MAC. */
  #keyring: Keyring | null = null
  #client: Uint8Array | null = null
  #isGood = false

  constructor({ voucher, answers }: VouchedAnswers) {
    this.answers = answers
    this.#voucher = voucher ?? { replica: '', view: 0, seal: new Uint8Array(0) }
  }

  /** The replica that the batch claims to come from. `isAuthentic` verifies the claim. */
  get replica(): NodeId {
    return this.#voucher.replica
  }

  /** The replica's view when it replied. */
  get view(): number {
    return this.#voucher.view
  }

  /** Verifies the batch's signature or MAC. `voice` holds the calling client's keys. */
  isAuthentic(keyring: Keyring, voice: SigningIdentity): boolean {
    const { seal } = this.#voucher
    if (seal.length === MAC_BYTES) return this.#isMaced(voice)
    if (this.#keyring === keyring) return this.#isGood
    this.#isGood = keyring.verifyReplies(this, seal)
    this.#keyring = keyring
    return this.#isGood
  }

  /**
   * Verifies the batch's MAC. A MAC is valid for one client only, so it is computed once, even if a
   * faulty replica addresses the batch to many clients.
   */
  #isMaced(voice: SigningIdentity): boolean {
    const { publicKey } = voice.signer
    if (this.#client === null) {
      this.#isGood = verifyRepliesMac(voice, this, this.#voucher.seal)
      this.#client = publicKey
    }
    return this.#isGood && equalBytes(this.#client, publicKey)
  }
}
