/** The members of a PBFT cluster, as far as f+1 replicas agree on them. */
import { present } from '../base/assert.js'
import { messageOf } from '../base/error-code.js'
import { Channels } from '../client/channels.js'
import { endpointOf } from '../client/endpoints.js'
import { MEMBER_LIST } from '../client/etcd/methods.js'
import { callerOf } from '../client/pbft/call-signer.js'
import { weakQuorum } from '../consensus/pbft/quorum.js'
import type { Member, MemberListResponse } from '../gen/etcd/api/etcdserverpb/rpc.js'
import { Code, RpcError } from '../rpc/status.js'
import { agreedValues, tooFewResponsesError } from './agreement.js'
import { CliError, EXIT } from './errors.js'
import { type ClientFlags, dialOf, endpointsOf, signingOptionsOf } from './session.js'

/** Lists the members that f+1 replicas report. Needs a cluster file and a key. Throws CliError. */
export async function listReplicas(flags: ClientFlags): Promise<MemberListResponse> {
  const { pbft } = await signingOptionsOf(flags)
  const { length: replicas } = present(pbft?.cluster).replicas
  const needed = weakQuorum(replicas)
  const timeoutMs = Math.min(flags.commandTimeout, flags.dialTimeout)
  const channels = new Channels(dialOf(flags), timeoutMs)
  const caller = callerOf(channels, pbft)
  const failures: string[] = []
  let denials = 0
  const ask = (endpoint: string) =>
    caller
      .call(channels.to(endpointOf(endpoint)), MEMBER_LIST, { linearizable: false }, { timeoutMs })
      .catch((error: unknown) => {
        failures.push(`${endpoint}: ${messageOf(error)}`)
        if (error instanceof RpcError && error.code === Code.PERMISSION_DENIED) denials++
        return []
      })
  const lists = (await Promise.all(endpointsOf(flags).map(ask))).flat()
  channels.close()
  const why = failures.sort().join(', ')
  if (lists.length < needed)
    throw denials < needed
      ? tooFewResponsesError(lists.length, needed, why)
      : new CliError(EXIT.notPermitted, why)
  return agreedList(lists, needed)
}

/**
 * Returns the member list that `needed` replicas agree on. The set of names must agree as a whole,
 * or a faulty replica could leave one out. Addresses are compared one by one, since a replica
 * learns them from its peers. Throws CliError.
 */
export function agreedList(
  lists: readonly MemberListResponse[],
  needed: number,
): MemberListResponse {
  const namesIn = ({ members }: MemberListResponse) =>
    JSON.stringify(members.map(({ ID, name }) => [name, ID]).sort())
  const [names, other] = agreedValues(
    lists.map((list) => [namesIn(list)]),
    needed,
  )
  const list = lists.find((one) => namesIn(one) === names)
  if (list === undefined || other !== undefined)
    throw new CliError(EXIT.unavailable, 'the replicas list different members; see quorate status')
  const members = list.members.map(({ ID, name }): Member => {
    const reports = lists.flatMap((one) => one.members.find((member) => member.ID === ID) ?? [])
    const urls = (kind: 'peerURLs' | 'clientURLs') =>
      agreedValues(
        reports.map((one) => one[kind]),
        needed,
      )
    return {
      ID,
      name,
      peerURLs: urls('peerURLs'),
      clientURLs: urls('clientURLs'),
      isLearner: false,
    }
  })
  const [clusterId = '0'] = agreedValues(
    lists.map(({ header }) => [header?.clusterId]),
    needed,
  )
  return { header: { clusterId, memberId: '0', revision: 0, raftTerm: 0 }, members }
}
