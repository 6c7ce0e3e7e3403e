/**
 * The stream to a replica: commands and subscriptions are sent, and results are received. A client
 * has a stream of its own, or a share of one if it uses shared connections (`shared-stream.ts`).
 */
import type { NodeId } from '../../consensus/ids.js'
import type {
  Result,
  SubmitCommandsRequest,
  SubmitCommandsResponse,
  VouchedAnswer,
} from '../../gen/quorate/v1/quorate.js'
import { Code, RpcError } from '../../rpc/status.js'
import type { Channel, ClientStream } from '../../rpc/types.js'
import { STATUS, SUBMIT_COMMANDS } from '../methods.js'
import { SignedReplyBatch } from './signed-reply-batch.js'

/**
 * The sessions per client for which replies are routed. A client uses one session at a time, but
 * requests of earlier sessions may still get replies.
 */
export const SESSIONS_MAX = 4

export type RawCommandStream = ClientStream<SubmitCommandsResponse, SubmitCommandsRequest>

/** The events of a command stream. None of them fires inside a call of `write` or `cancel`. */
export interface CommandEvents {
  answered(batch: SignedReplyBatch, answer: VouchedAnswer): void
  /** The replica rejected the request, or abandoned it. */
  refused(result: Result): void
  /** Called when the stream can accept writes again after `write` returned false. */
  drained(): void
  /** The stream has ended. PERMISSION_DENIED: the replica sends no replies to this client's key. */
  closed(error: RpcError | null): void
}

export interface CommandStream {
  /** Returns false if too much is queued: the message is accepted, but wait for `drained`. */
  write(message: SubmitCommandsRequest): boolean
  /** Routes this session's results to this client, which keeps at most SESSIONS_MAX sessions. */
  claim(session: number): void
  /** Closes the stream for this client. No callback runs afterwards. */
  cancel(): void
}

/** A channel whose clients share a stream. */
export interface SharedChannel extends Channel {
  /**
   * Returns the replica's name and epoch proofs, which are fetched once for all clients. A later
   * caller waits at most for the first caller's `timeoutMs`.
   */
  replicaReport(timeoutMs: number): Promise<ReplicaReport>
  commands(events: CommandEvents): CommandStream
}

export interface ReplicaReport {
  /** The name that the replica reports for itself. */
  readonly name: NodeId
  /** The proofs of membership changes. They stay encoded, since most clients need none of them. */
  readonly epochProofs: readonly Uint8Array[]
}

/** Returns the replica's name and epoch proofs, cached on a shared connection. Throws RpcError. */
export function replicaReport(channel: Channel, timeoutMs: number): Promise<ReplicaReport> {
  return isShared(channel) ? channel.replicaReport(timeoutMs) : freshReport(channel, timeoutMs)
}

/** Fetches a report, bypassing a shared connection's cache. Throws RpcError. */
export async function freshReport(channel: Channel, timeoutMs: number): Promise<ReplicaReport> {
  const { name, pbft } = await channel.unary(STATUS, {}, { timeoutMs })
  return { name, epochProofs: pbft?.epochProofs ?? [] }
}

export function commandStream(channel: Channel, events: CommandEvents): CommandStream {
  return isShared(channel)
    ? channel.commands(events)
    : ownStream(channel.stream(SUBMIT_COMMANDS), events)
}

function isShared(channel: Channel): channel is SharedChannel {
  return 'commands' in channel
}

/**
 * Omits a command's manifest (the signed bytes shared by a batch of requests) if the previous
 * command has the same one. Mutates the commands.
 */
export function omitRepeatedManifests(message: SubmitCommandsRequest): SubmitCommandsRequest {
  let before: Uint8Array | undefined
  for (const command of message.commands) {
    const { manifest } = command
    if (manifest === before) command.manifest = undefined
    before = manifest
  }
  return message
}

export function keyDeniedError(): RpcError {
  return new RpcError(
    Code.PERMISSION_DENIED,
    'the nodes do not reply to this key: they serve only the clients in their cluster file, or run Raft; name such a key and the file (--signing-key, --cluster-file)',
  )
}

function ownStream(stream: RawCommandStream, events: CommandEvents): CommandStream {
  let over = false
  const close = (error: RpcError | null) => {
    if (over) return
    over = true
    events.closed(error)
  }
  stream.onMessage(({ results, refused, vouched }) => {
    // Report a denied key before the rejections that it caused.
    if (refused.length > 0) {
      close(keyDeniedError())
      stream.cancel()
    }
    for (const result of results) if (!over) events.refused(result)
    for (const batch of vouched.map((one) => new SignedReplyBatch(one)))
      for (const answer of batch.answers) if (!over) events.answered(batch, answer)
  })
  stream.onDrain(() => events.drained())
  stream.onEnd(() => stream.end())
  stream.onClose(close)
  return {
    write: (message) => stream.write(omitRepeatedManifests(message)),
    // No routing is needed, because all results on this stream are for this client.
    claim: () => {},
    cancel: () => {
      over = true
      stream.cancel()
    },
  }
}
