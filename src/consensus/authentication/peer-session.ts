/**
 * Authenticates the messages on a stream between two members that share a secret. Each end picks a
 * nonce for the stream. The keys depend on both nonces, so messages cannot be replayed on another
 * stream. Every message ends with a seal: a MAC over the message and its position on the stream,
 * with a different key in each direction. The MAC covers a digest of the message. For long messages
 * the digest may be a GMAC, which takes a quarter of the time of SHA-256.
 */
import { Writer } from '../../base/varint.js'
import type { NodeId } from '../ids.js'
import { MAC_BYTES, macOf } from './macs.js'
import type { Hashing } from './suite.js'

/** The protobuf tag and length of field 15, which the message's decoder ignores. */
const TAG = [(15 << 3) | 2, MAC_BYTES]
const SEAL_BYTES = TAG.length + MAC_BYTES
const DIGEST_BYTES = 32
const PLACE_BYTES = 8
const NONCE_BYTES = 12
/** Shorter messages are hashed with SHA-256, which is cheaper. Both ends must use this limit. */
const GMAC_BYTES_MIN = 32 * 1024

export interface SealHashing extends Hashing {
  /** AES-256-GMAC. */
  readonly gmac?: (key: Uint8Array, nonce: Uint8Array, bytes: Uint8Array) => Uint8Array
}

export interface StreamEnd {
  readonly id: NodeId
  /** Incarnation of the process. */
  readonly incarnation: number
  /** A random number for this stream. */
  readonly nonce: Uint8Array
}

export interface StreamEnds {
  readonly clusterId: string
  /** The end that opened the stream. */
  readonly dialler: StreamEnd
  readonly listener: StreamEnd
  /** True if both ends have agreed on GMAC for long messages. */
  readonly gmac?: boolean
}

export class PeerSession {
  readonly #hashing: Hashing
  readonly #gmac: SealHashing['gmac']
  readonly #sending: Direction
  readonly #receiving: Direction

  /** `secret` must be known only to the two ends of the stream. */
  constructor(
    hashing: SealHashing,
    secret: Uint8Array,
    ends: StreamEnds,
    side: 'dialler' | 'listener',
  ) {
    this.#hashing = hashing
    this.#gmac = ends.gmac === true ? hashing.gmac : undefined
    const [fromDialler, fromListener] = (['dialler', 'listener'] as const).map(
      (speaker) => new Direction(hashing, secret, contextOf(ends, speaker)),
    ) as [Direction, Direction]
    const isDialler = side === 'dialler'
    this.#sending = isDialler ? fromDialler : fromListener
    this.#receiving = isDialler ? fromListener : fromDialler
  }

  /** Returns the MAC field (seal) to append to the next outgoing message. */
  sealOf(message: Uint8Array): Uint8Array {
    const seal = new Uint8Array(SEAL_BYTES)
    seal.set(TAG)
    seal.set(this.#macOf(this.#sending, message), TAG.length)
    return seal
  }

  /** Verifies the next incoming message's MAC. After a lost or injected message, all fail. */
  opens(sealed: Uint8Array): boolean {
    const length = sealed.length - SEAL_BYTES
    if (length < 0) return false
    const mac = this.#macOf(this.#receiving, sealed.subarray(0, length))
    // Compare in constant time.
    let difference = 0
    TAG.forEach((byte, i) => {
      difference |= byte ^ (sealed[length + i] ?? 0)
    })
    for (let i = 0; i < MAC_BYTES; i++)
      difference |= (mac[i] ?? 0) ^ (sealed[length + TAG.length + i] ?? 0)
    return difference === 0
  }

  #macOf(direction: Direction, message: Uint8Array): Uint8Array {
    const digest =
      this.#gmac === undefined || message.length < GMAC_BYTES_MIN
        ? this.#hashing.digest(message)
        : this.#gmac(direction.gmacKey, direction.nonce, message)
    return macOf(this.#hashing, direction.key, direction.next(digest))
  }
}

class Direction {
  readonly key: Uint8Array
  readonly gmacKey: Uint8Array
  readonly #input = new Uint8Array(PLACE_BYTES + DIGEST_BYTES)
  readonly #view = new DataView(this.#input.buffer)
  #place = 0

  constructor(hashing: Hashing, secret: Uint8Array, context: Uint8Array) {
    this.key = hashing.mac(secret, context)
    this.gmacKey = hashing.mac(secret, new Writer(256).raw(context).text('gmac').finish())
  }

  /** The GMAC nonce for the next message, which is its position on the stream. */
  get nonce(): Uint8Array {
    const nonce = new Uint8Array(NONCE_BYTES)
    new DataView(nonce.buffer).setFloat64(0, this.#place)
    return nonce
  }

  /** Returns the MAC's input: the message's position on the stream, and its digest. */
  next(digest: Uint8Array): Uint8Array {
    this.#view.setFloat64(0, this.#place++)
    this.#input.set(digest, PLACE_BYTES)
    return digest.length === DIGEST_BYTES
      ? this.#input
      : this.#input.subarray(0, PLACE_BYTES + digest.length)
  }
}

function contextOf(
  { clusterId, dialler, listener }: StreamEnds,
  speaker: 'dialler' | 'listener',
): Uint8Array {
  const w = new Writer(256).text('quorate-peer-stream-1').text(speaker).text(clusterId)
  for (const { id, incarnation, nonce } of [dialler, listener])
    w.text(id).varint(incarnation).chunk(nonce)
  return w.finish()
}
