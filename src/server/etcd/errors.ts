/** Errors for requests that are not served. They use etcd's texts, which its clients compare. */
import { verdictOfError } from '../../client/verdict.js'
import { KV_ERRORS, type KvError } from '../../machine/kv/errors.js'
import type { ReadOutcome, SubmitOutcome } from '../../replica/driver/outcomes.js'
import { Code, RpcError, TIMED_OUT, timedOut } from '../../rpc/status.js'
import { notExecuted } from '../errors.js'

type Refused = Exclude<SubmitOutcome, { type: 'Answer' }> | Exclude<ReadOutcome, { type: 'Ready' }>

export function etcdError(outcome: Refused): RpcError {
  switch (outcome.type) {
    case 'NotLeader':
      return notExecuted(Code.UNAVAILABLE, 'etcdserver: no leader')
    case 'Overloaded':
      if ('noSpace' in outcome) return noSpace()
      if ('outOfService' in outcome) return notServing(outcome.reason)
      if ('timedOut' in outcome) return notExecuted(Code.UNAVAILABLE, TIMED_OUT)
      return new RpcError(Code.RESOURCE_EXHAUSTED, 'etcdserver: too many requests')
    case 'Indeterminate':
      return timedOut()
    case 'Unsupported':
      return new RpcError(Code.UNIMPLEMENTED, 'etcdserver: reads are ordered here')
  }
}

/**
 * Rethrows the failure of a step that follows a write in the same call. The step may have had no
 * effect, but the call has, so the error must not invite the client to send the call again.
 */
export function failAfterWrite(error: unknown): never {
  if (!(error instanceof RpcError)) throw error
  const unmarked = new RpcError(error.code, error.message)
  const { type } = verdictOfError(unmarked)
  throw type === 'Indeterminate' || type === 'Rejected' ? unmarked : timedOut()
}

/** The error for a full store, marked as not executed. etcd sends it for executed writes too. */
export function noSpace(): RpcError {
  return notExecuted(Code.RESOURCE_EXHAUSTED, KV_ERRORS.noSpace.message)
}

/** Converts the state machine's error, a gRPC code and a UTF-8 text, to an RpcError. */
export function machineError(code: number, text: Uint8Array): RpcError {
  const message = Buffer.from(text).toString()
  return message === KV_ERRORS.noSpace.message ? noSpace() : new RpcError(codeOf(code), message)
}

/** Converts an authentication or permission error to an RpcError. The request was not executed. */
export function authError({ code, message }: KvError): RpcError {
  return new RpcError(codeOf(code), message)
}

export function codeOf(code: number): Code {
  return Object.values(Code).find((one) => one === code) ?? Code.UNKNOWN
}

/** If a proxy drops the trailers, clients know by this text's prefix that nothing was executed. */
const NOT_SERVING = 'the node is starting or stopping, or has had no quorum since its start'

/** The error of a node that is starting or stopping. `why` is a human-readable reason. */
export function notServing(why = NOT_SERVING): RpcError {
  return notExecuted(Code.UNAVAILABLE, why)
}
