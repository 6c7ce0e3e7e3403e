/** The registry of consensus protocols. */
import { pbft } from './pbft/index.js'
import { raft } from './raft/index.js'

export const protocols = { raft, pbft } as const

/** `raft` or `pbft`. */
export type ProtocolName = 'raft' | 'pbft'
