/**
 * Lets tables read the store of their own node. No rights are checked, since the node's own process
 * has those of root.
 */
import type { KvMachine } from '../../machine/kv/kv-machine.js'
import type { RevisionReader } from '../../machine/kv/revision-reader.js'
import type { OwnStore } from '../../tables/store/own-store.js'
import type { Node } from '../node.js'

export class NodeStore implements OwnStore {
  readonly #node: Node
  readonly #kv: KvMachine
  #reader: RevisionReader | null = null
  #isClosed = false

  /** Null over PBFT, where a read is ordered, and has the rights of the node's key. */
  static of(node: Node): NodeStore | null {
    const { kv } = node.replica
    return kv === null || node.requests.signed !== null ? null : new NodeStore(node, kv)
  }

  private constructor(node: Node, kv: KvMachine) {
    this.#node = node
    this.#kv = kv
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
    if (core?.role !== 'leader') return false
    const { voters, votersOutgoing } = core.configuration
    return (
      voters.length === 1 &&
      voters[0] === core.leader &&
      votersOutgoing.length === 0 &&
      core.settled?.term === core.term &&
      replica.appliedIndex() === core.commitIndex
    )
  }

  get isLed(): boolean {
    const { replica, status } = this.#node
    const isHeard = replica.leader !== null && replica.core?.isLeaderSilent !== true
    return this.isOpen && isHeard && (status.joining() ?? status.cannotOrder()) === null
  }

  /** The reader stays the same object until the store changes. */
  applied(): RevisionReader | null {
    if (!this.isOpen || !this.#node.requests.client.caughtUp()) return null
    if (this.#reader?.revision !== this.#kv.revision || !this.#reader.isReadable)
      this.#reader = this.#kv.reader()
    return this.#reader
  }

  async confirm(timeoutMs: number): Promise<boolean> {
    const { client } = this.#node.requests
    const outcome = await client.read(Math.min(timeoutMs, client.commandTimeoutMs))
    return outcome.type === 'Ready'
  }

  close(): void {
    this.#isClosed = true
  }
}
