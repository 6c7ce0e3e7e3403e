/** The methods of Quorate's own services, for servers and clients. */
import { HealthDefinition } from '../gen/grpc/health/v1/health.js'
import { PeerDefinition } from '../gen/quorate/peer/v1/peer.js'
import { FaultInjectionDefinition } from '../gen/quorate/v1/faults.js'
import { IncidentsDefinition } from '../gen/quorate/v1/incidents.js'
import { QuorateDefinition } from '../gen/quorate/v1/quorate.js'
import { commandBatchCodec, submitCommandRequestCodec } from './command-codec.js'
import { exchangeRequestCodec, HELLO_BYTES_MAX } from './frame-codec.js'
import { methodsOf } from './methods.js'
import { queryResponseCodec, resultBatchCodec, submitCommandResponseCodec } from './result-codec.js'

const generated = methodsOf(QuorateDefinition)
/** The methods of `quorate.v1`. Commands use handwritten codecs, as generated ones are slow. */
export const quorate = {
  ...generated,
  query: { ...generated.query, response: queryResponseCodec },
  submitCommand: {
    ...generated.submitCommand,
    request: submitCommandRequestCodec,
    response: submitCommandResponseCodec,
  },
  submitCommands: {
    ...generated.submitCommands,
    request: commandBatchCodec,
    response: resultBatchCodec,
    joins: true,
  },
} as const

export const faultInjection = methodsOf(FaultInjectionDefinition)
export const incidents = methodsOf(IncidentsDefinition)
export const health = methodsOf(HealthDefinition)

const ofPeers = methodsOf(PeerDefinition)
/** Every peer stream begins with a Hello, so its first message is limited to a Hello's size. */
const greeted = { firstBytesMax: HELLO_BYTES_MAX }
export const peer = {
  ...ofPeers,
  exchange: {
    ...ofPeers.exchange,
    ...greeted,
    isOnePerCaller: true,
    request: exchangeRequestCodec,
  },
  snapshot: { ...ofPeers.snapshot, ...greeted },
  state: { ...ofPeers.state, ...greeted },
} as const
