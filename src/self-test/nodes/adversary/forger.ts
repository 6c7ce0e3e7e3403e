/** Signs and encodes mutated messages, as far as one replica key and one client key allow. */
import { makeAuth } from '../../../consensus/auth.js'
import { CommitMacs } from '../../../consensus/authentication/commit-macs.js'
import { RequestMacs } from '../../../consensus/authentication/request-macs.js'
import { type SigningIdentity, signRequests } from '../../../consensus/authentication/sealed.js'
import type { Signer } from '../../../consensus/authentication/suite.js'
import type { Request } from '../../../consensus/contract.js'
import { FIRST_EPOCH, type NodeId } from '../../../consensus/ids.js'
import { isVote, voteBytes } from '../../../consensus/maintenance-vote.js'
import { encodeMessage } from '../../../consensus/pbft/codec.js'
import { batchDigest, signedBytes } from '../../../consensus/pbft/encoding.js'
import type { Message, PrePrepare, Statement } from '../../../consensus/pbft/messages.js'
import { nodeSuite } from '../../../crypto/node.js'
import type { PbftKeys } from '../../../node/config.js'
import { isRecord } from './mutator.js'

interface ForgerSetup {
  readonly clusterId: string
  readonly name: NodeId
  readonly keys: PbftKeys
  readonly clientKey: Signer
  /** Whether to sign this part of a message again. Otherwise it keeps the signature that it has. */
  shouldSign(part: object): boolean
}

export class Forger {
  readonly #setup: ForgerSetup
  readonly #client: SigningIdentity
  readonly #macs: CommitMacs

  constructor(setup: ForgerSetup) {
    const { clusterId, name, keys, clientKey } = setup
    const realm = { suite: nodeSuite, clusterId, epoch: FIRST_EPOCH, replicas: keys.replicas }
    const client = { ...realm, signer: clientKey }
    const sendsOnly = { verify: () => true, random: () => 0, onHollow: () => {} }
    this.#setup = setup
    this.#client = { ...client, macs: new RequestMacs(client) }
    this.#macs = new CommitMacs(name, { ...realm, signer: keys.signer }, sendsOnly)
  }

  /** Signs and encodes a message. Returns null if a mutation has made it impossible to encode. */
  encode(mutated: Message): Uint8Array | null {
    try {
      const bytes = encodeMessage(this.#signed(mutated) as Message)
      return mutated.type === 'Commit' ? this.#macs.macedOf(bytes) : bytes
    } catch {
      return null
    }
  }

  signRequest(request: Request): Request {
    if (!isVote(request)) return signRequests(this.#client, [request])[0] ?? request
    const { signer } = this.#setup.keys
    const signature = signer.sign(voteBytes(this.#setup.clusterId, request))
    return { ...request, auth: makeAuth(signer.publicKey, signature) }
  }

  /** Signs a message from the inside out, since a signature or digest covers the nested ones. */
  #signed(value: unknown): unknown {
    if (Array.isArray(value)) return value.map((item) => this.#signed(item))
    if (!isRecord(value)) return value
    const fields = Object.entries(value).map(([name, field]) => [name, this.#signed(field)])
    const part: object = Object.fromEntries(fields)
    if (!this.#setup.shouldSign(value)) return part
    if ('command' in part) return this.signRequest(part as Request)
    if ('sender' in part) return this.#signStatement(part as Statement)
    return 'proposed' in part && 'batch' in part ? this.#signProposal(part as PrePrepare) : part
  }

  #signProposal(message: PrePrepare): PrePrepare {
    const digest = batchDigest(nodeSuite.digest, this.#setup.clusterId, message.batch)
    return { ...message, proposed: this.#signStatement({ ...message.proposed, digest }) }
  }

  #signStatement<S extends Statement>(statement: S): S {
    const { clusterId, name, keys } = this.#setup
    const own = { ...statement, sender: name }
    return { ...own, signature: keys.signer.sign(signedBytes(clusterId, own)) }
  }
}
