/**
 * Classifies the result of one attempt. An attempt counts as not executed only if the transport or
 * the server's response proves it. After any other failure it may have been executed, because
 * possibly only the response was lost.
 */
import type { NodeId } from '../consensus/ids.js'
import type { Result } from '../gen/quorate/v1/quorate.js'
import { Code, codeName, NOT_EXECUTED, type RpcError } from '../rpc/status.js'
import { formatEndpoint, isSocket, parseEndpoint } from './endpoints.js'
import { ClientError, type ClientErrorKind } from './errors.js'

export type Verdict =
  | { readonly type: 'Answer'; readonly bytes: Uint8Array; readonly isBlocked?: true }
  /**
   * Not executed; another node may accept it. `reason`: why this node serves no requests at all.
   * `isLeaderHidden`: the node knows a leader, but this client cannot use the leader's endpoint.
   */
  | {
      readonly type: 'NotLeader'
      readonly leader: NodeId | null
      readonly reason?: string
      readonly isLeaderHidden?: true
    }
  /** Not executed; this node may accept it later. */
  | { readonly type: 'Overloaded'; readonly reason: string }
  /** Not executed; there was no connection. */
  | { readonly type: 'Unreachable'; readonly reason: string }
  /** Not executed, and no node would execute it. The caller gets the error at once. */
  | { readonly type: 'Rejected'; readonly error: ClientError }
  | { readonly type: 'Indeterminate'; readonly reason: string; readonly code: Code | null }

export type CallFailure = Pick<RpcError, 'code' | 'message' | 'trailers' | 'undelivered'>

type Meaning = 'NotLeader' | 'NotServing' | 'Overloaded' | 'Rejected'

/**
 * Errors that prove that a request was not executed, for servers without the NOT_EXECUTED trailer
 * (etcd 3.4 to 3.6). etcd's `database space exceeded` is not among them, because etcd also returns
 * it for writes that were executed while the quota was reached.
 */
const NOT_TAKEN_UP: readonly (readonly [Meaning, RegExp])[] = [
  ['NotLeader', /^FAILED_PRECONDITION: (etcdserver: )?not leader$/],
  ['NotLeader', /^UNAVAILABLE: etcdserver: (no leader|not capable|server is likely overloaded)$/],
  ['NotLeader', /^(UNAVAILABLE|FAILED_PRECONDITION): etcdserver: rpc not supported for learner$/],
  ['NotServing', /^UNAVAILABLE: the (node is (starting|stopping)|cluster has not formed yet)/],
  // Sent by a leader that is transferring its leadership.
  ['NotLeader', /^UNKNOWN: raft proposal dropped$/],
  // etcd sends "too many requests" with the code UNKNOWN.
  ['Overloaded', /^(RESOURCE_EXHAUSTED|UNKNOWN): etcdserver: too many requests$/],
  ['Overloaded', /^RESOURCE_EXHAUSTED: (overloaded: |too many calls|too many requests are being)/],
  // The request is too large, or its response would be. A response that the client found too large
  // to read does not match, because that request may have been executed.
  ['Rejected', /^RESOURCE_EXHAUSTED: grpc: received message larger than max/],
  ['Rejected', /^RESOURCE_EXHAUSTED: quorate: the answer would be larger than/],
  // A proxy's body limit. The member has at most an incomplete request, which it cannot execute.
  ['Rejected', /^UNKNOWN: Received HTTP status code 413$/],
  // etcd sends these password errors with the code UNKNOWN.
  ['Rejected', /^UNKNOWN: bcrypt: password length exceeds/],
  ['Rejected', /^UNKNOWN: auth: authentication failed/],
]

/**
 * Servers and proxies (HTTP 401 and 403) use these codes to reject a request before executing it.
 */
const REJECTIONS: ReadonlyMap<Code, ClientErrorKind> = new Map([
  [Code.INVALID_ARGUMENT, 'InvalidRequest'],
  [Code.NOT_FOUND, 'InvalidRequest'],
  [Code.ALREADY_EXISTS, 'InvalidRequest'],
  [Code.FAILED_PRECONDITION, 'InvalidRequest'],
  [Code.OUT_OF_RANGE, 'InvalidRequest'],
  [Code.PERMISSION_DENIED, 'NotPermitted'],
  [Code.UNAUTHENTICATED, 'NotPermitted'],
  [Code.UNIMPLEMENTED, 'NotPermitted'],
])

export function verdictOfError(failure: CallFailure): Verdict {
  const { code, message: reason, undelivered } = failure
  if (undelivered === 'unsent') return { type: 'Unreachable', reason }
  switch (undelivered === 'refused' ? 'Overloaded' : meaningOf(failure)) {
    case 'NotLeader':
      return notLeader(failure.trailers['quorate-leader-name'] ?? '', hintOf(failure))
    case 'NotServing':
      return { type: 'NotLeader', leader: null, reason }
    case 'Overloaded':
      return { type: 'Overloaded', reason }
    case 'Rejected':
      return { type: 'Rejected', error: rejection(code, reason) }
    case null:
      return { type: 'Indeterminate', reason: `${codeName(code)}: ${reason}`, code }
  }
}

/** The meaning of each code on an error with the NOT_EXECUTED trailer. Default: Overloaded. */
const MARKED: ReadonlyMap<Code, Meaning> = new Map([
  [Code.UNAVAILABLE, 'NotServing'],
  [Code.FAILED_PRECONDITION, 'NotLeader'],
])

/** Returns why the request was not executed, or null if the error does not prove that. */
function meaningOf({ code, message, trailers }: CallFailure): Meaning | null {
  if (trailers[NOT_EXECUTED] === 'yes') return MARKED.get(code) ?? 'Overloaded'
  const text = `${codeName(code)}: ${message}`
  for (const [meaning, known] of NOT_TAKEN_UP) if (known.test(text)) return meaning
  return REJECTIONS.has(code) ? 'Rejected' : null
}

/** Builds the error for a request that a server or the store rejected, through either API. */
export function rejection(code: Code, message: string): ClientError {
  const isCompacted = message.endsWith('required revision has been compacted')
  const kind = isCompacted ? 'Compacted' : (REJECTIONS.get(code) ?? 'InvalidRequest')
  return new ClientError(kind, message, code)
}

export function verdictOfAnswer(bytes: Uint8Array, blocked: boolean | undefined): Verdict {
  return blocked === true ? { type: 'Answer', bytes, isBlocked: true } : { type: 'Answer', bytes }
}

export function verdictOfResult({ outcome, blocked }: Result): Verdict {
  switch (outcome?.$case) {
    case 'answer':
      return verdictOfAnswer(outcome.value, blocked)
    case 'notLeader':
      return notLeader(outcome.value.leaderName, hintedEndpoint(outcome.value.leaderEndpoint))
    case 'overloaded':
      return { type: 'Overloaded', reason: outcome.value.reason }
    case 'indeterminate':
      return { type: 'Indeterminate', reason: outcome.value.reason, code: null }
    case 'invalid':
      return {
        type: 'Rejected',
        error: new ClientError('InvalidRequest', outcome.value.reason, Code.INVALID_ARGUMENT),
      }
    default:
      return { type: 'Indeterminate', reason: 'a result without an outcome', code: null }
  }
}

/** Returns the leader's endpoint from the error's trailers, or null if it is missing or invalid. */
function hintOf({ trailers }: CallFailure): NodeId | null {
  return hintedEndpoint(trailers['quorate-leader-endpoint'] ?? '')
}

function notLeader(name: string, leader: NodeId | null): Verdict {
  return {
    type: 'NotLeader',
    leader,
    ...(name !== '' && leader === null && { isLeaderHidden: true }),
  }
}

export function hintedEndpoint(text: string): NodeId | null {
  if (isSocket(text)) return text
  const endpoint = parseEndpoint(text)
  return endpoint === null ? null : formatEndpoint(endpoint)
}
