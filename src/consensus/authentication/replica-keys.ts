/** The keys that each replica has had, by epoch. Statements of an epoch are valid with its keys only. */
import { equalBytes } from '../../base/bytes.js'
import type { Request } from '../contract.js'
import type { NodeId } from '../ids.js'
import {
  decodeKeyChange,
  encodeKeyChange,
  type KeyChange,
  keyChangeProblem,
} from '../key-change.js'
import { quorum } from '../pbft/quorum.js'
import type { Realm } from './realm.js'
import { KeyError, type NamedKey, type Verifier } from './suite.js'

/** A key, and the first epoch in which it is valid. */
interface Held {
  readonly since: number
  readonly verifier: Verifier
}

export class ReplicaKeys {
  readonly #realm: Realm
  /** Oldest first. */
  readonly #keys = new Map<NodeId, readonly Held[]>()
  readonly #changes = new Map<number, KeyChange>()

  constructor(realm: Realm) {
    this.#realm = realm
  }

  get newest(): NamedKey[] {
    return [...this.#keys].flatMap(([name, held]) => {
      const publicKey = held.at(-1)?.verifier.publicKey
      return publicKey === undefined ? [] : [{ name, publicKey }]
    })
  }

  /** Oldest first. */
  get changes(): KeyChange[] {
    return [...this.#changes.values()].sort((a, b) => a.epoch - b.epoch)
  }

  has(name: NodeId): boolean {
    return this.#keys.has(name)
  }

  add(name: NodeId, verifier: Verifier): void {
    this.#keys.set(name, [{ since: 0, verifier }])
  }

  at(name: NodeId, epoch = Number.POSITIVE_INFINITY): Verifier | undefined {
    return this.#keys.get(name)?.findLast(({ since }) => since <= epoch)?.verifier
  }

  /**
   * Takes over the changes of all epochs so far. Each names the key before it as well, so it does not
   * matter whether the keys that were added are older or newer. Throws KeyError for an invalid key.
   */
  follow(changes: readonly KeyChange[]): void {
    for (const change of changes) this.#changes.set(change.epoch, change)
    const sorted = this.changes
    for (const name of new Set(changes.map(({ replica }) => replica))) {
      if (!this.#keys.has(name)) continue
      const own = sorted.filter(({ replica }) => replica === name)
      const former = own.slice(0, 1).map(({ formerKey }) => this.#held(0, formerKey))
      const later = own.map(({ epoch, publicKey }) => this.#held(epoch, publicKey))
      this.#keys.set(name, [...former, ...later])
    }
  }

  /**
   * Takes over further changes from anybody, as far as the holders of Q keys of the epoch before have
   * signed each.
   */
  learn(changes: readonly KeyChange[]): void {
    for (const change of changes) {
      if (change.epoch <= this.#changes.size) continue
      const request = { enables: true, command: encodeKeyChange(change) } as const
      if (change.epoch !== this.#changes.size + 1 || this.problem(request) !== null) return
      this.follow([change])
    }
  }

  /**
   * Takes over changes from anybody if the key of this replica has been replaced, as its part in the
   * cluster is over then. Otherwise the log tells them in order.
   */
  learnEnd(name: NodeId, changes: readonly KeyChange[]): void {
    const later = new ReplicaKeys(this.#realm)
    for (const [id, held] of this.#keys) later.#keys.set(id, held)
    for (const change of this.changes) later.#changes.set(change.epoch, change)
    later.learn(changes)
    if (later.at(name) !== this.at(name)) this.learn(changes)
  }

  /**
   * Returns why the holders of Q keys have not agreed to the key change in this request, or null. Any
   * other request needs no agreement.
   */
  problem({ enables, command }: Pick<Request, 'enables' | 'command'>): string | null {
    const change = enables === true ? decodeKeyChange(command) : null
    if (change === null) return null
    const before = change.epoch - 1
    // The keys of that epoch are not known yet. The request must not turn out to be invalid later:
    // each primary would propose it and be suspected.
    if (before > this.#changes.size) return `epoch ${before} has not begun`
    return keyChangeProblem(change, {
      clusterId: this.#realm.clusterId,
      replicas: [...this.#keys.keys()],
      needed: quorum(this.#keys.size),
      isKeyOf: (name, publicKey) => {
        const held = this.at(name, before)
        return held !== undefined && equalBytes(held.publicKey, publicKey)
      },
      isFree: (publicKey) => this.#isFree(publicKey, before),
      verify: (signer, bytes, signature) => {
        const verifier = this.at(signer, before)
        return verifier?.verify(bytes, signature) === true
      },
    })
  }

  /** A former key never returns, since its holder may have kept it. */
  #isFree(publicKey: Uint8Array, epoch: number): boolean {
    for (const held of this.#keys.values())
      for (const { since, verifier } of held)
        if (since <= epoch && equalBytes(verifier.publicKey, publicKey)) return false
    try {
      return this.#realm.suite.verifier(publicKey) !== null
    } catch (error) {
      if (error instanceof KeyError) return false
      throw error
    }
  }

  #held(since: number, publicKey: Uint8Array): Held {
    return { since, verifier: this.#realm.suite.verifier(publicKey) }
  }
}
