/**
 * Compares the members' states. All apply the same log, so their states after the same entry can
 * differ only through a software or hardware fault. That is reported. If etcd's API is served, the
 * CORRUPT alarm is also raised, and no member accepts writes until an operator has replaced the
 * faulty member and cleared the alarm.
 */

import { randomBytes } from 'node:crypto'
import { concat, EMPTY } from '../../base/bytes.js'
import type { NodeId } from '../../consensus/ids.js'
import { digest } from '../../crypto/hashing.js'
import {
  AlarmRequest,
  AlarmRequest_AlarmAction,
  AlarmType,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import {
  type StateHash,
  StateHashesRequest,
  StateHashesResponse,
} from '../../gen/quorate/peer/v1/peer.js'
import { CommandTag, encodeCommand } from '../../machine/kv/commands.js'
import { connect } from '../../rpc/channel.js'
import { peer } from '../../rpc/services.js'
import { Code, RpcError } from '../../rpc/status.js'
import { type Route, unary } from '../../rpc/types.js'
import { STATE_CHECK_MS } from '../config.js'
import { endpointsOf } from '../directory/known.js'
import { CallProof, callerTrustOf, type PeerPort } from '../members/call-proof.js'
import { etcdMembers } from '../members/etcd-ids.js'
import { locate } from '../members/relocation/locate.js'
import type { Node } from '../node.js'
import { findDivergence, isDivergenceResolved } from './divergence.js'
import { MachineHashes } from './machine-hashes.js'

const TIMEOUT_MS = 5_000
/** The shorter check interval while states differ, so that a repair is noticed soon. */
const AGAIN_MS = 10_000
/** The check interval of a defined machine, whose hash is free, while it applies entries. */
const DEFINED_MS = 3_000
const NONCE_BYTES = 16
const PURPOSE = 'quorate: hashes of the state'
/** The member id in a CORRUPT alarm if the faulty member is unknown. */
const UNKNOWN_MEMBER = '0'

type Hashes = readonly StateHash[]

export class StateChecks {
  readonly #node: Node
  /**
   * The hashes of a custom state machine. Null for the key-value store, which keeps its own, and if
   * checks are disabled.
   */
  readonly #hashes: MachineHashes | null
  readonly #everyMs: number
  readonly #proof: CallProof
  /** When the last check began. Initially -Infinity, so a check runs once this node serves. */
  #checkedAt: number = Number.NEGATIVE_INFINITY
  #isChecking = false
  /** The last index at which this state was compared with all members that offered hashes. */
  #comparedIndex = 0

  constructor(node: Node) {
    this.#node = node
    this.#everyMs = node.config.stateCheckMs ?? STATE_CHECK_MS
    const { kv, machine, defined } = node.replica
    this.#hashes =
      kv === null && this.#everyMs > 0
        ? new MachineHashes(machine, node.log, node.life.clock.now, defined !== null)
        : null
    machine.hashForSnapshot = () => this.#hashes?.current() ?? null
    this.#proof = new CallProof(node.config.peerAuth.secret, PURPOSE)
  }

  /** Compares the members' states if a check is due. `now` is the monotonic time in ms. */
  tick(now: number): void {
    const node = this.#node
    const isFirst = this.#checkedAt === Number.NEGATIVE_INFINITY
    const differs = node.status.divergence !== null
    const { defined, machine } = node.replica
    const isUncompared = defined !== null && machine.appliedIndex !== this.#comparedIndex
    const everyMs = Math.min(
      this.#everyMs,
      differs ? AGAIN_MS : isUncompared ? DEFINED_MS : this.#everyMs,
    )
    if (everyMs === 0 || now < this.#checkedAt + everyMs) return
    if (this.#isChecking || !node.status.leaderKnown) return
    if (node.status.catchingUp() !== null) return
    this.#checkedAt = now
    // In the store, a divergence raises the CORRUPT alarm, so the leader's periodic check suffices.
    // With a custom state machine, each member must check for itself.
    if (node.replica.kv !== null && !isFirst && !differs && !node.replica.leads) return
    this.#isChecking = true
    this.check()
      .catch((error: unknown) => node.log.warn({ err: error }, 'states were not compared'))
      .finally(() => {
        this.#isChecking = false
      })
  }

  applied(index: number, answers: readonly Uint8Array[]): void {
    if (this.#hashes !== null && this.#node.members.list.length > 1)
      this.#hashes.applied(index, answers)
  }

  /**
   * Returns this node's state hashes: the current one, by which idle members are compared, and the
   * periodic ones, by which busy members are compared.
   */
  hashes(): Hashes {
    const { replica, status, data } = this.#node
    // The replay check stops a faulty deploy at this member, which must not alarm the others.
    if (status.catchingUp() !== null || data.replay?.isVerified === false) return []
    if (replica.kv === null) return this.#hashes?.all() ?? []
    const hash = replica.stateHash()
    const last = hash === null ? [] : [{ index: replica.appliedIndex(), hash }]
    return [...replica.kv.recentHashes, ...last]
  }

  async check(): Promise<void> {
    const node = this.#node
    if (node.members.list.length === 1) return node.status.setDivergence(null)
    const peers = [...endpointsOf(node.members.list, node.name)].filter(([id]) =>
      node.members.isOfSameRelease(id),
    )
    const answers = await Promise.all(
      peers.map(async ([id, endpoint]) => [id, await this.#ask(id, endpoint)] as const),
    )
    const known = new Map<NodeId, Hashes>([[node.name, this.hashes()]])
    for (const [id, hashes] of answers) if (hashes !== null) known.set(id, hashes)
    const index = node.replica.appliedIndex()
    const isCurrent = (one: StateHash): boolean => one.index === index && one.results === undefined
    const offered = [...known].filter(([id, hashes]) => id === node.name || hashes.length > 0)
    if (offered.every(([, hashes]) => hashes.some(isCurrent))) this.#comparedIndex = index
    const members = node.members.list.map(({ id }) => id)
    const found = findDivergence(known, members.length)
    const before = node.status.divergence
    if (found === null) {
      if (before !== null && isDivergenceResolved(before, known, members))
        node.status.setDivergence(null)
      return
    }
    node.status.setDivergence(found)
    const corrupt = found.members
    if (node.replica.kv !== null)
      await this.#raise(
        corrupt.length === 0 ? [UNKNOWN_MEMBER] : corrupt.map(etcdMembers(node.config).memberOf),
      )
    // New members receive the leader's state, so a diverged leader transfers its leadership.
    const next = corrupt.includes(node.name) ? [...known.keys()] : []
    const good = next.find((id) => !corrupt.includes(id) && node.members.isConnected(id))
    if (good !== undefined) node.members.transferLeadership(good)
  }

  /** Requests a member's state hashes. Returns null if the member does not respond. */
  async #ask(id: NodeId, endpoint: string): Promise<Hashes | null> {
    const { clusterId, toPeers } = this.#node.members
    const unsigned = {
      clusterId,
      nonce: randomBytes(NONCE_BYTES),
      proof: EMPTY,
    }
    const request = { ...unsigned, proof: this.#proof.of(requestBytes(unsigned)) }
    const channel = connect(endpoint, {}, toPeers)
    try {
      const response = await channel.unary(peer.stateHashes, request, { timeoutMs: TIMEOUT_MS })
      const isGood = this.#proof.isGood(responseBytes(request, response), response.proof)
      return isGood && (await this.#runsAt(id, endpoint)) ? response.hashes : null
    } catch (error) {
      if (error instanceof RpcError) return null
      throw error
    } finally {
      channel.close()
    }
  }

  /**
   * Whether the process at this address has the member's data directory. A volume of an earlier
   * installation has the same name, secret and cluster id, but another log.
   */
  async #runsAt(id: NodeId, endpoint: string): Promise<boolean> {
    const { config, members } = this.#node
    const found = await locate(
      endpoint,
      {},
      { secret: config.peerAuth.secret, way: members.toPeers },
    )
    return !(found instanceof RpcError) && found.process.uid === members.uidOf(id)
  }

  async #raise(members: readonly string[]): Promise<void> {
    const { kv } = this.#node.replica
    const backend = this.#node.requests.ownClient
    const { CORRUPT } = AlarmType
    for (const memberID of members) {
      if (kv?.alarms.some((one) => one.memberID === memberID && one.alarm === CORRUPT)) continue
      const action = AlarmRequest_AlarmAction.ACTIVATE
      const request = AlarmRequest.encode({ action, memberID, alarm: CORRUPT }).finish()
      await backend.submit(encodeCommand(CommandTag.ALARM, request), backend.commandTimeoutMs)
    }
  }
}

/** Returns the route with which members request each other's hashes. */
export function stateHashesRoute(node: Node, port: PeerPort): Route {
  const proof = new CallProof(port.peerAuth.secret, PURPOSE)
  return unary(peer.stateHashes, (request, { certificate }) => {
    const isSealed = proof.isGood(requestBytes(request), request.proof)
    const standing = callerTrustOf({ certificate, isSealed }, port, node.members.list)
    if (standing === 'stranger' || request.clusterId !== node.members.clusterId)
      throw new RpcError(Code.PERMISSION_DENIED, 'only for members of this cluster')
    const hashes = [...(node.data.checks?.hashes() ?? [])]
    const response = { hashes, proof: EMPTY }
    return { ...response, proof: proof.of(responseBytes(request, response)) }
  })
}

function requestBytes(request: StateHashesRequest): Uint8Array {
  return StateHashesRequest.encode({ ...request, proof: EMPTY }).finish()
}

function responseBytes({ nonce }: StateHashesRequest, response: StateHashesResponse): Uint8Array {
  return concat([digest(nonce), StateHashesResponse.encode({ ...response, proof: EMPTY }).finish()])
}
