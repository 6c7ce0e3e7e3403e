/** The methods that the client calls. */
import { withKind } from '../base/error-kind.js'
import { FaultInjectionDefinition } from '../gen/quorate/v1/faults.js'
import { IncidentsDefinition } from '../gen/quorate/v1/incidents.js'
import { QuorateDefinition } from '../gen/quorate/v1/quorate.js'
import { commandBatchCodec, submitCommandRequestCodec } from '../rpc/command-codec.js'
import { streamMethod, unaryMethod } from '../rpc/methods.js'
import { resultBatchCodec } from '../rpc/result-codec.js'

const { methods } = QuorateDefinition

export const SUBMIT_COMMAND = unaryMethod(QuorateDefinition, methods.submitCommand, {
  request: submitCommandRequestCodec,
})
export const SUBMIT_COMMANDS = streamMethod(QuorateDefinition, methods.submitCommands, {
  request: commandBatchCodec,
  response: resultBatchCodec,
  joins: true,
})
export const QUERY = unaryMethod(QuorateDefinition, methods.query)
export const STATUS = unaryMethod(QuorateDefinition, methods.status)
export const DIAGNOSE = unaryMethod(QuorateDefinition, methods.diagnose)
export const CONFIRM_BACKUP = streamMethod(QuorateDefinition, methods.confirmBackup)
export const TRANSFER_LEADERSHIP = unaryMethod(QuorateDefinition, methods.transferLeadership)
export const REPLACE_MEMBER = unaryMethod(QuorateDefinition, methods.replaceMember)
export const SET_JOIN_TOKEN = unaryMethod(QuorateDefinition, methods.setJoinToken)
export const SCALE = unaryMethod(QuorateDefinition, methods.scale)
export const SET_PARTITION = unaryMethod(
  FaultInjectionDefinition,
  FaultInjectionDefinition.methods.setPartition,
)
export const SET_FAULTS = unaryMethod(
  FaultInjectionDefinition,
  FaultInjectionDefinition.methods.setFaults,
)
export const GET_FAULTS = unaryMethod(
  FaultInjectionDefinition,
  FaultInjectionDefinition.methods.getFaults,
)
export const SET_BYZANTINE = unaryMethod(
  FaultInjectionDefinition,
  FaultInjectionDefinition.methods.setByzantine,
)

const { listIncidents, captureIncident, readIncident } = IncidentsDefinition.methods
export const LIST_INCIDENTS = unaryMethod(IncidentsDefinition, listIncidents)
export const CAPTURE_INCIDENT = unaryMethod(IncidentsDefinition, captureIncident)
export const READ_INCIDENT = unaryMethod(IncidentsDefinition, readIncident)

/** Builds a Scale request. Throws TypeError for a wrong type; the cluster validates the values. */
export function scaleRequest(wanted: number | readonly string[]): {
  size: number
  names: string[]
} {
  if (Array.isArray(wanted)) return { size: 0, names: wanted.map(String) }
  if (typeof wanted === 'number' && wanted === wanted >>> 0) return { size: wanted, names: [] }
  throw withKind(
    'Invalid',
    new TypeError(`expected a number of members or a list of names, got ${JSON.stringify(wanted)}`),
  )
}
