/** State shared by the parts of a communicator. */

import type { RandomState } from '../../base/random.js'
import type { Features } from '../../consensus/features.js'
import type { NodeId } from '../../consensus/ids.js'
import type { DropReason } from '../../diagnostics/trace/trace.js'
import type { Hello } from '../../gen/quorate/peer/v1/peer.js'
import type { ByteStream, Network } from '../byte-stream.js'
import type { ChannelLimits } from '../limits.js'
import type { Channel } from '../types.js'
import type { Counters } from './counters.js'
import type { Frames } from './frames.js'
import type { Members } from './handshake.js'
import type { LinkFaults } from './link-faults.js'
import type { DedupedEventLog } from './log.js'
import type {
  AddressOwner,
  BootstrapFor,
  CommunicatorLimits,
  CommunicatorOptions,
  Introduction,
  NodeIdentity,
} from './types.js'

export interface CommunicatorContext {
  readonly identity: NodeIdentity
  readonly members: Members
  readonly limits: CommunicatorLimits
  readonly counters: Counters
  readonly linkFaults: LinkFaults
  onDropped?: (to: NodeId, message: Uint8Array, reason: DropReason) => void
  readonly frames: Frames
  readonly random: RandomState
  readonly log: DedupedEventLog
  readonly options: CommunicatorOptions
  readonly dial: Network['dial']
  /** Opens a separate connection to a peer. */
  readonly connect: (
    to: { readonly id: NodeId; readonly endpoint: string },
    limits: Partial<ChannelLimits>,
    onDial?: (socket: ByteStream) => void,
  ) => Channel
  /** Treats a caller as a peer until the log shows whether it is a member. */
  readonly admit: (id: NodeId, introduction: Introduction) => void
  /** Returns whether the caller, or another process, runs at the address of the caller's member. */
  readonly residentFor: (caller: Hello) => AddressOwner
  /** The features that each peer supports, according to its latest handshake. */
  readonly readable: Map<NodeId, Features>
  /** Returns the bootstrap payload for a Hello. Both it and `formed` can change at run time. */
  bootstrap: BootstrapFor
  formed: boolean
  /** This node's leader priority. Set only while it offers to lead. */
  leaderPriority?: number | undefined
}
