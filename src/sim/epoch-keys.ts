/**
 * Tracks PBFT's replicas and keys in a run with membership changes. Each epoch after the first
 * begins with a change of one replica. A key is identified by its replica and its first epoch.
 */
import { EMPTY, equalBytes } from '../base/bytes.js'
import { utf8Encode } from '../base/utf8.js'
import type { Request } from '../consensus/contract.js'
import { compareNodeIds, type NodeId } from '../consensus/ids.js'
import {
  type ChangeKind,
  decodeKeyChange,
  encodeKeyChange,
  type KeyChange,
  keyChangeBytes,
  keyChangeProblem,
  kindOf,
} from '../consensus/key-change.js'
import { quorum } from '../consensus/pbft/quorum.js'
import { fakeKeys, fakeVerify } from './fake-suite.js'

interface Changed {
  readonly replica: NodeId
  readonly epoch: number
  readonly kind: ChangeKind
}

export class EpochKeys {
  readonly #clusterId: string
  readonly #replicas: (readonly NodeId[])[]
  readonly #changes: Changed[] = []

  constructor(clusterId: string, replicas: readonly NodeId[]) {
    this.#clusterId = clusterId
    this.#replicas = [[...replicas]]
  }

  /** Returns the replicas of an epoch, or the latest replicas if the epoch is in the future. */
  static replicasIn(keys: EpochKeys, epoch: number): readonly NodeId[] {
    return keys.#replicas[Math.min(epoch, keys.#replicas.length - 1)] ?? []
  }

  /** Returns the replicas that were changed after epoch `from`, up to epoch `through`. */
  static changedBetween(keys: EpochKeys, from: number, through: number): NodeId[] {
    return keys.#changes.slice(from, through).map(({ replica }) => replica)
  }

  /** Returns the first epoch of the replica's key in this epoch, or -1 if it is not a member. */
  since(replica: NodeId, epoch: number): number {
    if (!EpochKeys.replicasIn(this, epoch).includes(replica)) return -1
    const change = this.#changes.findLast((one) => one.replica === replica && one.epoch <= epoch)
    return change?.epoch ?? 0
  }

  /** Whether any past or pending change concerns this replica. */
  hasChanged(replica: NodeId): boolean {
    return this.#changes.some((one) => one.replica === replica)
  }

  /** Returns the name of the key that the replica has in this epoch, for fakeKeys and fakeVerify. */
  nameOf(replica: NodeId, epoch: number): string {
    return this.#changes.length === 0 ? replica : keyName(replica, this.since(replica, epoch))
  }

  /** Returns a valid change that starts `epoch`. Call it once per epoch. */
  change(
    replica: NodeId,
    epoch: number,
    signers: readonly NodeId[],
    kind: ChangeKind = 'replace',
  ): KeyChange {
    const changed = { replica, epoch, kind }
    const body = this.#body(changed, keyName(replica, epoch))
    const change = { ...body, signatures: signers.map((signer) => this.#sign(signer, body)) }
    const others = EpochKeys.replicasIn(this, epoch - 1).filter((id) => id !== replica)
    this.#changes.push(changed)
    this.#replicas.push(kind === 'remove' ? others : [...others, replica].sort(compareNodeIds))
    return change
  }

  /**
   * Forges a change that installs a different key. Only the Byzantine `signers` sign it. The other
   * signatures are copied from the valid change.
   */
  forged(valid: KeyChange, signers: ReadonlySet<NodeId>): KeyChange {
    const { replica, epoch } = valid
    const kind = kindOf(valid) === 'add' ? 'add' : 'replace'
    const body = this.#body({ replica, epoch, kind }, `${keyName(replica, epoch)} forged`)
    const signatures = valid.signatures.map((one) =>
      signers.has(one.signer) ? this.#sign(one.signer, body) : one,
    )
    return { ...body, signatures }
  }

  /** Returns why a correct replica rejects this key change, or null for any other request. */
  problem({ enables, command }: Pick<Request, 'enables' | 'command'>): string | null {
    const change = enables === true ? decodeKeyChange(command) : null
    if (change === null) return null
    const before = change.epoch - 1
    const replicas = EpochKeys.replicasIn(this, before)
    const keyOf = (name: NodeId) => publicKey(this.nameOf(name, before))
    return keyChangeProblem(change, {
      clusterId: this.#clusterId,
      replicas,
      initialCount: EpochKeys.replicasIn(this, 0).length,
      needed: quorum(replicas.length),
      isKeyOf: (name, key) => equalBytes(keyOf(name), key),
      isFree: (key) => !replicas.some((name) => equalBytes(keyOf(name), key)),
      verify: (signer, bytes, signature) =>
        fakeVerify(this.nameOf(signer, before), bytes, signature),
    })
  }

  #body({ replica, epoch, kind }: Changed, key: string): Omit<KeyChange, 'signatures'> {
    const formerKey = kind === 'add' ? EMPTY : publicKey(this.nameOf(replica, epoch - 1))
    return { epoch, replica, formerKey, publicKey: kind === 'remove' ? EMPTY : publicKey(key) }
  }

  #sign(signer: NodeId, body: Omit<KeyChange, 'signatures'>): KeyChange['signatures'][number] {
    const { sign } = fakeKeys(this.nameOf(signer, body.epoch - 1))
    return { signer, signature: sign(keyChangeBytes(this.#clusterId, body)) }
  }
}

export function keyChangeRequest(change: KeyChange, seq: number): Request {
  return { session: 0, seq, ackedThrough: 0, command: encodeKeyChange(change), enables: true }
}

export function keyName(replica: NodeId, since: number): string {
  return since === 0 ? replica : `${replica}#${since}`
}

function publicKey(name: string): Uint8Array {
  return fakeKeys('').digest(utf8Encode(name))
}
