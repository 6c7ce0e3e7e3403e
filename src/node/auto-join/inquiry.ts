/** Both sides of the call with which an auto-joining node finds its cluster and asks to join. */
import { randomBytes } from 'node:crypto'
import { concat, EMPTY } from '../../base/bytes.js'
import { isNodeId } from '../../consensus/ids.js'
import { matchHolder } from '../../crypto/certificate-names.js'
import { clusterIdOf } from '../../crypto/cluster-id.js'
import { digest } from '../../crypto/hashing.js'
import { InquireRequest, InquireResponse } from '../../gen/quorate/peer/v1/peer.js'
import { type ConnectOptions, connect } from '../../rpc/channel.js'
import { peer } from '../../rpc/services.js'
import { Code, RpcError } from '../../rpc/status.js'
import { type CallContext, type Route, unary } from '../../rpc/types.js'
import type { NodeConfig } from '../config.js'
import { endpointsOf, type KnownMember, urlsOf } from '../directory/known.js'
import { CallProof, callerTrustOf } from '../members/call-proof.js'

const PURPOSE = 'quorate: a node joins by itself'
const OTHER_SECRET = 'it has another --cluster-secret-file'
const NONCE_BYTES = 16
const INQUIRY_MS_MAX = 2_000
export const ADMISSION_MS_MAX = 5_000

export type InquiryFields = Partial<Pick<InquireRequest, 'uid' | 'nodeId' | 'applies'>>
export type InquiryReply = Omit<InquireResponse, 'name' | 'proof'>

/** The result of polling the configured peers once. */
export interface PeerPollResult {
  readonly answers: readonly InquireResponse[]
  /** A message for each peer that gave no valid response. */
  readonly problems: readonly string[]
}

export const NO_CLUSTER: InquiryReply = {
  clusterId: '',
  plan: '',
  leaderEndpoint: '',
  isNameConnected: false,
  isInitialDirectory: false,
  wasRemoved: false,
  admitted: undefined,
}

/** Returns the nodes in this node's auto-join settings, including the node itself. */
export function configuredPeers({ autoJoin }: Pick<NodeConfig, 'autoJoin'>): KnownMember[] {
  return (autoJoin?.peers ?? []).map((one) => ({
    id: one.name,
    name: one.name,
    peerUrls: urlsOf(one),
    isLearner: false,
    hasJoined: true,
  }))
}

/** The id of the cluster that the configured peers would form. */
export function plannedClusterId(config: NodeConfig): string {
  const names = configuredPeers(config).map(({ name }) => name)
  return clusterIdOf(config.clusterToken, names)
}

/** Describes a planned bootstrap as text. Nodes bootstrap only if they all report the same text. */
export function bootstrapPlanOf(restores: boolean, clusterId: string): string {
  return `${restores ? 'restore' : 'form'} ${clusterId}`
}

type Asker = Pick<NodeConfig, 'autoJoin' | 'peerAuth'>

export class InquiryClient {
  readonly #config: Asker
  readonly #name: string
  readonly #way: ConnectOptions
  readonly #proof: CallProof

  constructor(config: Asker, name: string, way: ConnectOptions) {
    this.#config = config
    this.#name = name
    this.#way = way
    this.#proof = new CallProof(config.peerAuth.secret, PURPOSE)
  }

  /** Polls the configured peers, and the members in `known`, as the cluster may have grown. */
  async survey(
    question: InquiryFields,
    known: readonly KnownMember[] = [],
  ): Promise<PeerPollResult> {
    const named = known.filter(({ name }) => name !== '').map((one) => ({ ...one, id: one.name }))
    const others = endpointsOf([...named, ...configuredPeers(this.#config)], this.#name)
    const results = await Promise.all(
      [...others].map(async ([name, endpoint]) => {
        const answer = await this.ask(endpoint, question)
        if (typeof answer === 'string') return `${name}: ${answer}`
        // Check the responder's name, because an outdated DNS record may point to a different node.
        return answer.name === name ? answer : `${name}: ${answer.name} responds at its address`
      }),
    )
    return {
      answers: results.filter((one) => typeof one !== 'string'),
      problems: results.filter((one) => typeof one === 'string'),
    }
  }

  /** Resolves with the response, or with an error message. */
  async ask(endpoint: string, question: InquiryFields): Promise<InquireResponse | string> {
    const answer = await this.call(endpoint, question)
    if (!(answer instanceof RpcError)) return answer
    return answer.code === Code.UNIMPLEMENTED ? 'it runs without --auto-join' : answer.message
  }

  async call(endpoint: string, question: InquiryFields): Promise<InquireResponse | RpcError> {
    const { uid = '', nodeId = '', applies = false } = question
    const name = this.#name
    const peerUrls = configuredPeers(this.#config).find((one) => one.name === name)?.peerUrls ?? []
    const nonce = randomBytes(NONCE_BYTES)
    const said = { name, peerUrls, uid, nodeId, applies, nonce, proof: EMPTY }
    const request = { ...said, proof: this.#proof.of(requestBytes(said)) }
    const timeoutMs = INQUIRY_MS_MAX + (applies ? ADMISSION_MS_MAX : 0)
    const channel = connect(endpoint, {}, this.#way)
    try {
      const answer = await channel.unary(peer.inquire, request, { timeoutMs })
      const isGood = this.#proof.isGood(responseBytes(request, answer), answer.proof)
      return isGood ? answer : new RpcError(Code.PERMISSION_DENIED, OTHER_SECRET)
    } catch (error) {
      if (error instanceof RpcError) return error
      throw error
    } finally {
      channel.close()
    }
  }
}

/**
 * Returns the route that auto-joining nodes call. It rejects callers that cannot be members, and
 * passes the other requests to `answer`, which may throw RpcError.
 */
export function inquiryRoute(
  config: NodeConfig,
  name: string,
  answer: (request: InquireRequest) => InquiryReply | Promise<InquiryReply>,
): Route {
  const proof = new CallProof(config.peerAuth.secret, PURPOSE)
  return unary(peer.inquire, async (request, call) => {
    if (!proof.isGood(requestBytes(request), request.proof))
      throw new RpcError(Code.PERMISSION_DENIED, OTHER_SECRET)
    if (!isNodeId(request.name)) throw new RpcError(Code.INVALID_ARGUMENT, 'the name is invalid')
    if (!isCertified(config, request.name, call))
      throw new RpcError(
        Code.PERMISSION_DENIED,
        `it does not accept this certificate for a member ${request.name}`,
      )
    const response = { ...(await answer(request)), name, proof: EMPTY }
    return { ...response, proof: proof.of(responseBytes(request, response)) }
  })
}

/**
 * Whether the caller's certificate allows it to be the member `name`. Without a cluster secret, the
 * certificate is the only proof, and its CA may also sign for clients.
 */
function isCertified(config: NodeConfig, name: string, { certificate }: CallContext): boolean {
  const holder = { role: 'member', cluster: config.clusterToken, name } as const
  if (matchHolder(certificate?.subjectAltName, holder) === 'foreign') return false
  const named = { id: name, name, peerUrls: [], isLearner: false, hasJoined: false }
  const members = [...configuredPeers(config), named]
  return callerTrustOf({ certificate, isSealed: true }, config, members) === 'member'
}

function requestBytes(request: InquireRequest): Uint8Array {
  return InquireRequest.encode({ ...request, proof: EMPTY }).finish()
}

function responseBytes({ nonce }: InquireRequest, response: InquireResponse): Uint8Array {
  return concat([digest(nonce), InquireResponse.encode({ ...response, proof: EMPTY }).finish()])
}
