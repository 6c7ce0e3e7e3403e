/** Both sides of the call with which `quorate init` polls a node, or permits a bootstrap. */
import { randomBytes } from 'node:crypto'
import { concat, EMPTY } from '../../base/bytes.js'
import { digest } from '../../crypto/hashing.js'
import { InitRequest, InitResponse } from '../../gen/quorate/peer/v1/peer.js'
import { type ConnectOptions, connect } from '../../rpc/channel.js'
import { peer } from '../../rpc/services.js'
import { Code, RpcError } from '../../rpc/status.js'
import { type Route, unary } from '../../rpc/types.js'
import type { NodeConfig } from '../config.js'
import { CallProof, callerTrustOf } from '../members/call-proof.js'
import { configuredPeers, plannedClusterId } from './inquiry.js'

const PURPOSE = 'quorate: init'
const NONCE_BYTES = 16
const CALL_MS_MAX = 2_000
const OTHER_SECRET = 'it needs the --cluster-secret-file that it runs with'

/** The state that a node reports to `quorate init`, in addition to its settings. */
export type InitState = Omit<InitResponse, 'name' | 'peers' | 'plannedClusterId' | 'proof'>
export type BootstrapGrant = Omit<InitRequest, 'nonce' | 'proof'>

export const NO_GRANT: BootstrapGrant = {
  ticket: EMPTY,
  restores: false,
  restoreFrom: '',
}

export const EMPTY_INIT_STATE: InitState = {
  knows: '',
  plan: '',
  ticket: EMPTY,
  isListening: false,
  hasBackup: false,
  isGranted: false,
  failedTicket: EMPTY,
  failure: '',
  isFounder: false,
  notReady: '',
}

/** How a caller reaches the peer ports, and proves that it could be a member. */
export interface PeerAccess {
  readonly secret: Uint8Array | null
  readonly way: ConnectOptions
}

export async function callInit(
  endpoint: string,
  grant: BootstrapGrant,
  { secret, way }: PeerAccess,
): Promise<InitResponse | RpcError> {
  const proof = new CallProof(secret, PURPOSE)
  const said = { ...grant, nonce: randomBytes(NONCE_BYTES), proof: EMPTY }
  const request = { ...said, proof: proof.of(requestBytes(said)) }
  const channel = connect(endpoint, {}, way)
  try {
    const answer = await channel.unary(peer.init, request, { timeoutMs: CALL_MS_MAX })
    if (proof.isGood(responseBytes(request, answer), answer.proof)) return answer
    return new RpcError(Code.PERMISSION_DENIED, 'it runs without this --cluster-secret-file')
  } catch (error) {
    if (error instanceof RpcError) return error
    throw error
  } finally {
    channel.close()
  }
}

/** Returns the route that `quorate init` calls. It rejects callers that cannot be members. */
export function initRoute(
  config: NodeConfig,
  name: string,
  answer: (grant: BootstrapGrant) => InitState,
): Route {
  const proof = new CallProof(config.peerAuth.secret, PURPOSE)
  const peers = configuredPeers(config)
  return unary(peer.init, (request, { certificate }) => {
    if (!proof.isGood(requestBytes(request), request.proof))
      throw new RpcError(Code.PERMISSION_DENIED, OTHER_SECRET)
    if (callerTrustOf({ certificate, isSealed: true }, config, peers) !== 'member')
      throw new RpcError(Code.PERMISSION_DENIED, 'it needs the certificate of a member')
    const settings = { name, peers, plannedClusterId: plannedClusterId(config) }
    const response = { ...answer(request), ...settings, proof: EMPTY }
    return { ...response, proof: proof.of(responseBytes(request, response)) }
  })
}

function requestBytes(request: InitRequest): Uint8Array {
  return InitRequest.encode({ ...request, proof: EMPTY }).finish()
}

function responseBytes({ nonce }: InitRequest, response: InitResponse): Uint8Array {
  return concat([digest(nonce), InitResponse.encode({ ...response, proof: EMPTY }).finish()])
}
