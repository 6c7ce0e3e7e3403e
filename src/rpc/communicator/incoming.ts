/**
 * Serves the streams that peers open to this node. Frames are accepted only after a successful
 * Hello.
 */

import { crc32c } from '../../base/crc32c.js'
import { NO_FEATURES, unsupportedFeatures } from '../../consensus/features.js'
import { addedAt, type NodeId } from '../../consensus/ids.js'
import {
  type ExchangeRequest,
  type ExchangeResponse,
  type Hello,
  type HelloReply,
  type PeerFrame,
  type Refusal,
  RefusalCode,
} from '../../gen/quorate/peer/v1/peer.js'
import { firstMessageOf } from '../frame-codec.js'
import { PROGRESS_BYTES_MIN } from '../limits.js'
import { peer } from '../services.js'
import { Code, RpcError } from '../status.js'
import { type CallContext, type Route, type ServerStream, streaming } from '../types.js'
import {
  concernsDirectory,
  makeChallenge,
  makeReply,
  refusalName,
  refusalOf,
  SECOND_CLUSTER_REFUSAL,
  supportedFeaturesOf,
} from './handshake.js'
import type { CommunicatorContext } from './host.js'
import { PEER_CHANNEL } from './link.js'
import { CallerProof } from './proof.js'
import { type Objection, STOPPING } from './types.js'

/** If a frame has more unused bytes than this, its messages are copied out. See `isPadded`. */
const FRAME_REST_BYTES = 64 * 1024
/** A peer with more bytes of unread replies is disconnected, as all peers share one byte budget. */
const UNREAD_BYTES_MAX = 1024 * 1024

const ENDPOINT = /^(?:https:\/\/)?[\w.:%[\]-]{1,255}:([0-9]{1,5})$/
const UNIX_ENDPOINT = /^unixs?:\/\/[!-~]{1,255}$/
const PORT_MAX = 65_535
const LABEL_CHARS_MAX = 253

type ExchangeStream = ServerStream<ExchangeRequest, ExchangeResponse>

const OBJECTIONS = {
  signature: RefusalCode.SIGNATURE,
  start: RefusalCode.START,
  malformed: RefusalCode.MALFORMED,
  cluster: RefusalCode.CLUSTER,
  unconfirmed: RefusalCode.UNCONFIRMED,
  copy: RefusalCode.COPY,
} as const satisfies { [K in Objection['code']]: RefusalCode }

interface Caller {
  readonly id: NodeId
  readonly incarnation: number
  readonly uid: string
}

interface Welcomed {
  readonly stream: ExchangeStream
  readonly uid: string
  readonly leaderPriority: number | undefined
  readonly condition: Hello['condition']
  /** When the stream's first Hello was accepted (monotonic ms). */
  readonly since: number
  /** The message bytes received, partial ones included, when `arriving` last reported the peer. */
  reportedBytes: number
}

interface Answer {
  readonly reply: HelloReply
  /** `challenged`: the caller has to prove its identity with another Hello. */
  readonly outcome: 'welcome' | 'challenged' | 'refused'
}

/** Validates a Hello and builds the reply. A rejection is counted, and logged once. */
export function answerHello(host: CommunicatorContext, proof: CallerProof, hello: Hello): Answer {
  const { identity, members, counters, log } = host
  const epochs = host.options.proof?.epochs
  if (hello.clusterId === identity.clusterId) epochs?.claimed(hello.configurationEpoch)
  const isNew = isNewMember(host, hello)
  const found = refusalOf(identity, isNew ? { ...members, has: () => true } : members, hello)
  const isForeign = host.options.secondCluster?.met(hello) === true
  // Tell a member of a second cluster with the same id that it is in another cluster. If it were
  // told that it was removed, it would exit.
  const isUnlisted = found?.code === RefusalCode.REMOVED || found?.code === RefusalCode.MEMBER
  const judged = isForeign && isUnlisted ? SECOND_CLUSTER_REFUSAL : found
  // Reject a caller that is looking for another cluster or node right away, because it could not
  // respond to a challenge.
  const isForUs =
    judged === null ||
    concernsDirectory(judged) ||
    judged.code === RefusalCode.REMOVED ||
    judged.code === RefusalCode.VERSION
  const missing = isForUs ? proof.demand(hello) : null
  if (missing !== null && 'challenge' in missing) {
    // A replica's uid is derived from its key, so a mismatch may mean that its key was replaced.
    const isFormer = judged?.code === RefusalCode.UID
    const shown = isFormer ? epochs?.after(hello.configurationEpoch) : undefined
    return {
      reply: makeChallenge(identity, hello, { ...missing, ...shown }),
      outcome: 'challenged',
    }
  }
  const refusal = missing ?? judged ?? objectionTo(host, hello, proof.isGiven)
  const isUnconfirmed = refusal?.code === RefusalCode.UNCONFIRMED
  const isMember = refusal === null || refusal.code === RefusalCode.VERSION
  if (isMember) host.readable.set(hello.nodeId, supportedFeaturesOf(hello))
  if (refusal === null || isUnconfirmed) {
    if (isNew) host.admit(hello.nodeId, hello)
    if (hello.address !== undefined) host.options.address?.heard(hello.nodeId, hello.address)
  }
  if (isMember && members.has(hello.nodeId)) members.machines?.heard(hello.nodeId, hello.machine)
  const machine = isMember ? members.machines?.own() : undefined
  const reply = { ...makeReply(identity, hello, host.bootstrap, refusal), machine }
  const peer = members.has(hello.nodeId) ? hello.nodeId : '?'
  if (refusal === null) {
    log.welcomed(peer)
    const wallMs = identity.protocol === 'pbft' ? Date.now() : undefined
    return { reply: { ...reply, wallMs, returnsProbes: true }, outcome: 'welcome' }
  }
  // Every restarted peer is rejected until it is verified, so do not count or log this.
  if (isUnconfirmed) return { reply, outcome: 'refused' }
  counters.refusals++
  // Do not log a caller that was added later: the entry that adds it may still be in flight. If the
  // rejection persists, the caller logs it.
  if (refusal.code === RefusalCode.MEMBER && addedAt(hello.nodeId) > 1)
    return { reply, outcome: 'refused' }
  // Log a fixed text for an unknown caller, which could otherwise vary it to flood the log.
  const text = peer === '?' ? 'by a stranger to this cluster' : refusal.text
  log.tell({ type: 'peer-refused', peer, code: refusalName(refusal), text })
  return { reply, outcome: 'refused' }
}

/**
 * Whether the caller claims to be a new member that this node's log may not have yet. It must
 * authenticate like any member. Rejecting it could stall a cluster that has a majority:
 * 1. C is down while A and B add D.
 * 2. D becomes leader, or A fails and the others need C's vote for D.
 * 3. C returns. Only D could send it the entry that adds D.
 */
function isNewMember(
  { members, options }: CommunicatorContext,
  { nodeId, endpoint, label }: Hello,
): boolean {
  if (members.has(nodeId) || options.mayBeNew?.(nodeId) !== true) return false
  const port = Number(ENDPOINT.exec(endpoint)?.[1])
  const isEndpoint = (port > 0 && port <= PORT_MAX) || UNIX_ENDPOINT.test(endpoint)
  return isEndpoint && label.length <= LABEL_CHARS_MAX
}

function objectionTo(host: CommunicatorContext, hello: Hello, isProven: boolean): Refusal | null {
  const { nodeId, uid, bootstrap } = hello
  const resident = () => host.residentFor(hello)
  const objection = host.options.objection({ nodeId, uid, bootstrap }, isProven, resident)
  return objection === null ? null : { code: OBJECTIONS[objection.code], text: objection.text }
}

export class IncomingStreams {
  readonly #host: CommunicatorContext
  readonly #greeted: (id: NodeId) => void
  /** Each peer's most recently accepted stream, which replaces earlier ones. */
  readonly #current = new Map<NodeId, Welcomed>()
  readonly #bytesFrom = new Map<NodeId, number>()
  readonly #calls = new WeakMap<ExchangeStream, CallContext>()
  #closed = false

  /** `greeted` is called when a peer has opened a stream and its Hello is accepted. */
  constructor(host: CommunicatorContext, greeted: (id: NodeId) => void) {
    this.#host = host
    this.#greeted = greeted
  }

  bytesFrom(id: NodeId): number {
    return this.#bytesFrom.get(id) ?? 0
  }

  /** The bytes received on the peer's connection, including those of incomplete messages. */
  connectionBytes(id: NodeId): number {
    const stream = this.#current.get(id)?.stream
    return (stream && this.#calls.get(stream)?.connectionBytes) ?? 0
  }

  /** Returns the peers whose partly received message has grown, each with the message's start. */
  arriving(): { readonly from: NodeId; readonly head: Uint8Array }[] {
    const arriving = []
    for (const [from, welcomed] of this.#current) {
      const partial = this.#calls.get(welcomed.stream)?.partialMessage
      if (partial === undefined) continue
      const bytes = this.bytesFrom(from) + partial.length
      const head =
        bytes - welcomed.reportedBytes < PROGRESS_BYTES_MIN ? null : firstMessageOf(partial)
      if (head === null) continue
      welcomed.reportedBytes = bytes
      arriving.push({ from, head })
    }
    return arriving
  }

  offerOf(id: NodeId): number | null {
    return this.#current.get(id)?.leaderPriority ?? null
  }

  openSince(id: NodeId): number | null {
    return this.#current.get(id)?.since ?? null
  }

  conditionOf(id: NodeId): Hello['condition'] {
    return this.#current.get(id)?.condition
  }

  route(): Route {
    return streaming(peer.exchange, (stream, call) => {
      this.#calls.set(stream, call)
      this.#accept(stream, new CallerProof(this.#host, stream, call.certificate))
    })
  }

  close(): void {
    this.#closed = true
    for (const { stream } of this.#current.values())
      stream.fail(new RpcError(Code.UNAVAILABLE, STOPPING))
    this.#current.clear()
  }

  /**
   * Called when the members' data directories become known or a feature is enabled. Disconnects
   * peers that may no longer take part.
   */
  recheck(): void {
    const { members, readable } = this.#host
    for (const [id, { stream, uid }] of this.#current) {
      if (!members.has(id))
        stream.fail(new RpcError(Code.FAILED_PRECONDITION, 'no longer a member of this cluster'))
      else if ((members.uidOf(id) ?? uid) !== uid)
        stream.fail(new RpcError(Code.FAILED_PRECONDITION, 'another data directory'))
      else if (unsupportedFeatures(members.features(), readable.get(id) ?? NO_FEATURES).size > 0)
        stream.fail(new RpcError(Code.FAILED_PRECONDITION, 'an older version'))
    }
  }

  #accept(stream: ExchangeStream, proof: CallerProof): void {
    let caller: Caller | null = null
    let confirming: NodeJS.Timeout | undefined
    const silent = setTimeout(
      () => stream.fail(new RpcError(Code.DEADLINE_EXCEEDED, 'no Hello')),
      this.#host.limits.handshakeMsMax,
    )
    stream.onMessage((message) => {
      const content = message.content
      if (content?.$case === 'hello') {
        const welcomed = this.#onHello(stream, proof, caller, content.value)
        if (welcomed === null) return
        clearTimeout(silent)
        if (caller === null) this.#calls.get(stream)?.admit?.()
        confirming ??= this.#confirmProgress(stream)
        caller = welcomed
      } else if (caller === null || content === undefined) {
        stream.fail(new RpcError(Code.FAILED_PRECONDITION, 'the first message is a Hello'))
      } else if (proof.isGiven || this.#isIntact(stream, content.value)) {
        this.#onFrame(stream, caller.id, content.value)
      }
    })
    stream.onEnd(() => stream.end())
    stream.onClose(() => {
      clearTimeout(silent)
      clearInterval(confirming)
      // The close of a replaced stream does not mean that the peer has disconnected.
      if (caller === null || this.#current.get(caller.id)?.stream !== stream) return
      this.#current.delete(caller.id)
      if (this.#closed) return
      this.#host.options.onGone(caller.id)
      this.#host.options.onDisconnected?.(caller.id)
    })
  }

  /**
   * Periodically acknowledges incoming data. The peer's ping is queued behind its frames, so
   * without a response it would close a connection that is merely slow, and then resend everything.
   */
  #confirmProgress(stream: ExchangeStream): NodeJS.Timeout {
    let before = 0
    const confirm = (): void => {
      const bytes = this.#calls.get(stream)?.connectionBytes ?? 0
      if (bytes - before >= PROGRESS_BYTES_MIN && stream.queuedBytes === 0)
        stream.write({ hello: undefined })
      before = bytes
    }
    return setInterval(confirm, PEER_CHANNEL.keepaliveMs).unref()
  }

  /** Handles a Hello. Returns the caller if accepted, or null if it is challenged or rejected. */
  #onHello(
    stream: ExchangeStream,
    proof: CallerProof,
    before: Caller | null,
    hello: Hello,
  ): Caller | null {
    if (this.#closed) {
      stream.fail(new RpcError(Code.UNAVAILABLE, STOPPING))
      return null
    }
    if (stream.queuedBytes > UNREAD_BYTES_MAX) {
      stream.fail(new RpcError(Code.RESOURCE_EXHAUSTED, 'too many unread replies'))
      return null
    }
    const { reply, outcome } = answerHello(this.#host, proof, hello)
    const sameAsBefore =
      before === null ||
      (before.id === hello.nodeId &&
        before.incarnation === hello.incarnation &&
        before.uid === hello.uid)
    if (!sameAsBefore) {
      stream.fail(new RpcError(Code.FAILED_PRECONDITION, 'the identity of the peer changed'))
      return null
    }
    stream.write({ hello: reply })
    if (outcome !== 'welcome') {
      if (outcome === 'challenged') proof.begin()
      else stream.end()
      return null
    }
    const last = this.#current.get(hello.nodeId)
    const replaced = last?.stream
    this.#current.set(hello.nodeId, {
      stream,
      uid: hello.uid,
      leaderPriority: hello.leaderPriority,
      condition: hello.condition,
      since: last?.stream === stream ? last.since : performance.now(),
      reportedBytes: this.bytesFrom(hello.nodeId),
    })
    if (hello.condition !== undefined) this.#host.options.condition?.heard(hello.condition)
    if (replaced !== undefined && replaced !== stream)
      replaced.fail(new RpcError(Code.ABORTED, 'replaced by a newer stream'))
    const { nodeId, uid, bootstrap, incarnation } = hello
    this.#host.options.onHello({ nodeId, uid, bootstrap })
    if (before === null) this.#greeted(nodeId)
    return { id: nodeId, incarnation, uid }
  }

  /** Verifies a frame's CRC, and fails the stream on a mismatch. Authenticated frames skip this. */
  #isIntact(stream: ExchangeStream, frame: PeerFrame): boolean {
    let checksum = 0
    for (const bytes of frame.messages) checksum = crc32c(bytes, checksum)
    if (checksum === frame.crc32c) return true
    this.#host.counters.corruptFrames++
    stream.fail(new RpcError(Code.DATA_LOSS, 'frame with a wrong checksum'))
    return false
  }

  #onFrame(stream: ExchangeStream, from: NodeId, frame: PeerFrame): void {
    const { counters, formed, identity, options } = this.#host
    if (this.#current.get(from)?.stream !== stream) return
    if (!formed) {
      counters.droppedUnformed += frame.messages.length
      return
    }
    if (frame.groupId !== identity.groupId) {
      counters.droppedUnknown += frame.messages.length
      return
    }
    counters.messagesReceived += frame.messages.length
    const padded = isPadded(frame.messages)
    for (const bytes of frame.messages) {
      counters.bytesReceived += bytes.length
      this.#bytesFrom.set(from, this.bytesFrom(from) + bytes.length)
      options.onMessage(from, padded ? new Uint8Array(bytes) : bytes)
    }
  }
}

/**
 * Whether a frame's buffer is mostly unused. Messages are views of that buffer, so a queued message
 * would keep all of it in memory, which the limits of the inbox do not count.
 */
function isPadded(messages: readonly Uint8Array[]): boolean {
  let bytes = 0
  for (const message of messages) bytes += message.length
  const frame = messages[0]?.buffer.byteLength ?? 0
  return frame - bytes > Math.max(bytes, FRAME_REST_BYTES)
}
