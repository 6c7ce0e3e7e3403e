/**
 * Receives snapshots from peers. Chunks are checked for order and integrity before the sink gets
 * them.
 */
import { crc32c } from '../../base/crc32c.js'
import type { NodeId } from '../../consensus/ids.js'
import type {
  SnapshotChunk,
  SnapshotHeader,
  SnapshotRequest,
  SnapshotResponse,
} from '../../gen/quorate/peer/v1/peer.js'
import { PresentRanges } from '../../replica/snapshots/present-ranges.js'
import type { SkippingSender, SnapshotSink } from '../../replica/snapshots/sink.js'
import { peer } from '../services.js'
import { Code, RpcError } from '../status.js'
import { type Route, type ServerStream, streaming } from '../types.js'
import type { CommunicatorContext } from './host.js'
import { answerHello } from './incoming.js'
import { CallerProof } from './proof.js'

type SnapshotStream = ServerStream<SnapshotRequest, SnapshotResponse>

/** The receiver's timeout, in stall timeouts of the sender, so that the sender gives up first. */
const STALLS_MAX = 3
/** Progress reports per stall timeout, which keep the sender waiting while files are verified. */
const REPORTS_PER_STALL = 4

export class SnapshotReceiver {
  readonly #host: CommunicatorContext
  /** One transfer per peer: a new one aborts the previous one. */
  readonly #current = new Map<NodeId, Transfer>()

  constructor(host: CommunicatorContext) {
    this.#host = host
  }

  route(): Route {
    return streaming(peer.snapshot, (stream, call) => {
      const proof = new CallerProof(this.#host, stream, call.certificate)
      const transfer = new Transfer(this.#host, stream, proof, (from) => {
        // Keep the small message limit under PBFT. It accepts no chunks, and decoding a faulty
        // replica's large message can take a second.
        if (this.#host.identity.protocol !== 'pbft') call.admit?.()
        this.#current.get(from)?.abort('replaced by a newer snapshot')
        this.#current.set(from, transfer)
      })
      stream.onClose(() => {
        transfer.closed()
        for (const [from, one] of this.#current) if (one === transfer) this.#current.delete(from)
      })
    })
  }

  close(): void {
    for (const transfer of this.#current.values()) transfer.abort('the node is stopping')
    this.#current.clear()
  }
}

class Transfer {
  readonly #host: CommunicatorContext
  readonly #stream: SnapshotStream
  readonly #onWelcome: (from: NodeId) => void
  readonly #proof: CallerProof
  readonly #present = new PresentRanges()
  #from: NodeId | null = null
  #sink: SnapshotSink | null = null
  #bytesTotal = 0
  #acceptedBytes = 0
  /** True while the sink processes a chunk. The stream is paused, and late messages are queued. */
  #busy = false
  #waiting: SnapshotRequest[] = []
  #over = false
  #stall: NodeJS.Timeout | null = null

  constructor(
    host: CommunicatorContext,
    stream: SnapshotStream,
    proof: CallerProof,
    onWelcome: (from: NodeId) => void,
  ) {
    this.#host = host
    this.#stream = stream
    this.#onWelcome = onWelcome
    this.#proof = proof
    stream.onMessage((message) => {
      this.#waiting.push(message)
      this.#next()
    })
    stream.onEnd(() => stream.end())
    this.#progress()
  }

  abort(reason: string): void {
    if (this.#over) return
    this.#finish()
    this.#sink?.abort()
    this.#stream.fail(new RpcError(Code.ABORTED, reason))
  }

  /** Called when the stream closes. Aborts the transfer if it is incomplete. */
  closed(): void {
    if (this.#over) return
    this.#finish()
    this.#sink?.abort()
  }

  #next(): void {
    while (!this.#busy && !this.#over) {
      const message = this.#waiting.shift()
      if (message === undefined) return
      this.#progress()
      this.#take(message)
    }
  }

  #take({ content }: SnapshotRequest): void {
    if (content?.$case === 'hello' && this.#from === null) {
      const { reply, outcome } = answerHello(this.#host, this.#proof, content.value)
      this.#stream.write({ content: { $case: 'hello', value: reply } })
      if (outcome === 'challenged') {
        this.#proof.begin()
      } else if (outcome === 'welcome') {
        this.#from = content.value.nodeId
        this.#onWelcome(this.#from)
      } else {
        this.#finish()
        this.#stream.end()
      }
    } else if (content?.$case === 'header' && this.#from !== null && this.#sink === null) {
      this.#onHeader(this.#from, content.value)
    } else if (content?.$case === 'chunk' && this.#sink !== null) {
      this.#onChunk(this.#sink, content.value)
    } else if (content?.$case === 'finish' && this.#sink !== null) {
      this.#onFinish(this.#sink)
    } else {
      this.#refuse('a message out of order')
    }
  }

  #onHeader(from: NodeId, header: SnapshotHeader): void {
    if (!this.#host.formed) {
      this.#refuse('the cluster has not formed here')
      return
    }
    const sender = header.skipsPresent ? this.#skippingSender() : undefined
    const sink = this.#host.options.receiveSnapshot(from, header.meta, header.bytesTotal, sender)
    if (typeof sink === 'string') {
      this.#refuse(sink)
      return
    }
    this.#sink = sink
    this.#bytesTotal = header.bytesTotal
  }

  #skippingSender(): SkippingSender {
    const pauseMs = this.#host.limits.snapshotStallMs / REPORTS_PER_STALL
    let reportedAt = performance.now()
    return {
      ranges: this.#present,
      present: (offset, bytes) => {
        if (this.#over) return
        this.#present.add(offset, bytes)
        this.#stream.write({ content: { $case: 'present', value: { offset, bytes } } })
      },
      verifying: () => {
        if (this.#over || performance.now() - reportedAt < pauseMs) return
        reportedAt = performance.now()
        this.#progress()
        this.#stream.write({ content: { $case: 'acceptedBytes', value: this.#acceptedBytes } })
      },
    }
  }

  #onChunk(sink: SnapshotSink, chunk: SnapshotChunk): void {
    const { offset, data } = chunk
    if (offset !== this.#acceptedBytes || data.length === 0) {
      this.#refuse('a chunk out of order')
      return
    }
    if (offset + data.length > this.#bytesTotal) {
      this.#refuse('more bytes than announced')
      return
    }
    if (crc32c(data) !== chunk.crc32c) {
      this.#host.counters.corruptFrames++
      this.#refuse('a chunk with a wrong checksum')
      return
    }
    this.#hold()
    sink.chunk(offset, data, (ok) => {
      if (this.#over) return
      if (!ok) {
        this.#refuse(sink.refusal ?? 'the snapshot cannot be stored')
        return
      }
      this.#acceptedBytes = this.#present.skip(offset + data.length)
      const accepted = this.#acceptedBytes
      this.#stream.write({ content: { $case: 'acceptedBytes', value: accepted } })
      this.#release()
    })
  }

  #onFinish(sink: SnapshotSink): void {
    if (this.#acceptedBytes !== this.#bytesTotal) {
      this.#refuse('fewer bytes than announced')
      return
    }
    // From here on the sink owns the file, whatever happens to the sender.
    this.#finish()
    sink.finish((problem) => {
      this.#stream.write(
        problem === null
          ? { content: { $case: 'done', value: {} } }
          : { content: { $case: 'refused', value: { reason: problem } } },
      )
      this.#stream.end()
    })
  }

  #hold(): void {
    this.#busy = true
    this.#stream.pause()
  }

  #release(): void {
    this.#busy = false
    this.#stream.resume()
    this.#next()
  }

  #refuse(reason: string): void {
    this.#finish()
    this.#sink?.abort()
    this.#stream.write({ content: { $case: 'refused', value: { reason } } })
    this.#stream.end()
  }

  #progress(): void {
    if (this.#stall !== null) clearTimeout(this.#stall)
    const ms = this.#host.limits.snapshotStallMs * STALLS_MAX
    this.#stall = setTimeout(() => this.abort('no progress'), ms)
  }

  #finish(): void {
    this.#over = true
    this.#waiting = []
    if (this.#stall !== null) clearTimeout(this.#stall)
    // Resume the stream, because a paused one would never report its end.
    this.#stream.resume()
  }
}
