/**
 * Lets tables read the store of their own node. They have the rights of its requests: those of root
 * over Raft, and those of the node's client key over PBFT.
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
  /** Null over Raft. */
  readonly #user: User | null
  #reader: RevisionReader | null = null
  /** The revision of the users when the reader was made, or null if they were off. */
  #rights: number | null = null
  #isClosed = false

  /** Null if the node has another machine, or lacks the client key that PBFT needs. */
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
   * The only voter is a quorum by itself (thesis §6.4). It has committed an entry of its term, so it
   * knows all commits. It must have applied them too, as a learner may have done so sooner.
   */
  get isCurrent(): boolean {
    const { replica } = this.#node
    const { core } = replica
    if (core?.role !== 'leader' || this.#user !== null) return false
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

  /** A primary of PBFT may be faulty. So an empty query is ordered, which this replica executes itself. */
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
