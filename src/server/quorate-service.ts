/** quorate.v1.Quorate: commands, queries and status of one node. */

import { EMPTY } from '../base/bytes.js'
import { messageOf } from '../base/error-code.js'
import type { Request } from '../consensus/contract.js'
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
import type { SubmitDone } from '../replica/driver/outcomes.js'
import { quorate } from '../rpc/services.js'
import { Code, RpcError } from '../rpc/status.js'
import { type CallContext, type Reservation, type Route, streaming, unary } from '../rpc/types.js'
import { holdUntilSent, shrunkTo } from '../rpc/work-queue.js'
import { commandRefusal, needsNewSeq, toRequest, withUser } from './commands.js'
import { invalid, isInvalid, toRpcError, unavailable } from './errors.js'
import {
  changeError,
  type MemberCalls,
  requirePeerUrls,
  requireTokenHash,
} from './etcd/member-changes.js'
import type { CommandAudit } from './etcd/users/command-audit.js'
import type { Identity } from './etcd/users/identity.js'
import { addressOf } from './etcd/users/trail.js'
import type { RoutingOptions, ServedNode } from './served-node.js'
import { SignedIntake } from './signed-intake.js'
import type { ReplySink } from './signed-submissions.js'
import { type SubmitHooks, serveSubmitStream, unrepliedOutcome } from './submit-stream.js'

/** The routes of `quorate.v1`. `identity` and `audit` are null for a machine without users. */
export function quorateRoutes(
  node: ServedNode,
  identity: Identity | null = null,
  audit: CommandAudit | null = null,
): Route[] {
  const hooksOf = ({ path: method }: { readonly path: string }, context: CallContext) => {
    const source = { address: addressOf(context), method }
    const hooks: SubmitHooks = {
      identify: (request) => withUser(request, context, identity, node.requests),
      answered: (request, answer) => audit?.answered(request, answer, source),
      refused: (error) => audit?.refused(error, source),
      sender: context,
    }
    return hooks
  }
  const intake = new SignedIntake()
  return [
    unary(quorate.submitCommand, (request, context) => {
      const submit = () =>
        submitCommand(node, request, context, hooksOf(quorate.submitCommand, context))
      if (node.requests.signed == null) return submit()
      return new Promise<void>((resolve) => intake.run(resolve)).then(submit)
    }),
    streaming(quorate.submitCommands, (stream, context) =>
      serveSubmitStream(stream, node, hooksOf(quorate.submitCommands, context), intake),
    ),
    unary(quorate.query, (request, context) =>
      query(node, request, context, async (bytes) => {
        const command = identity?.withCaller(context, bytes) ?? bytes
        const result = await node.requests.query(command, undefined, context)
        const source = { address: addressOf(context), method: quorate.query.path }
        audit?.queried({ command }, result, source)
        return result
      }),
    ),
    unary(quorate.status, () => node.status.report()),
    unary(quorate.diagnose, () => node.status.diagnose()),
    unary(quorate.transferLeadership, (request) => transferLeadership(node, request)),
    unary(quorate.replaceMember, (request, context) => replaceMember(node, request, context)),
    unary(quorate.setJoinToken, (request, context) => setJoinToken(node, request, context)),
    unary(quorate.scale, (request, context) => {
      requireServing(node)
      const calls = node.members.calls?.() ?? null
      if (calls === null) throw changeError({ type: 'Unsupported' })
      return calls.scale.run(request, context, context.remainingMs())
    }),
  ]
}

function requireServing(node: ServedNode): void {
  const why = node.replica.unavailable()
  if (why !== null) throw unavailable(why)
}

function timeoutOf(node: ServedNode, context: CallContext): number {
  return Math.min(context.remainingMs(), node.requests.commandTimeoutMs)
}

function submitCommand(
  node: ServedNode,
  request: SubmitCommandRequest,
  context: CallContext,
  { identify, answered }: SubmitHooks,
): Promise<SubmitCommandResponse> {
  requireServing(node)
  const { command } = request
  if (command === undefined) throw invalid('command is not provided')
  const told = toRequest(command)
  const reason = commandRefusal(command, told, node)
  if (reason !== null) throw invalid(reason)
  const sent = identify(told)
  const [asked = sent] = copyIfWasteful([sent])
  const way = context.metadata('quorate-forward') === 'true' ? { forward: true } : undefined
  const propose = (reservation: Reservation | null): Promise<SubmitCommandResponse> => {
    const proposed = proposeCommand(node, asked, { context, way, answered })
    if (reservation === null) return proposed
    return proposed
      .then((response) => {
        holdUntilSent(context, shrunkTo(reservation, response.answer.length))
        return response
      })
      .finally(() => reservation.release())
  }
  const reserved =
    node.requests.reserveResponse?.(asked, timeoutOf(node, context), context, way) ?? null
  if (!(reserved instanceof Promise)) return propose(reserved)
  return reserved.then(propose, (error: unknown) => {
    throw isInvalid(error)
      ? error
      : toRpcError({ type: 'Overloaded', reason: messageOf(error) }, String)
  })
}

function proposeCommand(
  node: ServedNode,
  asked: Request,
  {
    context,
    way,
    answered,
  }: { readonly context: CallContext; readonly way: RoutingOptions | undefined } & Pick<
    SubmitHooks,
    'answered'
  >,
): Promise<SubmitCommandResponse> {
  return new Promise((resolve, reject) => {
    const { signed } = node.requests
    const endpointOf = (name: NodeId) => node.members.clientEndpointOf(name)
    const timeoutMs = timeoutOf(node, context)
    if (signed == null) {
      node.requests.submit(
        asked,
        timeoutMs,
        (outcome) => {
          if (outcome.type !== 'Answer') return reject(toRpcError(outcome, endpointOf))
          answered(asked, outcome.bytes)
          const answer = outcome.bytes
          resolve(needsNewSeq(node, asked, answer) ? { answer, blocked: true } : { answer })
        },
        way,
      )
      return
    }
    const hear: ReplySink = ({ answers: [first], voucher }) =>
      resolve({ answer: first?.answer ?? EMPTY, voucher: { ...voucher } })
    if (signed.stored(asked, hear)) return
    const expected = signed.expect(asked, { hear, answered })
    const done: SubmitDone = (outcome) => {
      if (expected.callOff()) reject(toRpcError(unrepliedOutcome(outcome), endpointOf))
    }
    node.requests.submit(asked, timeoutMs, done, undefined, context)
  })
}

function query(
  node: ServedNode,
  request: QueryRequest,
  context: CallContext,
  run: (query: Uint8Array) => Promise<Uint8Array>,
): Promise<QueryResponse> {
  const reason = node.requests.machineRefusal?.(request.keyValue === true) ?? null
  if (reason !== null) throw invalid(reason)
  const ask = async () => {
    // Read the index first: a long query does not see the entries applied while it runs.
    const appliedIndex = node.replica.appliedIndex()
    return { answer: await run(request.query), appliedIndex }
  }
  if (request.consistency === Consistency.STALE) {
    const why = node.status.catchingUp()
    if (why !== null) throw unavailable(why)
    return ask()
  }
  requireServing(node)
  return new Promise((resolve, reject) => {
    node.requests.read(timeoutOf(node, context), (outcome) => {
      // Query in an async function, so that a state machine's exception fails only this call.
      if (outcome.type === 'Ready') resolve(askInTurn(node, context, ask))
      else reject(readError(outcome, node))
    })
  })
}

/** Runs the query after yielding to other clients, since many reads are confirmed at once. */
async function askInTurn(
  node: ServedNode,
  context: CallContext,
  ask: () => Promise<QueryResponse>,
): Promise<QueryResponse> {
  await context.yieldTurn()
  requireServing(node)
  return ask()
}

/** Maps a failed read to an error. Unlike a write, an unconfirmed read has no unknown outcome. */
function readError(outcome: Parameters<typeof toRpcError>[0], node: ServedNode): RpcError {
  if (outcome.type === 'Indeterminate')
    return new RpcError(Code.DEADLINE_EXCEEDED, `not confirmed by a quorum: ${outcome.reason}`)
  return toRpcError(outcome, (name) => node.members.clientEndpointOf(name))
}

async function replaceMember(
  node: ServedNode,
  request: ReplaceMemberRequest,
  context: CallContext,
): Promise<ReplaceMemberResponse> {
  requireServing(node)
  requirePeerUrls(request.peerUrls)
  const outcome = await node.members.replaceMember?.(request, timeoutOf(node, context))
  const calls = callsToPassOn(node, outcome)
  if (calls !== null) return await calls.replace.run(request, context, timeoutOf(node, context))
  return { id: changedIn(node, outcome) }
}

async function setJoinToken(
  node: ServedNode,
  request: SetJoinTokenRequest,
  context: CallContext,
): Promise<SetJoinTokenResponse> {
  requireServing(node)
  requireTokenHash(request.tokenHash)
  const outcome = await node.members.setJoinToken?.(request, timeoutOf(node, context))
  const calls = callsToPassOn(node, outcome)
  if (calls !== null)
    return await calls.setJoinToken.run(request, context, timeoutOf(node, context))
  changedIn(node, outcome)
  return { authority: node.members.memberAuthority?.() ?? EMPTY }
}

/** Returns the calls that forward to the leader if the leader has no client port, or null. */
function callsToPassOn(
  { members }: ServedNode,
  outcome: ChangeOutcome | undefined,
): MemberCalls | null {
  if (outcome?.type !== 'NotLeader' || outcome.leader === null) return null
  return members.clientEndpointOf(outcome.leader) === '' ? (members.calls?.() ?? null) : null
}

/** Returns the id of the member that was changed. Throws RpcError if none was. */
function changedIn(node: ServedNode, outcome: ChangeOutcome | undefined): NodeId {
  if (outcome?.type === 'Changed') return outcome.id
  if (outcome?.type === 'NotLeader')
    throw toRpcError(outcome, (name) => node.members.clientEndpointOf(name))
  throw changeError(outcome ?? { type: 'Unsupported' })
}

function transferLeadership(
  node: ServedNode,
  request: TransferLeadershipRequest,
): Record<string, never> {
  requireServing(node)
  if (request.to === '') throw invalid('name the node that should lead')
  const refusal = node.members.transferLeadership(request.to)
  if (refusal === null) return {}
  if (refusal.type === 'Refused') throw new RpcError(Code.FAILED_PRECONDITION, refusal.reason)
  throw toRpcError(refusal, (name) => node.members.clientEndpointOf(name))
}
