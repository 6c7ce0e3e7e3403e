/** A machine's uplink. Its connections share the bandwidth equally, as TCP flows do. */
import type { World } from '../../sim/world.js'

/** How long one connection may send before the next gets its turn. */
const PACKET_MS = 4

interface Packet {
  readonly bytes: number
  readonly sent: () => void
}

export class Uplink {
  sentBytes = 0
  readonly packetBytes: number
  readonly #world: World
  readonly #bytesPerMs: number
  /** The packet queue of each connection, in round-robin order. */
  readonly #queues = new Map<object, Packet[]>()

  constructor(world: World, bytesPerMs: number) {
    this.#world = world
    this.#bytesPerMs = bytesPerMs
    this.packetBytes = Math.ceil(PACKET_MS * bytesPerMs)
  }

  /** Calls `sent` when the packet has left, after the earlier ones of its connection. */
  send(connection: object, bytes: number, sent: () => void): void {
    const queue = this.#queues.get(connection)
    if (queue !== undefined) return void queue.push({ bytes, sent })
    this.#queues.set(connection, [{ bytes, sent }])
    if (this.#queues.size === 1) this.#sendNext()
  }

  #sendNext(): void {
    const [next] = this.#queues
    if (next === undefined) return
    const [connection, queue] = next
    let [count, bytes] = [0, 0]
    while (count < queue.length && bytes < this.packetBytes) bytes += queue[count++]?.bytes ?? 0
    this.#world.after(bytes / this.#bytesPerMs, () => {
      this.sentBytes += bytes
      for (const { sent } of queue.splice(0, count)) sent()
      this.#queues.delete(connection)
      if (queue.length > 0) this.#queues.set(connection, queue)
      this.#sendNext()
    })
  }
}
