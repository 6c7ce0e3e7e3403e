/** Keeps one channel per endpoint, opened when first needed, and more if there are many streams. */
import type { CallOptions, Channel, UnaryMethod } from '../rpc/types.js'
import { ClientError } from './errors.js'
import { Liveness, type Waiter } from './liveness.js'
import type { Dial } from './options.js'

/**
 * Maximum number of calls on a channel before another one is opened for streams. A node serves
 * 1,024 calls per connection, and further ones wait. Behind endless watches they would wait
 * indefinitely, even the renewal of a lease.
 */
const STREAMS_MAX = 512

export class Channels {
  readonly liveness: Liveness = new Liveness((endpoint) => this.to(endpoint))
  readonly #channels = new Map<string, Channel>()
  readonly #dial: Dial
  readonly #dialTimeoutMs: number
  #closed = false

  constructor(dial: Dial, dialTimeoutMs: number) {
    this.#dial = dial
    this.#dialTimeoutMs = dialTimeoutMs
  }

  /**
   * Returns the channel to this endpoint, or one of its further channels. Throws ClientError
   * `Closed` after `close`.
   */
  to(endpoint: string, further = 0): Channel {
    if (this.#closed) throw new ClientError('Closed', 'the client is closed')
    const name = further === 0 ? endpoint : `${endpoint} ${further}`
    let channel = this.#channels.get(name)
    if (channel === undefined) {
      channel = this.#dial(endpoint)
      this.#channels.set(name, channel)
    }
    return channel
  }

  /** Whether the endpoint is silent while another one answers. */
  avoids(endpoint: string): boolean {
    const channel = this.#channels.get(endpoint)
    return channel !== undefined && this.liveness.avoids(channel)
  }

  /** Returns the channel to this endpoint, unless that would open one. */
  existing(endpoint: string): Channel | undefined {
    return this.#channels.get(endpoint)
  }

  /** Observes the endpoint of a call until the result is called. Returns null if there is no other. */
  wait(endpoint: string, waiter: Waiter): (() => void) | null {
    if (this.#closed || this.liveness.endpoints().length < 2) return null
    return this.liveness.wait(this.to(endpoint), 'call', waiter)
  }

  /** Returns a channel for a long-lived stream. Throws like `to`. */
  forStream(endpoint: string): Channel {
    for (let n = 0; ; n++) {
      const channel = this.to(endpoint, n)
      if (channel.calls < STREAMS_MAX) return channel
    }
  }

  /**
   * Waits for a connection no longer than the dial timeout; then the call has its whole timeout.
   * Rejects with RpcError.
   */
  async call<Req, Res>(
    channel: Channel,
    method: UnaryMethod<Req, Res>,
    request: Req,
    options: CallOptions & { readonly timeoutMs: number },
  ): Promise<Res> {
    const { state } = channel
    if (state === 'ready') return channel.unary(method, request, options)
    const from = performance.now()
    const dialMs = Math.min(options.timeoutMs, this.#dialTimeoutMs)
    await channel.connected(dialMs)
    const whole = channel.state === 'ready' ? options.timeoutMs : dialMs
    const timeoutMs = Math.max(1, whole - (performance.now() - from))
    return channel.unary(method, request, { ...options, timeoutMs })
  }

  /** Returns the names, for `forget`, of the channels without calls to other endpoints than these. */
  unused(endpoints: readonly string[]): string[] {
    return [...this.#channels]
      .filter(([, { calls, state }]) => calls === 0 && state !== 'connecting')
      .map(([name]) => name)
      .filter((name) => !endpoints.includes(name))
  }

  /** Closes the channel returned by `to`. The next call opens a new one. */
  forget(endpoint: string): void {
    this.#channels.get(endpoint)?.close()
    this.#channels.delete(endpoint)
  }

  close(): void {
    this.#closed = true
    for (const channel of this.#channels.values()) channel.close()
    this.#channels.clear()
  }
}
