/**
 * Sends one snapshot to one peer, on a separate connection so that it delays no other message. It
 * sends a Hello, a header, the chunks (limited by a window and a rate), and a finish message. The
 * peer reports how much it has accepted, and which files it has already. If the peer becomes
 * blocked, the transfer ends without notice, and its stream stays open until the block is lifted.
 */
import { crc32c } from '../../base/crc32c.js'
import type { SnapshotDelivery } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import type {
  Hello,
  SnapshotRange,
  SnapshotRequest,
  SnapshotResponse,
} from '../../gen/quorate/peer/v1/peer.js'
import type { SnapshotSource } from '../../replica/snapshots/outgoing.js'
import { PresentRanges } from '../../replica/snapshots/present-ranges.js'
import { peer } from '../services.js'
import type { Channel, ClientStream } from '../types.js'
import type { CommunicatorContext } from './host.js'
import { PEER_CHANNEL } from './link.js'
import { helloTo, ListenerProof } from './proof.js'

/** The timeout for the receiver to verify and sync the whole file, in stall timeouts. */
const FINISH_STALLS_MAX = 6
/** The maximum number of files that a peer may report as present. A checkpoint lists fewer. */
const PRESENT_RANGES_MAX = 65_536

export class SnapshotSender {
  readonly #host: CommunicatorContext
  readonly #to: NodeId
  readonly #source: SnapshotSource
  readonly #done: (end: SnapshotDelivery) => void
  readonly #hello: Hello
  readonly #proof: ListenerProof
  readonly #channel: Channel
  readonly #stream: ClientStream<SnapshotResponse, SnapshotRequest>
  readonly #present = new PresentRanges()
  #presentCount = 0
  #welcome = false
  #sentBytes = 0
  #acceptedBytes = 0
  #finishSent = false
  #reading = false
  #writing = true
  /** When the rate limit permits the next chunk (monotonic ms). */
  #nextMs = 0
  #pause: NodeJS.Timeout | null = null
  #stall: NodeJS.Timeout | null = null
  #over = false

  /** Starts the transfer. The peer must not be blocked. `done` is called once, asynchronously. */
  constructor(
    host: CommunicatorContext,
    to: { readonly id: NodeId; readonly endpoint: string },
    source: SnapshotSource,
    done: (end: SnapshotDelivery) => void,
  ) {
    this.#host = host
    this.#to = to.id
    this.#source = source
    this.#done = done
    this.#hello = helloTo(host, to.id)
    this.#channel = host.connect(to, PEER_CHANNEL)
    this.#stream = this.#channel.stream(peer.snapshot)
    this.#proof = new ListenerProof(host, this.#stream)
    this.#stream.onMessage((response) => this.#onResponse(response))
    this.#stream.onClose((error) => this.#fail(error?.message ?? 'the peer ended the stream'))
    this.#stream.onDrain(() => {
      this.#writing = false
      this.#pump()
    })
    this.#write({ content: { $case: 'hello', value: this.#hello } })
    this.#progress()
  }

  /** True once the transfer has ended. The stream stays open while the peer is blocked. */
  get over(): boolean {
    return this.#over
  }

  /** Aborts the transfer, and closes a stream that was left open because the peer is blocked. */
  close(): void {
    this.#fail('the node is stopping')
    this.#channel.close()
  }

  #onResponse(response: SnapshotResponse): void {
    const content = response.content
    if (this.#over || content === undefined) return
    this.#progress()
    switch (content.$case) {
      case 'hello': {
        const verdict = this.#proof.judge(this.#hello, content.value)
        if (verdict.type === 'challenged')
          return this.#write({ content: { $case: 'hello', value: this.#hello } })
        if (verdict.type === 'refused') this.#fail(verdict.refusal.text.slice(0, 256))
        if (verdict.type !== 'welcome' || this.#welcome) return
        this.#welcome = true
        const { meta, bytesTotal } = this.#source
        this.#write({
          content: { $case: 'header', value: { meta, bytesTotal, skipsPresent: true } },
        })
        this.#pump()
        return
      }
      case 'acceptedBytes':
        if (content.value > this.#acceptedBytes && content.value <= this.#sentBytes)
          this.#acceptedBytes = content.value
        this.#pump()
        return
      case 'present':
        return this.#onPresent(content.value)
      case 'done':
        if (this.#finishSent) this.#end('delivered', null)
        else this.#fail('the peer acknowledged an unfinished snapshot')
        return
      case 'refused':
        this.#fail(content.value.reason.slice(0, 256))
    }
  }

  #onPresent({ offset, bytes }: SnapshotRange): void {
    const isAhead = offset >= this.#sentBytes && offset + bytes <= this.#source.bytesTotal
    if (!this.#awaitsPresent || !isAhead || ++this.#presentCount > PRESENT_RANGES_MAX)
      return this.#fail('the peer reports a file that was not offered')
    this.#present.add(offset, bytes)
    this.#sentBytes = this.#present.skip(this.#sentBytes)
  }

  /** Whether we have sent the snapshot's file list, and wait to hear which files the peer has. */
  get #awaitsPresent(): boolean {
    const { filesAt = 0 } = this.#source
    return this.#sentBytes >= filesAt && this.#acceptedBytes < filesAt
  }

  #pump(): void {
    if (this.#over || !this.#welcome || this.#writing || this.#reading || this.#finishSent) return
    if (this.#awaitsPresent) return
    const { snapshotChunkBytes, snapshotWindowBytes } = this.#host.limits
    const left = this.#source.bytesTotal - this.#sentBytes
    if (left === 0) {
      if (!this.#mayWrite()) return
      this.#finishSent = true
      this.#write({ content: { $case: 'finish', value: {} } })
      this.#progress()
      return
    }
    if (this.#sentBytes - this.#acceptedBytes >= snapshotWindowBytes) return
    if (this.#mustWait()) return
    this.#reading = true
    this.#source.read(this.#sentBytes, Math.min(left, snapshotChunkBytes), (bytes) => {
      this.#reading = false
      if (this.#over) return
      if (bytes === null || bytes.length === 0)
        this.#end('unreadable', 'the snapshot cannot be read')
      else this.#sendChunk(bytes)
    })
  }

  #sendChunk(data: Uint8Array): void {
    if (!this.#mayWrite()) return
    const value = { offset: this.#sentBytes, data, crc32c: crc32c(data) }
    this.#sentBytes = this.#present.skip(this.#sentBytes + data.length)
    this.#host.counters.snapshotBytesSent += data.length
    this.#nextMs =
      Math.max(this.#nextMs, performance.now()) +
      (data.length / this.#host.limits.snapshotBytesPerSecond) * 1_000
    this.#write({ content: { $case: 'chunk', value } })
    this.#pump()
  }

  /** Returns true if the rate limit is exceeded. A timer then resumes sending. */
  #mustWait(): boolean {
    const ms = this.#nextMs - performance.now()
    if (ms <= 1) return false
    this.#pause ??= setTimeout(() => {
      this.#pause = null
      this.#pump()
    }, ms)
    return true
  }

  #mayWrite(): boolean {
    if (!this.#host.linkFaults.isBlocked(this.#to)) return true
    this.#host.counters.droppedBlocked++
    this.#end('undelivered', 'the target is blocked')
    return false
  }

  #write(message: SnapshotRequest): void {
    this.#writing = !this.#stream.write(message)
  }

  #progress(): void {
    if (this.#stall !== null) clearTimeout(this.#stall)
    const ms = this.#host.limits.snapshotStallMs * (this.#finishSent ? FINISH_STALLS_MAX : 1)
    this.#stall = setTimeout(() => this.#fail('no progress'), ms)
  }

  #fail(reason: string): void {
    this.#end('undelivered', reason)
  }

  #end(end: SnapshotDelivery, reason: string | null): void {
    if (this.#over) return
    this.#over = true
    if (this.#stall !== null) clearTimeout(this.#stall)
    if (this.#pause !== null) clearTimeout(this.#pause)
    this.#source.close()
    // Leave the connection open during an injected partition, as the peer would notice a close.
    if (!this.#host.linkFaults.isBlocked(this.#to)) this.#channel.close()
    if (end === 'delivered') this.#host.counters.snapshotsSent++
    if (reason !== null) this.#host.log.tell({ type: 'snapshot-failed', peer: this.#to, reason })
    setImmediate(() => this.#done(end))
  }
}
