/** Sends one attempt to one node, as a separate call or on the node's stream. */

import type { Request } from '../consensus/contract.js'
import type { NodeId } from '../consensus/ids.js'
import { Consistency } from '../gen/quorate/v1/quorate.js'
import { Code, RpcError } from '../rpc/status.js'
import type { CallObserver, Channel } from '../rpc/types.js'
import type { Channels } from './channels.js'
import { keyValueFlagOf } from './key-value-mark.js'
import { QUERY, SUBMIT_COMMAND } from './methods.js'
import { CommandStream } from './stream.js'
import { type Verdict, verdictOfAnswer, verdictOfError } from './verdict.js'

export interface AttemptOptions {
  readonly timeoutMs: number
  readonly observer?: CallObserver | undefined
  readonly metadata?: Readonly<Record<string, string>>
}

type Settle = (verdict: Verdict) => void

export class Attempts {
  readonly channels: Channels
  readonly #transport: 'unary' | 'stream'
  readonly #streams = new Map<NodeId, CommandStream>()

  constructor(channels: Channels, transport: 'unary' | 'stream') {
    this.channels = channels
    this.#transport = transport
  }

  command(to: NodeId, request: Request, options: AttemptOptions, settle: Settle): void {
    // A command with gRPC metadata needs its own call, because a stream's metadata is fixed.
    if (this.#transport === 'stream' && options.metadata === undefined) {
      const channel = this.channels.to(to)
      const stream = this.#streams.get(to) ?? this.#newStream(to, channel)
      const sentAt = this.channels.outages.requested(channel)
      const onVerdict: Settle = (verdict) => {
        if (verdict.type === 'Answer') this.channels.outages.served(channel, sentAt)
        this.channels.outages.note(channel, verdict)
        settle(verdict)
      }
      stream.send(request, options.timeoutMs, onVerdict, options.observer)
      return
    }
    const { session, seq, ackedThrough, command } = request
    const message = {
      command: {
        session,
        seq,
        ackedThrough,
        command,
        timeoutMs: 0,
        keyValue: keyValueFlagOf(command),
      },
    }
    const channel = this.channels.to(to)
    this.channels.call(channel, SUBMIT_COMMAND, message, options, true).then(
      ({ answer, blocked }) => settle(verdictOfAnswer(answer, blocked)),
      (error: unknown) => settle(verdictOfError(asRpcError(error))),
    )
  }

  query(to: NodeId, query: Uint8Array, options: AttemptOptions, settle: Settle): void {
    const channel = this.channels.to(to)
    const request = {
      query,
      consistency: Consistency.LINEARIZABLE,
      keyValue: keyValueFlagOf(query),
    }
    this.channels.call(channel, QUERY, request, options, true).then(
      ({ answer }) => settle({ type: 'Answer', bytes: answer }),
      (error: unknown) => settle(verdictOfError(asRpcError(error))),
    )
  }

  /** Closes the node's stream and channel. The outcome of its pending attempts is unknown. */
  forget(node: NodeId): void {
    this.#streams.get(node)?.close()
    this.#streams.delete(node)
    this.channels.forget(node)
  }

  close(): void {
    for (const stream of this.#streams.values()) stream.close()
    this.#streams.clear()
  }

  /** Creates the node's stream. After a redial, later commands get one on the new connection. */
  #newStream(node: NodeId, channel: Channel): CommandStream {
    const stream = new CommandStream(channel)
    this.#streams.set(node, stream)
    const stopListening = this.channels.outages.onRedial(channel, () => {
      stopListening()
      this.#streams.delete(node)
      stream.retire()
    })
    return stream
  }
}

export function asRpcError(error: unknown): RpcError {
  if (error instanceof RpcError) return error
  return new RpcError(Code.INTERNAL, error instanceof Error ? error.message : String(error))
}
