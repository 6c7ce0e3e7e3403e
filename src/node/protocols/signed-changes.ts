/**
 * Proposes, signs and commits PBFT membership changes through the embedded API. A change passes
 * between the signers as the text of the file that `quorate member sign` reads.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { present } from '../../base/assert.js'
import { EMPTY, equalBytes, toHex } from '../../base/bytes.js'
import type { ReplicaKeys } from '../../consensus/authentication/replica-keys.js'
import type { NodeId } from '../../consensus/ids.js'
import {
  encodeKeyChange,
  isSameChange,
  type KeyChange,
  kindOf,
} from '../../consensus/key-change.js'
import { quorum } from '../../consensus/pbft/quorum.js'
import { parseClusterFile, withKeyChange } from '../../crypto/cluster-file.js'
import {
  dropInvalidSignatures,
  formatPendingKeyChange,
  type PendingKeyChange,
  parsePendingKeyChange,
  signKeyChange,
} from '../../crypto/key-change-file.js'
import { Code, RpcError } from '../../rpc/status.js'
import { enablingRefusal } from '../../server/commands.js'
import type { PbftKeys } from '../config.js'
import type { Node } from '../node.js'

const POLL_INTERVAL_MS = 20

export interface ReplicaReports {
  readonly keys: ReplicaKeys
  /** The index that another replica has last reported as executed, or -1 if it cannot vote. */
  executedBy(id: NodeId): number
}

type Wanted = Pick<KeyChange, 'replica' | 'publicKey' | 'addresses'>

/** Proposes, signs and commits PBFT membership changes. Each method throws RpcError. */
export class SignedChanges {
  readonly #node: Node
  readonly #own: PbftKeys
  readonly #replicas: ReplicaReports

  constructor(node: Node, replicas: ReplicaReports) {
    this.#node = node
    this.#own = present(node.config.pbft)
    this.#replicas = replicas
  }

  /**
   * Returns the text of an unsigned membership change. With addresses it adds the replica, without
   * a public key it removes the replica, and otherwise it replaces the replica's key.
   */
  propose(wanted: Wanted): string {
    const { keys } = this.#replicas
    const formerKey = wanted.addresses === undefined ? keys.at(wanted.replica)?.publicKey : EMPTY
    if (formerKey === undefined) throw refused(`${wanted.replica} is not a member`)
    const change = { ...wanted, formerKey, epoch: keys.epoch + 1, signatures: [] }
    this.#requireNext(change)
    const replicas = Object.fromEntries(keys.newest.map((one) => [one.name, toHex(one.publicKey)]))
    return formatPendingKeyChange({ change, clusterId: this.#node.members.clusterId, replicas })
  }

  sign(text: string): string {
    const pending = this.#read(text)
    this.#requireNext(pending.change)
    return formatPendingKeyChange(signKeyChange(pending, this.#node.name, this.#own.signer))
  }

  /** Resolves with the new cluster file once the change is in force. Safe to retry. */
  async commit(text: string, timeoutMs: number): Promise<string> {
    const until = performance.now() + timeoutMs
    const { change, clusterId } = this.#read(text)
    const { keys } = this.#replicas
    if (keys.epoch < change.epoch)
      await this.#submit(dropInvalidSignatures(change, clusterId, keys), until)
    if (!(await this.#waitFor(() => keys.epoch >= change.epoch, until)))
      throw new RpcError(Code.DEADLINE_EXCEEDED, `epoch ${change.epoch} has not begun yet`)
    if (!isSameChange(present(keys.changes[change.epoch - 1]), change)) throw refused(OUTDATED)
    const file = present(this.#node.protocol.clientList).writtenTo(
      present(this.#own.clusterFileText),
    )
    const { changes: listed = [] } = parseClusterFile(file)
    return keys.changes.slice(listed.length).reduce(withKeyChange, file)
  }

  async #submit(change: KeyChange, until: number): Promise<void> {
    const { requests, protocol } = this.#node
    const command = encodeKeyChange(change)
    const why =
      protocol.submitting.refusal ??
      this.#replicas.keys.problem({ enables: true, command }) ??
      enablingRefusal(command, this.#node)
    if (why !== null) throw refused(why)
    await this.#othersUpToDate(change, until)
    const outcome = await requests.client.order(command, until - performance.now())
    if (outcome.type === 'Overloaded') throw new RpcError(Code.UNAVAILABLE, outcome.reason)
  }

  /**
   * Waits until a quorum of the new membership is up to date without the changed replica, because a
   * new replica starts empty.
   */
  async #othersUpToDate(change: KeyChange, until: number): Promise<void> {
    const { name, members, replica } = this.#node
    const needed = quorum(members.list.length + { replace: 0, add: 1, remove: -1 }[kindOf(change)])
    const target = replica.appliedIndex()
    const isCurrent = (id: NodeId) =>
      id === name || (members.isConnected(id) && this.#replicas.executedBy(id) >= target)
    const current = () =>
      members.list.map(({ id }) => id).filter((id) => id !== change.replica && isCurrent(id))
    if (await this.#waitFor(() => current().length >= needed, until)) return
    throw refused(
      `${needed} replicas besides ${change.replica} have to be up to date, and only these are: ${current().join(', ')}`,
    )
  }

  async #waitFor(holds: () => boolean, until: number): Promise<boolean> {
    while (!holds() && performance.now() < until && !this.#node.life.hasEnded)
      await sleep(POLL_INTERVAL_MS)
    return holds()
  }

  #read(text: string): PendingKeyChange {
    const pending = parsePendingKeyChange(text)
    if (pending === null) throw refused('this text is not a change of the replicas')
    if (pending.clusterId !== this.#node.members.clusterId)
      throw refused('the change is for another cluster')
    return pending
  }

  #requireNext(change: KeyChange): void {
    const { keys } = this.#replicas
    if (change.epoch <= keys.epoch) throw refused(OUTDATED)
    if (change.epoch > keys.epoch + 1)
      throw refused('this replica has not received the previous change yet')
    const client = present(this.#node.protocol.clientList).all.find(
      ({ name, publicKey }) => name === change.replica || equalBytes(publicKey, change.publicKey),
    )
    if (client !== undefined) throw refused(`the client ${client.name} has this name or key`)
    const problem = keys.contentProblem(change)
    if (problem !== null) throw refused(problem)
  }
}

const OUTDATED = 'the replicas have changed since this change was proposed'

function refused(why: string): RpcError {
  return new RpcError(Code.FAILED_PRECONDITION, why)
}
