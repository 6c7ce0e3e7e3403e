/**
 * Verifies the process that responds at a peer's address. It evaluates the replies to our Hellos,
 * and remembers which process sent them, so that a restarted peer can be distinguished from a copy
 * of its data directory. It does no I/O: link.ts owns the connection.
 */
import { NO_FEATURES, unsupportedFeatures } from '../../consensus/features.js'
import type { NodeId } from '../../consensus/ids.js'
import {
  type Hello,
  type HelloReply,
  type Refusal,
  RefusalCode,
} from '../../gen/quorate/peer/v1/peer.js'
import {
  concernsDirectory,
  refusalName,
  SECOND_CLUSTER_REFUSAL,
  supportedFeaturesOf,
} from './handshake.js'
import type { CommunicatorContext } from './host.js'
import { helloTo, type ListenerProof } from './proof.js'
import type { AddressOwner } from './types.js'

/**
 * The number of temporary rejections that are not logged. The peer needs a few round trips to
 * verify a restarted process or to learn that a member was added.
 */
const QUIET_REFUSALS_MAX = 5
const UNCONFIRMED_MAX = 8
/** A rejected process calls again within this time, unless it has exited. */
export const RECALL_MS_MAX = 5_000

/** A process that claims to be the peer, and is not verified yet. */
interface Unconfirmed {
  /** The number of Hellos that we had created when the process first connected. */
  readonly hellos: number
  /** When the process first (`since`) and last (`at`) connected, in monotonic ms. */
  readonly since: number
  readonly at: number
}

export interface OutgoingHandshake {
  readonly proof: ListenerProof
  hello: Hello
}

export class PeerVerifier {
  readonly #host: CommunicatorContext
  readonly #id: NodeId
  #hellos = 0
  /** The process that last replied at the peer's address, and the number of the Hello it got. */
  #resident: (Pick<Hello, 'uid' | 'incarnation'> & { readonly hello: number }) | null = null
  /** Unverified processes by incarnation, oldest first. */
  readonly #unconfirmed = new Map<number, Unconfirmed>()
  #quietRefusals = 0

  constructor(host: CommunicatorContext, id: NodeId) {
    this.#host = host
    this.#id = id
  }

  get unconfirmedSince(): number | null {
    const calling = [...this.#unconfirmed.values()].find(
      ({ at }) => performance.now() - at < RECALL_MS_MAX,
    )
    return calling?.since ?? null
  }

  nextHello(): Hello {
    this.#hellos++
    return helloTo(this.#host, this.#id)
  }

  /**
   * Returns whether the caller or another process runs at the peer's address. Only a reply to a
   * Hello sent after the caller appeared proves another process. If an open stream counted as
   * proof:
   * 1. The peer's machine loses power, and its stream stays open on our side.
   * 2. The machine restarts, and the peer connects. It would be told that it is a copy.
   */
  residentFor({ uid, incarnation }: Hello): AddressOwner {
    const resident = this.#resident
    if (resident?.uid === uid && resident.incarnation === incarnation) return 'caller'
    const at = performance.now()
    const { hellos = this.#hellos, since = at } = this.#unconfirmed.get(incarnation) ?? {}
    if (resident?.uid === uid && resident.hello > hellos) return 'another'
    this.#unconfirmed.set(incarnation, { hellos, since, at })
    const [oldest = 0] = this.#unconfirmed.keys()
    if (this.#unconfirmed.size > UNCONFIRMED_MAX) this.#unconfirmed.delete(oldest)
    return 'unknown'
  }

  /** Returns why the connected peer, whose data directory is `uid`, is no longer valid, or null. */
  problemWith(uid: string): string | null {
    const { members, readable } = this.#host
    if ((members.uidOf(this.#id) ?? uid) !== uid) return 'another data directory'
    const missing = unsupportedFeatures(members.features(), readable.get(this.#id) ?? NO_FEATURES)
    return missing.size > 0 ? 'an older version' : null
  }

  /**
   * Validates a reply, and records what it reveals about the peer. After a `refused` verdict, the
   * link must close the stream and then call `reportRefusal`.
   */
  judge(
    { proof, hello }: OutgoingHandshake,
    reply: HelloReply,
  ): ReturnType<ListenerProof['judge']> {
    const { options, readable } = this.#host
    const verdict = proof.judge(hello, reply)
    if (verdict.type === 'challenged') options.proof?.epochs?.heard(reply)
    if (verdict.type === 'stale' || verdict.type === 'challenged') return verdict
    if (this.#isOfMember(reply) && proof.isEnough) {
      readable.set(this.#id, supportedFeaturesOf(reply))
      options.machines?.heard(this.#id, reply.machine)
    }
    if (verdict.type === 'welcome') {
      this.#recordResident(reply)
      return verdict
    }
    const refusal = { code: verdict.refusal.code, text: verdict.refusal.text.slice(0, 256) }
    this.#logRefusal(refusal)
    return { type: 'refused', refusal }
  }

  /** Notifies the node of what a rejection reveals, e.g. that this node was removed. */
  reportRefusal({ proof, hello }: OutgoingHandshake, reply: HelloReply, refusal: Refusal): void {
    const { options, identity } = this.#host
    const heard = { nodeId: this.#id, uid: reply.uid, bootstrap: reply.bootstrap }
    const isOurs = reply.nodeId === this.#id && proof.isEnough
    const { clusterId, nodeId: targetNodeId } = identity
    if (isOurs) options.secondCluster?.met({ ...heard, clusterId, targetNodeId, label: '' })
    if (refusal.text === SECOND_CLUSTER_REFUSAL.text) options.secondCluster?.toldBy(this.#id)
    if (isOurs && refusal.code === RefusalCode.REMOVED)
      options.onRemoved?.(this.#id, hello.bootstrap)
    if (isOurs && refusal.code === RefusalCode.COPY) options.onCopy?.(this.#id)
    if (reply.refusal === undefined || !concernsDirectory(refusal) || reply.nodeId !== this.#id)
      return
    this.#recordResident(reply)
    // Pass on the rejection's data, from which a wiped member or a stale copy detects its state.
    options.onHello(heard)
    // Then report the peer as disconnected, because bootstrap may count only what members report on
    // open streams.
    if (refusal.code === RefusalCode.UNCONFIRMED) options.onGone(this.#id)
  }

  #logRefusal(refusal: Refusal): void {
    const { code, text } = refusal
    const mayPass = code === RefusalCode.UNCONFIRMED || code === RefusalCode.MEMBER
    if (mayPass && ++this.#quietRefusals <= QUIET_REFUSALS_MAX) return
    const { counters, log } = this.#host
    counters.refusals++
    log.tell({ type: 'refused-by-peer', peer: this.#id, code: refusalName(refusal), text })
  }

  /**
   * Whether the reply comes from this peer, and not from a node with the same id in another cluster
   * or data directory. An empty uid is accepted, because most rejections carry none.
   */
  #isOfMember({ nodeId, uid, refusal }: HelloReply): boolean {
    if (nodeId !== this.#id || refusal?.code === RefusalCode.CLUSTER) return false
    return uid === '' || uid === (this.#host.members.uidOf(nodeId) || uid)
  }

  /** Records the process that replied to the latest Hello. Stale replies never get here. */
  #recordResident({ uid, incarnation }: Pick<Hello, 'uid' | 'incarnation'>): void {
    this.#resident = { uid, incarnation, hello: this.#hellos }
    this.#unconfirmed.delete(incarnation)
  }
}
