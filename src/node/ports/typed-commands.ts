/** Checks SubmitCommand calls that have no session, and runs them for a custom state machine. */
import type { SubmitCommandRequest } from '../../gen/quorate/v1/quorate.js'
import { quorate } from '../../rpc/services.js'
import { Code, RpcError } from '../../rpc/status.js'
import type { CallContext } from '../../rpc/types.js'
import { type AdmissionParts, withCallAdmission } from '../../server/admission.js'
import { invalid, toRpcError, unavailable } from '../../server/errors.js'
import type { TypedParts } from '../../server/typed-commands.js'
import type { Node } from '../node.js'

const NO_KEY =
  'this PBFT replica has no client key to sign the command: send it to a `quorate gateway`, or to a ' +
  'node that was started with --client-signing-key-file (pbft.clientKeyFile)'
const NO_RAW =
  'this PBFT replica signs no commands for its callers: sign the command yourself, or send it to a ' +
  'node with the options pbft.clientKeyFile and pbft.signRawCommands'

export function typedCommandPartsOf(node: Node, gate: AdmissionParts): TypedParts {
  return {
    commandBytesMax: node.requests.commandBytesMax,
    admit: withCallAdmission(quorate.submitCommand, gate, (request, context) => {
      requireAble(node, request)
      // Authenticate the caller first, because only a valid user may learn the leader's address.
      gate.identity?.userOf(context)
      if (node.protocol.electsLeader) requireLeader(node)
    }),
    redirect: () =>
      node.protocol.electsLeader && node.replica.leader !== null ? notLeaderError(node) : null,
    ...(node.replica.kv === null && { runRaw: (raw, context) => runRaw(node, raw, context) }),
  }
}

function requireAble(node: Node, { raw }: SubmitCommandRequest): void {
  const { replica, requests, protocol, config } = node
  const why = replica.unavailable()
  if (why !== null) throw unavailable(why)
  const otherMachine = requests.machineRefusal(raw === undefined)
  if (otherMachine !== null) throw invalid(`${otherMachine}: send its commands as raw`)
  if (requests.signed === null) return
  const hasKey = protocol.submitting.refusal === undefined
  // Sign raw commands only if that is explicitly allowed. A custom state machine has no users, so
  // every caller would act with this node's key.
  if (replica.kv === null && !(hasKey && config.pbft?.signsRawCommands === true))
    throw new RpcError(Code.UNIMPLEMENTED, NO_RAW)
  if (!hasKey) throw new RpcError(Code.UNIMPLEMENTED, NO_KEY)
}

function requireLeader(node: Node): void {
  const error = notLeaderError(node)
  if (error !== null) throw error
}

function notLeaderError({ replica: { leader, leads }, members }: Node): RpcError | null {
  if (leads) return null
  const endpoint = leader === null ? '' : members.clientEndpointOf(leader)
  // If the leader has no client port, a redirect is useless, so let this node forward the command.
  if (leader !== null && endpoint === '') return null
  const { code, message, trailers } = toRpcError({ type: 'NotLeader', leader }, () => endpoint)
  const hint =
    leader === null
      ? 'this node knows no leader; try again, or try another node'
      : `the leader is ${members.nameOf(leader)} at ${endpoint}`
  return new RpcError(code, `${message}: ${hint}`, trailers)
}

async function runRaw(node: Node, command: Uint8Array, context: CallContext): Promise<Uint8Array> {
  const { requests, members } = node
  const endpointOf = (id: string) => members.clientEndpointOf(id)
  // Raise the machine version first, so the first command is checked by the version that runs it.
  const notRaised = members.machines.holdsFirstCommand ? await members.machines.raise() : null
  if (notRaised !== null) throw toRpcError(notRaised, endpointOf)
  const reason = requests.checkRefusal(command)
  if (reason !== null) throw invalid(reason)
  const timeoutMs = Math.min(context.remainingMs(), requests.commandTimeoutMs)
  const outcome = await requests.client.submit(command, timeoutMs)
  if (outcome.type !== 'Result') throw toRpcError(outcome, endpointOf)
  return outcome.result
}
