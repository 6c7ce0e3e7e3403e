/**
 * MACs for a COMMIT, one per replica in name order. A replica whose own MAC is valid can count the
 * vote without verifying its signature. MACs suffice because each replica receives the votes
 * directly, and need not convince a third party (TOCS 2002 §3.2.3).
 *
 * The signature is for a lagging replica that gets Q COMMITs from a peer. A faulty replica may send
 * valid MACs with an invalid signature. A batch committed with that vote can be executed, but not
 * proved to others. Therefore:
 * 1. A random sample of signatures is verified although the MAC is valid.
 * 2. Each COMMIT is verified before it is sent as a proof. After one invalid signature, the
 *    sender's MACs are no longer accepted.
 *
 * Batches that are already unprovable are agreed on again in the next view, or covered by the next
 * checkpoint (decision 14). PREPAREs have no MACs, since a view change may need any prepared
 * certificate.
 */
import { concat, EMPTY } from '../../base/bytes.js'
import { Reader, Writer } from '../../base/varint.js'
import type { NodeId } from '../ids.js'
import type { Commit } from '../pbft/messages.js'
import { inMacOrder, isMacAt, MAC_BYTES, type MacOptions, macKey, macOf } from './macs.js'
import type { NamedKey } from './suite.js'

const CONTEXT = 'quorate-commit-mac-1'
/** First byte of a message with MACs. No other message begins with it. */
const MACED = 255
/** One in this many COMMITs has its signature verified even though its MAC is valid. */
export const VERIFIED_ONE_IN = 16

/** A received message, split into its MAC vector and the encoded message. */
export interface MessageWithMacs {
  readonly bytes: Uint8Array
  /** One MAC per replica, or empty if the message has none. */
  readonly macs: Uint8Array
}

/** Splits the MAC vector off a received message. Returns null if the bytes are malformed. */
export function splitMacs(bytes: Uint8Array): MessageWithMacs | null {
  if (bytes[0] !== MACED) return { bytes, macs: EMPTY }
  const r = new Reader(bytes, 1)
  const macs = r.chunk()
  return r.ok ? { bytes: r.take(r.left), macs } : null
}

export interface CommitMacsHost {
  verify(commit: Commit): boolean
  /** Returns an unpredictable number in [0, 1). */
  random(): number
  /** Called once for a sender with valid MACs and an invalid signature. */
  onHollow(sender: NodeId): void
}

export class CommitMacs {
  readonly #options: MacOptions
  readonly #host: CommitMacsHost
  readonly #replicas: readonly NamedKey[]
  /** The index of this replica's MAC in a message's MAC vector. */
  readonly #place: number
  /** Keys for messages to each other replica; null if no shared secret can be derived. */
  #keysTo: readonly (Uint8Array | null)[] | null = null
  /** Keys for messages from each other replica. */
  readonly #keysFrom = new Map<NodeId, Uint8Array | null>()
  /** Senders of invalid signatures. */
  readonly #hollow = new Set<NodeId>()
  /** Caches the last message, because all replicas get the same bytes. */
  #last: { readonly bytes: Uint8Array; readonly maced: Uint8Array } | null = null

  /** `name` is this replica's name. `options.signer` must hold its key. */
  constructor(name: NodeId, options: MacOptions, host: CommitMacsHost) {
    this.#options = options
    this.#host = host
    this.#replicas = inMacOrder(options.replicas)
    this.#place = this.#replicas.findIndex((one) => one.name === name)
  }

  /** Returns an encoded COMMIT of this replica with its MACs. */
  macedOf(bytes: Uint8Array): Uint8Array {
    if (this.#last?.bytes === bytes) return this.#last.maced
    const { suite, signer } = this.#options
    this.#keysTo ??= this.#replicas.map(({ publicKey }, i) =>
      i === this.#place ? null : this.#keyOf(signer.publicKey, publicKey),
    )
    const macs = new Uint8Array(this.#keysTo.length * MAC_BYTES)
    this.#keysTo.forEach((key, i) => {
      if (key !== null) macs.set(macOf(suite, key, bytes), i * MAC_BYTES)
    })
    const maced = concat([new Writer(16).byte(MACED).varint(macs.length).finish(), macs, bytes])
    this.#last = { bytes, maced }
    return maced
  }

  /** True if a COMMIT is accepted by its MAC. Otherwise the caller must verify its signature. */
  isVouchedFor(commit: Commit, { bytes, macs }: MessageWithMacs): boolean {
    if (macs.length === 0 || this.#hollow.has(commit.sender)) return false
    const key = this.#keyFrom(commit.sender)
    const { suite } = this.#options
    if (key === null || !isMacAt(macs, this.#place, { suite, key, bytes })) return false
    return this.#host.random() * VERIFIED_ONE_IN >= 1 || this.#isSigned(commit)
  }

  /** Whether all these COMMITs have valid signatures, so that they convince other replicas. */
  areShowable(commits: readonly Commit[]): boolean {
    const own = this.#replicas[this.#place]?.name
    return commits.every((commit) => commit.sender === own || this.#isSigned(commit))
  }

  #isSigned(commit: Commit): boolean {
    if (this.#host.verify(commit)) return true
    if (!this.#hollow.has(commit.sender)) this.#host.onHollow(commit.sender)
    this.#hollow.add(commit.sender)
    return false
  }

  #keyFrom(sender: NodeId): Uint8Array | null {
    const known = this.#keysFrom.get(sender)
    if (known !== undefined) return known
    const place = this.#replicas.findIndex((one) => one.name === sender)
    const from = this.#replicas[place]
    if (from === undefined || place === this.#place) return null
    const key = this.#keyOf(from.publicKey, this.#options.signer.publicKey)
    this.#keysFrom.set(sender, key)
    return key
  }

  #keyOf(from: Uint8Array, to: Uint8Array): Uint8Array | null {
    return macKey(this.#options, { context: CONTEXT, from, to })
  }
}
