/**
 * Compares the states of the members. All apply the same log, so two states after the same entry
 * can only differ if a member has not executed what the log says, through an error in the program
 * or the machine. Then the alarm CORRUPT is raised, and no member accepts writes until an operator
 * has replaced the member and cleared the alarm.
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
import type { KvMachine } from '../../machine/kv/kv-machine.js'
import { connect } from '../../rpc/channel.js'
import { peer } from '../../rpc/services.js'
import { Code, RpcError } from '../../rpc/status.js'
import { type Route, unary } from '../../rpc/types.js'
import { STATE_CHECK_MS } from '../config.js'
import { CallProof, type PeerPort, standingOf } from '../members/call-proof.js'
import { etcdMembers } from '../members/etcd-ids.js'
import { endpointsOf } from '../members/known.js'
import type { Node } from '../node.js'

const TIMEOUT_MS = 5_000
const NONCE_BYTES = 16
const PURPOSE = 'quorate: hashes of the state'
/** The id in an alarm if the faulty member is unknown. */
const UNKNOWN_MEMBER = '0'

type Hashes = readonly StateHash[]

/**
 * Returns the members whose state differs from that of the majority. Empty: the states differ and
 * no majority agrees. Null: no difference is known.
 */
export function findCorrupt(
  known: ReadonlyMap<NodeId, Hashes>,
  membersCount: number,
): NodeId[] | null {
  const indices = new Set([...known.values()].flat().map(({ index }) => index))
  for (const index of indices) {
    const byHash = new Map<string, NodeId[]>()
    for (const [id, hashes] of known) {
      const hash = hashes.find((one) => one.index === index)?.hash
      if (hash !== undefined) byHash.set(hash, [...(byHash.get(hash) ?? []), id])
    }
    if (byHash.size < 2) continue
    const groups = [...byHash.values()]
    const good = groups.find((ids) => 2 * ids.length > membersCount)
    return good === undefined ? [] : groups.filter((ids) => ids !== good).flat()
  }
  return null
}

export class StateChecks {
  readonly #node: Node
  readonly #kv: KvMachine
  readonly #proof: CallProof
  /** The first check comes as soon as this node serves. */
  #nextAt = 0
  #isChecking = false

  constructor(node: Node, kv: KvMachine) {
    this.#node = node
    this.#kv = kv
    this.#proof = new CallProof(node.config.peerAuth.secret, PURPOSE)
  }

  /** `now`: monotonic time in milliseconds. */
  tick(now: number): void {
    const node = this.#node
    const isFirst = this.#nextAt === 0
    if (this.#isChecking || now < this.#nextAt || !node.status.leaderKnown) return
    if (node.status.catchingUp() !== null) return
    this.#nextAt = now + (node.config.stateCheckMs ?? STATE_CHECK_MS)
    if (!isFirst && !node.replica.leads) return
    this.#isChecking = true
    this.check()
      .catch((error: unknown) => node.log.warn({ err: error }, 'states were not compared'))
      .finally(() => {
        this.#isChecking = false
      })
  }

  async check(): Promise<void> {
    const node = this.#node
    const peers = [...endpointsOf(node.members.list, node.name)].filter(([id]) =>
      node.members.isOfSameRelease(id),
    )
    const answers = await Promise.all(
      peers.map(async ([id, endpoint]) => [id, await this.#ask(endpoint)] as const),
    )
    const known = new Map<NodeId, Hashes>([[node.name, hashesOf(this.#kv, node)]])
    for (const [id, hashes] of answers) if (hashes !== null) known.set(id, hashes)
    const corrupt = findCorrupt(known, node.members.list.length)
    if (corrupt === null) return
    node.log.error({ corrupt }, 'the states of the members differ')
    if (!node.data.isStrict)
      node.status.warnings.set('divergence', 'the states of the members differ')
    else
      await this.#raise(
        corrupt.length === 0 ? [UNKNOWN_MEMBER] : corrupt.map(etcdMembers(node.config).memberOf),
      )
    // New members receive the leader's state, so a faulty leader hands over.
    const next = corrupt.includes(node.name) ? [...known.keys()] : []
    const good = next.find((id) => !corrupt.includes(id) && node.members.isConnected(id))
    if (good !== undefined) node.members.transferLeadership(good)
  }

  /** Returns null if the member does not answer. */
  async #ask(endpoint: string): Promise<Hashes | null> {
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
      return isGood ? response.hashes : null
    } catch (error) {
      if (error instanceof RpcError) return null
      throw error
    } finally {
      channel.close()
    }
  }

  async #raise(members: readonly string[]): Promise<void> {
    const kv = this.#kv
    const backend = this.#node.requests.ownClient
    const { CORRUPT } = AlarmType
    for (const memberID of members) {
      if (kv.alarms.some((one) => one.memberID === memberID && one.alarm === CORRUPT)) continue
      const action = AlarmRequest_AlarmAction.ACTIVATE
      const request = AlarmRequest.encode({ action, memberID, alarm: CORRUPT }).finish()
      await backend.submit(encodeCommand(CommandTag.ALARM, request), backend.commandTimeoutMs)
    }
  }
}

/** Returns the route with which members request each other's hashes. */
export function stateHashesRoute(node: Node, kv: KvMachine, port: PeerPort): Route {
  const proof = new CallProof(port.peerAuth.secret, PURPOSE)
  return unary(peer.stateHashes, (request, { certificate }) => {
    const isSealed = proof.isGood(requestBytes(request), request.proof)
    const standing = standingOf({ certificate, isSealed }, port, node.members.list)
    if (standing === 'stranger' || request.clusterId !== node.members.clusterId)
      throw new RpcError(Code.PERMISSION_DENIED, 'only for members of this cluster')
    const hashes = node.status.catchingUp() === null ? [...hashesOf(kv, node)] : []
    const response = { hashes, proof: EMPTY }
    return { ...response, proof: proof.of(responseBytes(request, response)) }
  })
}

/**
 * Returns the hash at the last index, which idle members have in common, and the machine's regular
 * ones for busy members.
 */
function hashesOf(kv: KvMachine, node: Node): Hashes {
  const hash = node.replica.stateHash()
  const last = hash === null ? [] : [{ index: node.replica.appliedIndex(), hash }]
  return [...kv.recentHashes, ...last]
}

function requestBytes(request: StateHashesRequest): Uint8Array {
  return StateHashesRequest.encode({ ...request, proof: EMPTY }).finish()
}

function responseBytes({ nonce }: StateHashesRequest, response: StateHashesResponse): Uint8Array {
  return concat([digest(nonce), StateHashesResponse.encode({ ...response, proof: EMPTY }).finish()])
}
