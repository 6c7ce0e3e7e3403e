/**
 * Detects equivocation: two conflicting statements signed by one replica. Statements sent to other
 * replicas count too, because they arrive here in certificates. The protocol does not depend on
 * this. It shows an operator which replica is faulty, with a proof that others can verify.
 */
import { keepNewest } from '../../base/oldest.js'
import type { NodeId } from '../ids.js'
import type { Commit, Digest, Prepare, Statement } from '../pbft/messages.js'

/** Maximum number of remembered statements per replica. The oldest are dropped first. */
const SAID_OF_REPLICA_MAX = 4_096
/** Maximum equivocation proofs kept per replica. One suffices, so later ones are dropped. */
const FOUND_OF_REPLICA_MAX = 8
/** Maximum number of unverified votes kept per replica. The oldest are dropped first. */
const ASIDE_OF_REPLICA_MAX = 512

/** The statement types for which a correct replica signs only one digest per view and index. */
export type EquivocationKind = 'Proposed' | 'Prepare' | 'Commit' | 'Checkpoint'

export interface SignedDigest {
  readonly digest: Digest
  readonly signature: Uint8Array
}

export interface Contradiction {
  readonly replica: NodeId
  readonly kind: EquivocationKind
  readonly epoch: number
  /** The view of the statements, or 0 for a checkpoint, which belongs to no view. */
  readonly view: number
  readonly index: number
  readonly first: SignedDigest
  readonly second: SignedDigest
}

export class Evidence {
  readonly #onFound: (contradiction: Contradiction) => void
  readonly #isGenuine: (statement: Statement) => boolean
  readonly #aside = new Map<NodeId, Map<string, Prepare | Commit>>()
  readonly #said = new Map<NodeId, Map<string, SignedDigest>>()
  readonly #found = new Map<NodeId, Contradiction[]>()

  /**
   * `onFound` is called once for each contradiction that is kept. `isGenuine` verifies the
   * signatures of votes stored by `putAside`.
   */
  constructor(
    onFound: (contradiction: Contradiction) => void,
    isGenuine: (statement: Statement) => boolean,
  ) {
    this.#onFound = onFound
    this.#isGenuine = isGenuine
  }

  /** The equivocations found so far, sorted by replica name. */
  get contradictions(): Contradiction[] {
    const names = [...this.#found.keys()].sort()
    return names.flatMap((name) => this.#found.get(name) ?? [])
  }

  /** Records statements and checks them for equivocation. The caller must have verified them. */
  hear(statements: readonly Statement[]): void {
    for (const statement of statements) {
      switch (statement.type) {
        case 'Proposed':
        case 'Prepare':
        case 'Commit':
          this.#note(statement.type, statement.view, statement)
          break
        case 'Checkpoint':
          this.#note(statement.type, 0, statement)
          break
        // These are not checked, because a correct replica may resend them with more content.
        case 'SnapshotVote':
        case 'ViewChange':
        case 'NewView':
          break
      }
    }
  }

  /** Stores a vote unverified. It is verified only if its sender signs a conflicting one. */
  putAside(vote: Prepare | Commit): void {
    const { sender, digest } = vote
    const key = keyOf(vote.type, vote.view, vote)
    const first = this.#said.get(sender)?.get(key)
    if (first !== undefined) {
      if (first.digest !== digest && this.#isGenuine(vote)) this.hear([vote])
      return
    }
    const ofSender = mapOf(this.#aside, sender)
    if (ofSender.has(key)) return
    // Copy the signature, which is a view that would keep the whole message in memory.
    ofSender.set(key, { ...vote, signature: new Uint8Array(vote.signature) })
    keepNewest(ofSender, ASIDE_OF_REPLICA_MAX)
  }

  #note(
    kind: EquivocationKind,
    view: number,
    statement: {
      readonly sender: NodeId
      readonly epoch: number
      readonly index: number
      readonly digest: Digest
      readonly signature: Uint8Array
    },
  ): void {
    const { sender, epoch, index, digest, signature } = statement
    const ofSender = mapOf(this.#said, sender)
    const key = keyOf(kind, view, statement)
    const first = ofSender.get(key) ?? this.#fromAside(sender, key, digest)
    // Copy the signature, which is a view that would keep the whole message in memory.
    const said: SignedDigest = { digest, signature: new Uint8Array(signature) }
    ofSender.set(key, first ?? said)
    keepNewest(ofSender, SAID_OF_REPLICA_MAX)
    if (first === undefined || first.digest === digest) return
    this.#keep({ replica: sender, kind, epoch, view, index, first, second: said })
  }

  /** Returns a stored unverified vote that contradicts `digest`, if its signature is valid. */
  #fromAside(sender: NodeId, key: string, digest: Digest): SignedDigest | undefined {
    const ofSender = this.#aside.get(sender)
    const aside = ofSender?.get(key)
    if (ofSender === undefined || aside === undefined) return undefined
    ofSender.delete(key)
    if (aside.digest === digest || !this.#isGenuine(aside)) return undefined
    return { digest: aside.digest, signature: aside.signature }
  }

  #keep(found: Contradiction): void {
    const { replica, kind, epoch, view, index } = found
    const ofReplica = this.#found.get(replica) ?? []
    const known = ofReplica.some(
      (one) => one.kind === kind && one.epoch === epoch && one.view === view && one.index === index,
    )
    if (known || ofReplica.length >= FOUND_OF_REPLICA_MAX) return
    this.#found.set(replica, [...ofReplica, found])
    this.#onFound(found)
  }
}

function keyOf(
  kind: EquivocationKind,
  view: number,
  { epoch, index }: { readonly epoch: number; readonly index: number },
): string {
  return `${kind} ${epoch} ${view} ${index}`
}

function mapOf<T>(maps: Map<NodeId, Map<string, T>>, sender: NodeId): Map<string, T> {
  const known = maps.get(sender)
  if (known !== undefined) return known
  const made = new Map<string, T>()
  maps.set(sender, made)
  return made
}
