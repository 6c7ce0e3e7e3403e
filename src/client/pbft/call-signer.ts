/** Signs the calls that go to a single replica, if that replica asks for it. */
import { randomBytes } from 'node:crypto'
import { toHex } from '../../base/bytes.js'
import type { Signer } from '../../consensus/authentication/suite.js'
import {
  bytesToSign,
  CHALLENGE,
  NO_CHALLENGE,
  NONCE_BYTES,
  SIGNATURE,
} from '../../rpc/signed-call.js'
import { Code, RpcError } from '../../rpc/status.js'
import type { CallOptions, Channel, UnaryMethod } from '../../rpc/types.js'
import type { Channels } from '../channels.js'
import type { PbftTrust } from './connect-cluster.js'
import type { Trust } from './trust.js'

/** The challenge becomes one line of the signed text, so it must not contain line breaks. */
const CHALLENGE_TEXT = /^[!-~]{1,256}$/

export type UnaryCaller = Pick<Channels, 'call'>

/** Returns a wrapper that signs calls, or `channels` itself without a cluster file and a key. */
export function callerOf(channels: UnaryCaller, { cluster, signer }: PbftTrust = {}): UnaryCaller {
  return cluster && signer ? new CallSigner(channels, cluster, signer) : channels
}

/** Returns the replica that the cluster file has at this endpoint, with or without TLS. */
export function replicaAt({ endpoints }: Trust, endpoint: string): string | undefined {
  const bare = (text: string) => text.replace(/^https?:\/\/|\/$/g, '')
  return [...(endpoints ?? [])].findLast(([, one]) => bare(one) === bare(endpoint))?.[0]
}

class CallSigner implements UnaryCaller {
  readonly #channels: UnaryCaller
  readonly #cluster: Trust
  readonly #signer: Signer
  /** The latest challenge from each replica. */
  readonly #challenges = new Map<string, string>()

  constructor(channels: UnaryCaller, cluster: Trust, signer: Signer) {
    this.#channels = channels
    this.#cluster = cluster
    this.#signer = signer
  }

  /**
   * Makes a call that is signed for one replica. The replica's name comes from the cluster file,
   * never from a response. Otherwise:
   * 1. An operator sends a fault injection request to the faulty n4.
   * 2. n4 responds with n1's name and challenge.
   * 3. n4 relays the signed call to n1, and now two replicas are faulty.
   */
  async call<Req, Res>(
    channel: Channel,
    method: UnaryMethod<Req, Res>,
    request: Req,
    options: CallOptions & { readonly timeoutMs: number },
  ): Promise<Res> {
    const replica = replicaAt(this.#cluster, channel.endpoint)
    const untilMs = performance.now() + options.timeoutMs
    const send = (timeoutMs: number) => {
      const header = replica === undefined ? NO_CHALLENGE : this.#sign(replica, method, request)
      const metadata = { ...options.metadata, [SIGNATURE]: header }
      return this.#channels.call(channel, method, request, { ...options, timeoutMs, metadata })
    }
    try {
      return await send(options.timeoutMs)
    } catch (error) {
      const challenge = error instanceof RpcError ? (error.trailers[CHALLENGE] ?? '') : ''
      if (!CHALLENGE_TEXT.test(challenge)) throw error
      if (replica === undefined)
        throw new RpcError(
          Code.PERMISSION_DENIED,
          `permission denied: the call has to be signed for one replica, and none has "endpoint": "${channel.endpoint}" in the cluster file`,
        )
      this.#challenges.set(replica, challenge)
      return send(Math.max(1, untilMs - performance.now()))
    }
  }

  #sign<Req>(
    replica: string,
    method: Pick<UnaryMethod<Req, unknown>, 'path' | 'request'>,
    message: Req,
  ): string {
    const challenge = this.#challenges.get(replica)
    if (challenge === undefined) return NO_CHALLENGE
    const { clusterId } = this.#cluster
    const nonce = toHex(randomBytes(NONCE_BYTES))
    const request = method.request.encode(message)
    const bytes = bytesToSign({ clusterId, replica, challenge, nonce, path: method.path, request })
    return [challenge, nonce, toHex(this.#signer.publicKey), toHex(this.#signer.sign(bytes))].join(
      ' ',
    )
  }
}
