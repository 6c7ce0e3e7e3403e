/**
 * Requests parts of snapshots from peers, on separate connections so that no message waits behind
 * them. The caller retries lost requests, which also opens a new stream if the last one has ended.
 * A blocked peer gets no requests, and its stream stays open until the block is lifted.
 */
import type { NodeId } from '../../consensus/ids.js'
import type { StateRequest } from '../../gen/quorate/peer/v1/peer.js'
import { type Hello, PartRequest, type StateResponse } from '../../gen/quorate/peer/v1/peer.js'
import { peer } from '../services.js'
import type { Channel, ClientStream } from '../types.js'
import type { CommunicatorContext } from './host.js'
import { PEER_CHANNEL } from './link.js'
import { Outbox } from './outbox.js'
import { helloTo, ListenerProof } from './proof.js'

/** The limits of the connection, which accept the largest snapshot part. */
const CHANNEL = { ...PEER_CHANNEL, receiveBytesMax: 512 * 1024 }

export class StateClient {
  readonly #host: CommunicatorContext
  readonly #streams = new Map<NodeId, AskingStream>()

  constructor(host: CommunicatorContext) {
    this.#host = host
  }

  /** Requests a snapshot part from a peer. `endpoint` is undefined if the peer is not a member. */
  ask(from: NodeId, endpoint: string | undefined, request: PartRequest): void {
    if (endpoint === undefined) {
      this.#host.counters.droppedUnknown++
      return
    }
    let stream = this.#streams.get(from)
    if (stream === undefined || stream.over) {
      if (this.#host.linkFaults.isBlocked(from)) {
        this.#host.counters.droppedBlocked++
        return
      }
      stream = new AskingStream(this.#host, { id: from, endpoint })
      this.#streams.set(from, stream)
    }
    stream.ask(request)
  }

  /**
   * Closes the stream to a peer from which no more parts are needed. During an injected partition
   * the close is deferred, because the peer would notice it.
   */
  leave(from: NodeId): void {
    const stream = this.#streams.get(from)
    if (stream === undefined) return
    stream.left = true
    if (!this.#host.linkFaults.isBlocked(from)) this.#close(from, stream)
  }

  healed(id: NodeId): void {
    const stream = this.#streams.get(id)
    if (stream?.left === true) this.#close(id, stream)
  }

  close(): void {
    for (const [id, stream] of this.#streams) this.#close(id, stream)
  }

  #close(id: NodeId, stream: AskingStream): void {
    this.#streams.delete(id)
    stream.close()
  }
}

class AskingStream {
  readonly #host: CommunicatorContext
  readonly #id: NodeId
  readonly #hello: Hello
  readonly #proof: ListenerProof
  readonly #channel: Channel
  readonly #stream: ClientStream<StateResponse, StateRequest>
  readonly #outbox: Outbox
  #welcome = false
  #writing = false
  over = false
  left = false

  constructor(host: CommunicatorContext, to: { readonly id: NodeId; readonly endpoint: string }) {
    this.#host = host
    this.#id = to.id
    this.#hello = helloTo(host, to.id)
    const { linkFaults, limits, counters } = host
    this.#outbox = new Outbox(to.id, { linkFaults, limits, counters, onReady: () => this.#flush() })
    this.#channel = host.connect(to, CHANNEL)
    this.#stream = this.#channel.stream(peer.state)
    this.#proof = new ListenerProof(host, this.#stream)
    this.#stream.onMessage((response) => this.#onResponse(response))
    this.#stream.onClose(() => this.close())
    this.#stream.onDrain(() => {
      this.#writing = false
      this.#flush()
    })
    this.#write({ content: { $case: 'hello', value: this.#hello } })
  }

  ask(request: PartRequest): void {
    this.left = false
    if (this.#outbox.add(PartRequest.encode(request).finish())) this.#flush()
  }

  close(): void {
    if (this.over) return
    this.over = true
    this.#outbox.clear()
    this.#channel.close()
  }

  #onResponse({ content }: StateResponse): void {
    if (this.over || content === undefined) return
    if (content.$case === 'hello') {
      const verdict = this.#proof.judge(this.#hello, content.value)
      if (verdict.type === 'challenged')
        return this.#write({ content: { $case: 'hello', value: this.#hello } })
      if (verdict.type === 'refused') this.close()
      if (verdict.type !== 'welcome') return
      this.#welcome = true
      this.#flush()
      return
    }
    if (!this.#welcome) return
    const { part, data } = content.value
    this.#host.options.parts?.answered(this.#id, part, data ?? null)
  }

  #flush(): void {
    while (this.#welcome && !this.over && !this.#writing && !this.#outbox.isEmpty)
      for (const bytes of this.#outbox.takeFrame())
        this.#write({ content: { $case: 'part', value: PartRequest.decode(bytes) } })
  }

  #write(message: StateRequest): void {
    if (!this.#stream.write(message)) this.#writing = true
  }
}
