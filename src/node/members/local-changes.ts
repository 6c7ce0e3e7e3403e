/** Membership changes that the node's own process requests, on the leader or on a follower. */

import { setTimeout as sleep } from 'node:timers/promises'
import { isInvited } from '../../consensus/member-change.js'
import { digest } from '../../crypto/hashing.js'
import { formatJoinToken, newJoinSecret } from '../../crypto/join-token.js'
import type { ScaleRequest } from '../../gen/quorate/v1/quorate.js'
import { Code, RpcError } from '../../rpc/status.js'
import { changeError, type LeaderCall, type MemberCalls } from '../../server/etcd/member-changes.js'
import type { KnownMember } from '../directory/known.js'
import { hasUrl } from '../host/addresses.js'
import type { Node } from '../node.js'
import { untilCurrent } from '../requests/health.js'
import { etcdMembers } from './etcd-ids.js'

const RETRY_MS = 200

/** One membership change, with a deadline for all steps. Methods reject with RpcError. */
export class LocalMemberChange {
  readonly #node: Node
  readonly #calls: MemberCalls
  readonly #until: number

  constructor(node: Node, calls: MemberCalls, timeoutMs: number) {
    this.#node = node
    this.#calls = calls
    this.#until = performance.now() + timeoutMs
  }

  /**
   * Adds a member, and returns its join token. If the member was added before but has not started,
   * only renews the token.
   */
  async add(name: string, url: string, isLearner: boolean): Promise<string> {
    const { list } = this.#node.members
    const configuration = this.#node.replica.core?.configuration
    if (list.some((one) => one.name === name && !isInvited(configuration, one.id)))
      throw new RpcError(Code.ALREADY_EXISTS, `${name} is already a member`)
    const isAdded = list.some(
      (one) => !one.hasJoined && hasUrl(one.peerUrls, url) && one.isLearner === isLearner,
    )
    if (!isAdded) await this.#ask(this.#calls.add, { peerURLs: [url], isLearner })
    return await this.#newToken(url, name)
  }

  /** Adds a member that replaces `id`, and returns its join token. A retry renews the token. */
  async replace({ id }: KnownMember, url: string): Promise<string> {
    await this.#ask(this.#calls.replace, { member: id, peerUrls: [url] })
    return await this.#newToken(url)
  }

  async remove(member: KnownMember): Promise<void> {
    await this.#ask(this.#calls.remove, { ID: this.#idOf(member) })
  }

  async scale(request: ScaleRequest): Promise<void> {
    await this.#ask(this.#calls.scale, request)
  }

  /** Promotes a learner, and retries until it has caught up. */
  async promote(member: KnownMember): Promise<void> {
    const { message: behind } = changeError({ type: 'Refused', refusal: 'behind' })
    for (; ; await sleep(RETRY_MS))
      try {
        await this.#ask(this.#calls.promote, { ID: this.#idOf(member) })
        return
      } catch (error) {
        const isBehind = error instanceof RpcError && error.message === behind
        if (!isBehind || performance.now() + 2 * RETRY_MS >= this.#until) throw error
      }
  }

  async update(member: KnownMember, url: string): Promise<void> {
    await this.#ask(this.#calls.update, { ID: this.#idOf(member), peerURLs: [url] })
  }

  async #newToken(peerUrl: string, name?: string): Promise<string> {
    const secret = newJoinSecret()
    const request = { peerUrl, tokenHash: digest(secret), name }
    const { authority } = await this.#ask(this.#calls.setJoinToken, request)
    return formatJoinToken({ secret, authority: authority.length === 0 ? null : authority })
  }

  async #ask<Req, Res>(call: LeaderCall<Req, Res>, request: Req): Promise<Res> {
    const response = await call.run(request, null, this.#until - performance.now())
    // Wait until this node has applied the change, but only briefly. A follower may learn of the
    // change after the response, or never if the change altered its own address.
    const msMax = 2 * this.#node.config.timing.electionTimeoutMs
    await untilCurrent(this.#node, Math.min(msMax, this.#until - performance.now()))
    return response
  }

  #idOf({ id }: KnownMember): string {
    return etcdMembers(this.#node.config).memberOf(id)
  }
}
