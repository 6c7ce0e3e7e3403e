/**
 * Epochs in PBFT's handshakes. They are for a replica that its peers do not talk to any more, or the
 * other way round. Every other one gets the proofs as messages, and its log keeps them.
 */
import { EMPTY, equalBytes } from '../../base/bytes.js'
import type { Log } from '../../base/log.js'
import { ReplicaKeys } from '../../consensus/authentication/replica-keys.js'
import type { NodeId } from '../../consensus/ids.js'
import { encodeKeyChange } from '../../consensus/key-change.js'
import { decodeEpochProof, encodeEpochProof } from '../../consensus/pbft/codec.js'
import type { EpochProof } from '../../consensus/pbft/messages.js'
import type { HandshakeEpochs, ShownEpochs } from '../../rpc/communicator/types.js'

/** An answer has 128 KiB at most. The caller gets further proofs when it connects again. */
const PROOFS_BYTES_MAX = 24 * 1024
const CHANGES_BYTES_MAX = 100 * 1024
/** A replica that reaches any honest peer has a later epoch sooner than this. */
const OUTDATED_MS = 5_000

interface Setup {
  readonly name: NodeId
  readonly keys: ReplicaKeys
  /** Returns the proofs in this replica's log, oldest first. */
  readonly proofs: () => readonly EpochProof[]
  readonly log: Log
}

export class PeerEpochs implements HandshakeEpochs {
  readonly #setup: Setup
  /** The keys as handshakes have proved them. */
  #later: ReplicaKeys | null = null
  /** Since when peers claim a later epoch than this one (monotonic ms). */
  #claims: { readonly epoch: number; readonly since: number; isLasting: boolean } | null = null

  constructor(setup: Setup) {
    this.#setup = setup
  }

  get known(): number {
    return Math.max(this.#setup.keys.epoch, this.#later?.epoch ?? 0)
  }

  /** For a replica that is not ready, or null. Anybody can cause it, so it decides nothing. */
  get advice(): string | null {
    const { epoch } = this.#setup.keys
    if (this.#claims?.epoch !== epoch || !this.#claims.isLasting) return null
    return `a peer reports a change of the replicas after epoch ${epoch}: if this replica does not become ready, start it with the newest cluster file`
  }

  after(epoch: number): ShownEpochs {
    const proofs = this.#setup.proofs().slice(epoch)
    return {
      keyChanges: within(CHANGES_BYTES_MAX, proofs, ({ change }) => encodeKeyChange(change)),
      epochProofs: within(PROOFS_BYTES_MAX, proofs, encodeEpochProof),
    }
  }

  /**
   * The node takes the epochs over only if its own key was replaced. Otherwise it would hang up on
   * replicas whose checkpoints its core still needs.
   */
  heard({ keyChanges, epochProofs }: ShownEpochs): void {
    const { name, keys } = this.#setup
    // Releases up to 0.3.0 show all changes, and no proof.
    if (epochProofs.length === 0) return this.claimed(keyChanges.length)
    if (this.#later === null || this.#later.epoch <= keys.epoch)
      this.#later = ReplicaKeys.copyOf(keys)
    this.#later.learnEpochs(epochProofs.flatMap((bytes) => decodeEpochProof(bytes) ?? []))
    const newest = this.#later.at(name)?.publicKey
    if (newest !== undefined && !equalBytes(newest, keys.lastOf(name)?.publicKey ?? EMPTY))
      keys.follow(this.#later.changes)
  }

  claimed(later: number): void {
    const { keys, log } = this.#setup
    const { epoch } = keys
    if (later <= epoch) return
    const now = performance.now()
    if (this.#claims?.epoch !== epoch) this.#claims = { epoch, since: now, isLasting: false }
    if (this.#claims.isLasting || now - this.#claims.since < OUTDATED_MS) return
    this.#claims.isLasting = true
    log.warn({ epoch, reported: later }, this.advice ?? '')
  }
}

/** Encodes the first proofs, as many as fit. */
function within(
  bytesMax: number,
  proofs: readonly EpochProof[],
  encode: (proof: EpochProof) => Uint8Array,
): Uint8Array[] {
  const encoded: Uint8Array[] = []
  let left = bytesMax
  for (const proof of proofs) {
    const bytes = encode(proof)
    left -= bytes.length
    if (left < 0 && encoded.length > 0) break
    encoded.push(bytes)
  }
  return encoded
}
