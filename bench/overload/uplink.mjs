// A member's uplink: a rate that its connections share in round robin, and then a fixed delay. It loses nothing.

/** A connection sends for this long before the next one. Shorter slices cost more CPU. */
const SLICE_MS = 10
/** What a connection may buffer beyond the bytes in transit. Above that, its sender is paused. */
const BUFFER_BYTES = 512 * 1024

export const bytesPerSecond = (mbit) => mbit * 125_000

export class Uplink {
  sentBytes = 0
  #bytesPerMs
  #delayMs
  /** Flows with queued chunks, in the order in which they send. */
  #waiting = []
  /** Slices that were sent, in the order of their arrival times. */
  #inTransit = []
  #freeAt = 0
  #timer

  constructor({ mbit, rttMs }) {
    this.#bytesPerMs = bytesPerSecond(mbit) / 1_000
    this.#delayMs = rttMs / 2
  }

  /** Forwards what `from` reads to `to`. When `from` closes, `to` ends after the last byte. */
  carry(from, to) {
    const flow = { from, to, chunks: [], bufferedBytes: 0 }
    from.on('data', (bytes) => {
      const now = performance.now()
      // Slices that were due come first. Otherwise the link would count as idle until now.
      this.#sendUntil(now)
      if (flow.chunks.length === 0) this.#waiting.push(flow)
      flow.chunks.push({ bytes, queuedAt: now })
      this.#account(flow, bytes.length)
      this.#advance()
    })
    from.on('close', () => this.#account(flow, 0))
  }

  #account(flow, bytes) {
    flow.bufferedBytes += bytes
    if (flow.bufferedBytes > BUFFER_BYTES + this.#delayMs * this.#bytesPerMs) flow.from.pause()
    else flow.from.resume()
    if (flow.from.destroyed && flow.bufferedBytes === 0) flow.to.end()
  }

  #advance() {
    const now = performance.now()
    this.#sendUntil(now)
    while (this.#inTransit[0]?.arrivesAt <= now) {
      const { flow, bytes } = this.#inTransit.shift()
      flow.to.write(bytes, () => this.#account(flow, -bytes.length))
    }
    clearTimeout(this.#timer)
    if (this.#inTransit.length === 0) return
    const ms = this.#inTransit[0].arrivesAt - now
    this.#timer = setTimeout(() => this.#advance(), Math.ceil(ms))
  }

  #sendUntil(now) {
    while (this.#waiting.length > 0 && this.#freeAt <= now) this.#sendSlice(this.#waiting.shift())
  }

  #sendSlice(flow) {
    const { chunks, from, to } = flow
    if (to.destroyed) return void from.destroy()
    const parts = []
    for (let budget = Math.ceil(SLICE_MS * this.#bytesPerMs); budget > 0 && chunks.length > 0;) {
      const [chunk] = chunks
      const part = chunk.bytes.subarray(0, budget)
      chunk.bytes = chunk.bytes.subarray(part.length)
      if (chunk.bytes.length === 0) chunks.shift()
      // The schedule ignores the current time, so a late timer costs no bandwidth.
      this.#freeAt = Math.max(this.#freeAt, chunk.queuedAt) + part.length / this.#bytesPerMs
      budget -= part.length
      parts.push(part)
    }
    const bytes = parts.length === 1 ? parts[0] : Buffer.concat(parts)
    this.sentBytes += bytes.length
    this.#inTransit.push({ flow, bytes, arrivesAt: this.#freeAt + this.#delayMs })
    if (chunks.length > 0) this.#waiting.push(flow)
  }
}
