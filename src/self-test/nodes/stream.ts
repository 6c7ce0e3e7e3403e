/** One end of a simulated TCP connection. Bytes arrive in order, in arbitrary chunks, or never. */
import type { ByteStream, ConnectedAddress, StreamClock } from '../../rpc/byte-stream.js'
import type { World } from '../../sim/world.js'
import type { NetworkPlan } from './network.js'
import type { SimProcess } from './runtime.js'
import type { Uplink } from './uplink.js'

/** The bounds of the retransmission timeout, which doubles after each loss. */
const AGAIN_MS_MIN = 200
const AGAIN_MS_MAX = 3_200
/** Node's read buffer size. */
const READ_BYTES_MAX = 64 * 1024
/** The interval between two reads of a slow reader. */
const SLOW_READ_MS = 20
/** A large write is split into chunks of this duration, or a slow link would look silent. */
const PIECE_MS_MAX = 20
/** Identifies deliveries in the trace hash. */
const DELIVERED = 101

export interface StreamOwner {
  readonly machine: string
  readonly process: SimProcess
}

export interface StreamNetwork {
  readonly world: World
  readonly plan: NetworkPlan
  readonly streams: Set<SimStream>
  readonly slow: ReadonlyMap<string, number>
  readonly uplinks: ReadonlyMap<string, Uplink>
  readonly delaysMs: ReadonlyMap<string, number>
  carries(from: string, to: string): boolean
  latencyMs(): number
}

interface Piece {
  /** The chunk's bytes, or null for the end of the stream. */
  readonly bytes: Buffer | null
  readonly arrivesAt: number
}

export function systemError(code: string): Error {
  return Object.assign(new Error(code), { code })
}

export class SimStream implements ByteStream {
  readonly owner: StreamOwner
  readonly remote: string
  readonly certificate = null
  readonly clock: StreamClock
  isBlocked = false
  isClosed = false
  isResolving = false
  hasStaleAddress = false
  reached: ConnectedAddress | null = null
  drains = 0
  readonly #links: StreamNetwork
  #peer: SimStream | null = null
  /** Chunks that the peer has not read. While there are any, one delivery event is scheduled. */
  readonly #unread: Piece[] = []
  #unreadBytes = 0
  #againMs = AGAIN_MS_MIN
  #hasEnded = false
  /** The machine has lost this connection's state, and responds to any packet with a reset. */
  #isForgotten = false
  /** The network silently drops this connection's bytes. */
  #isDropped = false
  #onData: (bytes: Buffer) => void = () => {}
  #onDrain: () => void = () => {}
  readonly #onClose: ((error: Error | null) => void)[] = []

  constructor(links: StreamNetwork, owner: StreamOwner, remote: string) {
    this.#links = links
    this.owner = owner
    this.remote = remote
    this.clock = { now: () => owner.process.now, after: (ms, task) => setTimeout(task, ms) }
    links.streams.add(this)
  }

  get isConnecting(): boolean {
    return this.#peer === null
  }

  connectTo(peer: SimStream): void {
    this.#peer = peer
    peer.#peer = this
  }

  write(bytes: Buffer): boolean {
    if (this.#hasEnded) return true
    const pieceBytes =
      this.#uplink?.packetBytes ?? Math.ceil(this.#links.plan.bytesPerMs * PIECE_MS_MAX)
    for (let at = 0; at < bytes.length; at += pieceBytes)
      this.#send(Buffer.from(bytes.subarray(at, at + pieceBytes)))
    this.isBlocked = this.#unreadBytes > this.#links.plan.bufferBytes
    return true
  }

  onData(callback: (bytes: Buffer) => void): void {
    this.#onData = callback
  }

  onDrain(callback: () => void): void {
    this.#onDrain = callback
  }

  onClose(callback: (error: Error | null) => void): void {
    this.#onClose.push(callback)
  }

  end(): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    if (this.#peer !== null) this.#send(null)
  }

  destroy(error?: Error): void {
    if (this.isClosed) return
    this.isClosed = true
    this.#links.streams.delete(this)
    // Close gracefully, because the kernel still sends the bytes that it has buffered.
    this.end()
    this.owner.process.after(0, () => {
      for (const callback of this.#onClose) callback(error ?? null)
    })
  }

  holdProcess(): void {}

  /** Simulates a power loss of this machine. The peer's end stays open. */
  vanish(): void {
    this.#isDropped = true
    this.#isForgotten = true
    this.destroy()
  }

  /** A firewall forgets the connection: both ends stay open, and nothing arrives. */
  drop(): void {
    for (const end of [this, this.#peer]) if (end !== null) end.#isDropped = true
  }

  /** Resets the connection: both ends get an error, and the bytes in flight are lost. */
  reset(): void {
    this.drop()
    for (const end of [this, this.#peer]) end?.destroy(systemError('ECONNRESET'))
  }

  /** A connection uses the sender's uplink only if the receiver also has one. */
  get #uplink(): Uplink | undefined {
    const { uplinks } = this.#links
    return uplinks.has(this.#peer?.owner.machine ?? '')
      ? uplinks.get(this.owner.machine)
      : undefined
  }

  #send(bytes: Buffer | null): void {
    const [uplink, length] = [this.#uplink, bytes?.length ?? 0]
    this.#unreadBytes += length
    if (uplink === undefined) this.#travel(bytes)
    else uplink.send(this, length, () => this.#travel(bytes))
  }

  #travel(bytes: Buffer | null): void {
    const { world, plan, delaysMs } = this.#links
    const length = bytes?.length ?? 0
    const delayMs =
      delaysMs.get(this.owner.machine) ?? delaysMs.get(this.#peer?.owner.machine ?? '') ?? 0
    const after = this.#unread.at(-1)?.arrivesAt ?? 0
    const arrivesAt =
      Math.max(after, world.now + this.#links.latencyMs() + delayMs) + length / plan.bytesPerMs
    if (this.#unread.push({ bytes, arrivesAt }) === 1) this.#deliverAfter(0)
  }

  #deliverAfter(ms: number): void {
    const { world } = this.#links
    const [first] = this.#unread
    if (first !== undefined) world.after(Math.max(ms, first.arrivesAt - world.now), this.#arrive)
  }

  readonly #arrive = (): void => {
    const peer = this.#peer
    if (peer === null || this.#isDropped) return
    if (!this.#links.carries(this.owner.machine, peer.owner.machine)) {
      this.#deliverAfter(this.#againMs)
      this.#againMs = Math.min(AGAIN_MS_MAX, 2 * this.#againMs)
      return
    }
    this.#againMs = AGAIN_MS_MIN
    if (peer.#isForgotten) this.reset()
    else if (!peer.isClosed) peer.owner.process.enter(() => this.#beRead(peer))
  }

  #beRead(peer: SimStream): void {
    if (peer.isClosed) return
    // Node closes a socket when the peer has closed its side.
    if (this.#unread[0]?.bytes === null) return peer.destroy()
    const { world, slow, plan } = this.#links
    const bytesPerMs = slow.get(peer.owner.machine)
    const bytes = this.#take(bytesPerMs === undefined ? READ_BYTES_MAX : bytesPerMs * SLOW_READ_MS)
    this.#deliverAfter(bytesPerMs === undefined ? 0 : SLOW_READ_MS)
    if (this.isBlocked && this.#unreadBytes <= plan.bufferBytes / 2) {
      this.isBlocked = false
      this.drains++
      this.owner.process.after(0, this.#onDrain)
    }
    world.mark(DELIVERED, bytes.length, 0, bytes.subarray(-64))
    peer.#onData(bytes)
    // A real socket reuses its read buffer, so the receiver must not keep these bytes.
    bytes.fill(0xff)
  }

  /** Removes and returns the bytes that have arrived, or a prefix of them. */
  #take(bytesMax: number): Buffer {
    const { world, plan } = this.#links
    let left = world.chance(plan.splitRate) ? world.int(1, Math.min(bytesMax, 200)) : bytesMax
    const taken: Buffer[] = []
    for (let next = this.#unread[0]; next?.bytes != null && left > 0; next = this.#unread[0]) {
      const { bytes, arrivesAt } = next
      if (taken.length > 0 && arrivesAt > world.now) break
      if (bytes.length > left) this.#unread[0] = { bytes: bytes.subarray(left), arrivesAt }
      else this.#unread.shift()
      taken.push(bytes.subarray(0, left))
      left -= bytes.length
    }
    const bytes = taken.length === 1 && taken[0] !== undefined ? taken[0] : Buffer.concat(taken)
    this.#unreadBytes -= bytes.length
    return bytes
  }
}
