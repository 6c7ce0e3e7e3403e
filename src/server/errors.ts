/** Maps outcomes to gRPC errors. Each code tells what the client may do. */
import type { NodeId } from '../consensus/ids.js'
import type { ReadOutcome, SubmitOutcome } from '../replica/driver/outcomes.js'
import { Code, RpcError, WITH_NOT_EXECUTED } from '../rpc/status.js'

type Refused = Exclude<SubmitOutcome, { type: 'Answer' }> | Exclude<ReadOutcome, { type: 'Ready' }>

export function toRpcError(outcome: Refused, endpointOf: (name: NodeId) => string): RpcError {
  switch (outcome.type) {
    // The request was not executed, and the client should send it to the leader.
    case 'NotLeader':
      return notLeader(outcome.leader, endpointOf)
    // The request was not executed, and the client may retry later.
    case 'Overloaded':
      return notExecuted(Code.RESOURCE_EXHAUSTED, `overloaded: ${outcome.reason}`)
    // The request may have been executed, so a retry must use the same session and seq.
    case 'Indeterminate':
      return new RpcError(Code.UNKNOWN, `outcome unknown: ${outcome.reason}`)
    case 'Unsupported':
      return new RpcError(Code.UNIMPLEMENTED, 'this protocol orders its reads: submit a command')
  }
}

function notLeader(leader: NodeId | null, endpointOf: (name: NodeId) => string): RpcError {
  if (leader === null) return notExecuted(Code.FAILED_PRECONDITION, 'not leader')
  return new RpcError(Code.FAILED_PRECONDITION, 'not leader', {
    ...WITH_NOT_EXECUTED,
    'quorate-leader-name': leader,
    'quorate-leader-endpoint': endpointOf(leader),
  })
}

export function invalid(message: string): RpcError {
  return new RpcError(Code.INVALID_ARGUMENT, message)
}

export function isInvalid(error: unknown): boolean {
  return error instanceof RpcError && error.code === Code.INVALID_ARGUMENT
}

export function unavailable(why: string): RpcError {
  return notExecuted(Code.UNAVAILABLE, why)
}

/** Returns an error whose trailer says that the request was not executed. */
export function notExecuted(code: Code, message: string): RpcError {
  return new RpcError(code, message, WITH_NOT_EXECUTED)
}
