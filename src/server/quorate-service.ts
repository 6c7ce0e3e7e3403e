/** quorate.v1.Quorate: commands, queries and status of one node. */

import { EMPTY } from '../base/bytes.js'
import { copyIfWasteful } from '../consensus/copy-requests.js'
import type { NodeId } from '../consensus/ids.js'
import type { ChangeOutcome } from '../consensus/member-change.js'
import {
  Consistency,
  type QueryRequest,
  type QueryResponse,
  type ReplaceMemberRequest,
  type ReplaceMemberResponse,
  type SetJoinTokenRequest,
  type SetJoinTokenResponse,
  type SubmitCommandRequest,
  type SubmitCommandResponse,
  type TransferLeadershipRequest,
} from '../gen/quorate/v1/quorate.js'
import { quorate } from '../rpc/services.js'
import { Code, RpcError } from '../rpc/status.js'
import { type CallContext, type Route, streaming, unary } from '../rpc/types.js'
import { identified, refusal, toRequest } from './commands.js'
import { invalid, toRpcError, unavailable } from './errors.js'
import { changeError, requirePeerUrls } from './etcd/member-changes.js'
import type { CommandAudit } from './etcd/users/command-audit.js'
import type { Identity } from './etcd/users/identity.js'
import { addressOf } from './etcd/users/trail.js'
import type { ServedReplica } from './replica.js'
import type { Hear } from './signed-submissions.js'
import { displaced, type SubmitHooks, serveSubmitStream } from './submit-stream.js'

/** Length of a SHA-256. */
const HASH_BYTES = 32

/** `identity` and `audit`: null if the state machine has no users. */
export function quorateRoutes(
  replica: ServedReplica,
  identity: Identity | null = null,
  audit: CommandAudit | null = null,
): Route[] {
  const hooksOf = ({ path: method }: { readonly path: string }, context: CallContext) => {
    const source = { address: addressOf(context), method }
    const hooks: SubmitHooks = {
      identify: (request) => identified(request, context, identity, replica),
      answered: (request, answer) => audit?.answered(request, answer, source),
      refused: (error) => audit?.refused(error, source),
    }
    return hooks
  }
  return [
    unary(quorate.submitCommand, (request, context) =>
      submitCommand(replica, request, context, hooksOf(quorate.submitCommand, context)),
    ),
    streaming(quorate.submitCommands, (stream, context) =>
      serveSubmitStream(stream, replica, hooksOf(quorate.submitCommands, context)),
    ),
    unary(quorate.query, (request, context) =>
      query(replica, request, context, async (bytes) => {
        const command = identity?.withCaller(context, bytes) ?? bytes
        const result = await replica.query(command)
        const source = { address: addressOf(context), method: quorate.query.path }
        audit?.queried({ command }, result, source)
        return result
      }),
    ),
    unary(quorate.status, () => replica.status()),
    unary(quorate.transferLeadership, (request) => transferLeadership(replica, request)),
    unary(quorate.replaceMember, (request, context) => replaceMember(replica, request, context)),
    unary(quorate.setJoinToken, (request, context) => setJoinToken(replica, request, context)),
  ]
}

function requireServing(replica: ServedReplica): void {
  const why = replica.unavailable()
  if (why !== null) throw unavailable(why)
}

function timeoutOf(replica: ServedReplica, context: CallContext): number {
  return Math.min(context.remainingMs(), replica.commandTimeoutMs)
}

function submitCommand(
  replica: ServedReplica,
  request: SubmitCommandRequest,
  context: CallContext,
  { identify, answered }: SubmitHooks,
): Promise<SubmitCommandResponse> {
  requireServing(replica)
  const { command } = request
  if (command === undefined) throw invalid('command is not provided')
  const told = toRequest(command)
  const reason = refusal(command, told, replica)
  if (reason !== null) throw invalid(reason)
  const sent = identify(told)
  const [asked = sent] = copyIfWasteful([sent])
  return new Promise((resolve, reject) => {
    const { signed } = replica
    const endpointOf = (name: NodeId) => replica.clientEndpointOf(name)
    const timeoutMs = timeoutOf(replica, context)
    if (signed == null) {
      replica.submit(asked, timeoutMs, (outcome) => {
        if (outcome.type !== 'Answer') return reject(toRpcError(outcome, endpointOf))
        answered(asked, outcome.bytes)
        resolve({ answer: outcome.bytes })
      })
      return
    }
    const hear: Hear = ({ answers: [first], voucher }) =>
      resolve({ answer: first?.answer ?? EMPTY, voucher: { ...voucher } })
    if (signed.stored(asked, hear)) return
    const expected = signed.expect(asked, { hear, answered })
    replica.submit(asked, timeoutMs, (outcome) => {
      if (expected.callOff()) reject(toRpcError(displaced(outcome), endpointOf))
    })
  })
}

function query(
  replica: ServedReplica,
  request: QueryRequest,
  context: CallContext,
  run: (query: Uint8Array) => Promise<Uint8Array>,
): Promise<QueryResponse> {
  const ask = async () => {
    // Entries may be applied before a long query ends, which does not see them.
    const appliedIndex = replica.appliedIndex()
    return { answer: await run(request.query), appliedIndex }
  }
  if (request.consistency === Consistency.STALE) {
    const why = replica.catchingUp()
    if (why !== null) throw unavailable(why)
    return ask()
  }
  requireServing(replica)
  return new Promise((resolve, reject) => {
    replica.read(timeoutOf(replica, context), (outcome) => {
      // An exception of an embedder's state machine only fails the call. Thrown further it would
      // end the process.
      if (outcome.type === 'Ready') resolve(askInTurn(replica, context, ask))
      else reject(readError(outcome, replica))
    })
  })
}

/** Yields first, since many reads are confirmed at once. */
async function askInTurn(
  replica: ServedReplica,
  context: CallContext,
  ask: () => Promise<QueryResponse>,
): Promise<QueryResponse> {
  await context.yieldTurn()
  requireServing(replica)
  return ask()
}

/** A read changes nothing, so one that was not confirmed in time has failed. */
function readError(outcome: Parameters<typeof toRpcError>[0], replica: ServedReplica): RpcError {
  if (outcome.type === 'Indeterminate')
    return new RpcError(Code.DEADLINE_EXCEEDED, `not confirmed by a quorum: ${outcome.reason}`)
  return toRpcError(outcome, (name) => replica.clientEndpointOf(name))
}

async function replaceMember(
  replica: ServedReplica,
  request: ReplaceMemberRequest,
  context: CallContext,
): Promise<ReplaceMemberResponse> {
  requireServing(replica)
  requirePeerUrls(request.peerUrls)
  const outcome = await replica.replaceMember?.(request, timeoutOf(replica, context))
  return { id: changedIn(replica, outcome) }
}

async function setJoinToken(
  replica: ServedReplica,
  request: SetJoinTokenRequest,
  context: CallContext,
): Promise<SetJoinTokenResponse> {
  requireServing(replica)
  if (request.tokenHash.length !== HASH_BYTES) throw invalid('token_hash is a SHA-256')
  changedIn(replica, await replica.setJoinToken?.(request, timeoutOf(replica, context)))
  return { authority: replica.memberAuthority?.() ?? EMPTY }
}

/** Returns the id of the member that was changed. Throws RpcError if none was. */
function changedIn(replica: ServedReplica, outcome: ChangeOutcome | undefined): NodeId {
  if (outcome?.type === 'Changed') return outcome.id
  if (outcome?.type === 'NotLeader')
    throw toRpcError(outcome, (name) => replica.clientEndpointOf(name))
  throw changeError(outcome ?? { type: 'Unsupported' })
}

function transferLeadership(
  replica: ServedReplica,
  request: TransferLeadershipRequest,
): Record<string, never> {
  requireServing(replica)
  if (request.to === '') throw invalid('name the node that should lead')
  const refusal = replica.transferLeadership(request.to)
  if (refusal === null) return {}
  if (refusal.type === 'Refused') throw new RpcError(Code.FAILED_PRECONDITION, refusal.reason)
  throw toRpcError(refusal, (name) => replica.clientEndpointOf(name))
}
