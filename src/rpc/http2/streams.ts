/**
 * The streams of one connection (RFC 9113, 5.1): open ones, requests that wait to be opened, and
 * recently closed ones, whose late frames are ignored.
 */
import { ShortLivedMap } from '../../base/short-lived-map.js'
import { Errors, Http2Error } from './errors.js'
import type { Settings } from './settings.js'
import type { Stream } from './stream.js'

export const STREAM_ID_MAX = 2 ** 31 - 1
const IGNORED_MAX = 1_024

export class Streams {
  readonly open: ShortLivedMap<Stream> = new ShortLivedMap()
  /** Client: requests beyond the server's limit of concurrent streams. */
  readonly waiting: Set<Stream> = new Set()
  /** Streams that this side has reset or rejected. Their late frames are ignored. */
  readonly ignored: Set<number> = new Set()
  /** Id of the last stream that the client opened. */
  last: number
  /** The highest stream id that is served, which GOAWAY announces to the client. */
  lastServed: number = STREAM_ID_MAX

  constructor(role: 'client' | 'server') {
    this.last = role === 'client' ? -1 : 0
  }

  /** Number of open streams and waiting requests. */
  get size(): number {
    return this.open.size + this.waiting.size
  }

  /** Client: whether the stream ids are used up, so further requests need a new connection. */
  get isExhausted(): boolean {
    return this.last + 2 * (this.waiting.size + 1) >= STREAM_ID_MAX
  }

  /** Whether the final GOAWAY was sent or received, and all remaining streams have ended. */
  get isDone(): boolean {
    return this.lastServed !== STREAM_ID_MAX && this.size === 0
  }

  /**
   * Client: opens a stream unless the server has `streamsMax` already. Its send window is that of
   * the newest SETTINGS, which may have changed while it waited (RFC 9113, 6.9.2).
   */
  openNext(stream: Stream, { streamsMax, windowBytes }: Readonly<Settings>): boolean {
    if (this.open.size >= streamsMax) return false
    this.waiting.delete(stream)
    this.last += 2
    stream.id = this.last
    stream.sendable = windowBytes
    this.open.set(stream.id, stream)
    return true
  }

  takeAll(): Stream[] {
    const all = [...this.open.values(), ...this.waiting]
    this.open.clear()
    this.waiting.clear()
    return all
  }

  ignore(id: number): void {
    this.ignored.add(id)
    const [oldest = 0] = this.ignored.size > IGNORED_MAX ? this.ignored : []
    if (oldest !== 0) this.ignored.delete(oldest)
  }

  /**
   * Checks a frame for a stream that is not open. Returns if the frame is to be ignored; otherwise
   * throws Http2Error.
   */
  checkClosed(id: number): void {
    const isOfClient = id % 2 === 1
    if (!isOfClient || id > this.last)
      throw new Http2Error(Errors.PROTOCOL_ERROR, `stream ${id} was never opened`)
    if (!this.ignored.has(id)) throw new Http2Error(Errors.STREAM_CLOSED, `stream ${id} is closed`)
  }
}
