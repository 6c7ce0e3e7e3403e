/**
 * Lets tables read their own node's store directly, with the same permissions as the node's
 * requests: those of root with Raft, and those of the node's client key with PBFT.
 */
import { callerOfKey, type User } from '../../machine/auth/caller.js'
import { CommandTag } from '../../machine/kv/commands.js'
import type { KvMachine } from '../../machine/kv/kv-machine.js'
import type { RevisionReader } from '../../machine/kv/revision-reader.js'
import type { KeyRange } from '../../machine/kv/store.js'
import type { OwnStore } from '../../tables/store/own-store.js'
import type { Node } from '../node.js'

export class NodeStore implements OwnStore {
  readonly #node: Node
  readonly #kv: KvMachine
  /** With PBFT, the user of this node's client key. Null with Raft. */
  readonly #user: User | null
  #reader: RevisionReader | null = null
  /** The auth revision when `#reader` was created, or null if authentication was disabled. */
  #rights: number | null = null
  #isClosed = false

  /** Returns null for a custom state machine, or a PBFT replica without a client key. */
  static of(node: Node): NodeStore | null {
    const { kv } = node.replica
    return kv === null || node.requests.users === null ? null : new NodeStore(node, kv)
  }

  private constructor(node: Node, kv: KvMachine) {
    this.#node = node
    this.#kv = kv
    const key = node.protocol.submitting.requestSigner?.principal
    this.#user = key === undefined ? null : callerOfKey(key, 0)
  }

  get isOpen(): boolean {
    return !this.#isClosed && this.#node.replica.running !== null
  }

  /**
   * True if a local read is linearizable without messages. A sole voter is a quorum (thesis §6.4),
   * and knows all commits once it has committed an entry of its term. It must also have applied
   * those commits, as a learner may already have applied them and served a read.
   */
  get isCurrent(): boolean {
    const { replica, requests } = this.#node
    const { core } = replica
    if (core?.role !== 'leader' || this.#user !== null || requests.raise.isPending) return false
    const { voters, votersOutgoing } = core.configuration
    return (
      voters.length === 1 &&
      voters[0] === core.leader &&
      votersOutgoing.length === 0 &&
      core.settled?.term === core.term &&
      replica.appliedIndex() === core.commitIndex
    )
  }

  get hasLeader(): boolean {
    const { replica, status } = this.#node
    const isHeard = replica.leader !== null && replica.core?.isLeaderSilent !== true
    return this.isOpen && isHeard && (status.joining() ?? status.cannotOrder()) === null
  }

  mayRead(range: KeyRange): boolean {
    if (this.#user === null) return true
    const { revision } = this.#kv.auth
    return this.#kv.permitWatch({ ...this.#user, revision }, range) === null
  }

  applied(): RevisionReader | null {
    if (!this.isOpen || !this.#node.requests.client.caughtUp()) return null
    const { auth } = this.#kv
    const rights = auth.enabled ? auth.revision : null
    if (rights !== this.#rights) this.#reader = null
    this.#rights = rights
    if (this.#reader?.revision !== this.#kv.revision || !this.#reader.isReadable)
      this.#reader = this.#kv.reader()
    return this.#reader
  }

  /** Catches up for a linearizable read. PBFT orders an empty query, as no replica is trusted. */
  async confirm(timeoutMs: number): Promise<boolean> {
    const { client } = this.#node.requests
    const withinMs = Math.min(timeoutMs, client.commandTimeoutMs)
    if (this.#user !== null) {
      const ordered = await client.submit(Uint8Array.of(CommandTag.TXN), withinMs, true)
      return ordered.type === 'Result'
    }
    const outcome = await client.read(withinMs)
    return outcome.type === 'Ready'
  }

  close(): void {
    this.#isClosed = true
  }
}
