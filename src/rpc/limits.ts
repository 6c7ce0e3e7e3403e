/** All limits of the transport. */
import type { ConnectionOptions } from './http2/connection.js'
import type { CallBounds } from './open-calls.js'
import type { WorkLimits } from './work-queue.js'

const KIB = 1024
const MIB = 1024 * KIB

/** Less than this is not progress: it is only pings, or a link that is too slow to be useful. */
export const PROGRESS_BYTES_MIN: number = 8 * KIB

export interface ServerLimits extends CallBounds {
  /** Concurrent calls per connection. Clients queue more. */
  readonly streamsPerConnectionMax: number
  /** Size of all headers of a call. Larger ones are rejected. */
  readonly headerBytesMax: number
  /** Further connections are closed, except for probes (`PROBES_KEPT`). */
  readonly connectionsMax: number
  /**
   * Time from accepting a connection until its HTTP/2 preface or HTTP/1.1 request head is complete.
   * Later the socket is closed.
   */
  readonly handshakeMsMax: number
  /** A connection that is idle for this long gets a ping, and is closed if it does not respond. */
  readonly keepaliveMs: number
  readonly keepaliveTimeoutMs: number
  /** Bytes that a connection may send before we read them; half of this for a single stream. */
  readonly windowBytes: number
  /** `write` returns false while more bytes than this are queued. */
  readonly streamHighWaterBytes: number
  /**
   * The stream fails with RESOURCE_EXHAUSTED if more bytes than this are queued, because its writer
   * ignored the result of `write`.
   */
  readonly streamQueuedBytesMax: number
}

/** Permits a request of 1.5 MiB, as etcd does, and its envelope. */
export const CLIENT_PORT_LIMITS: ServerLimits = {
  receiveBytesMax: 1.5 * MIB + 512 * KIB,
  streamsPerConnectionMax: 1_024,
  headerBytesMax: 16 * KIB,
  connectionsMax: 2_048,
  handshakeMsMax: 5_000,
  keepaliveMs: 30_000,
  keepaliveTimeoutMs: 10_000,
  windowBytes: MIB,
  streamHighWaterBytes: 256 * KIB,
  streamQueuedBytesMax: 64 * MIB,
  callsMax: 131_072,
  receivingBytesMax: 256 * MIB,
  unreadBytesMax: 1_024 * MIB,
  stallMsMax: 30_000,
}

/** The peer port has few callers with much traffic. */
export const PEER_PORT_LIMITS: ServerLimits = {
  ...CLIENT_PORT_LIMITS,
  receiveBytesMax: 8 * MIB,
  streamsPerConnectionMax: 16,
  connectionsMax: 256,
  // As in etcd. A member with little CPU needs seconds for TLS while it starts.
  handshakeMsMax: 10_000,
  keepaliveMs: 2_000,
  keepaliveTimeoutMs: 4_000,
  windowBytes: 8 * MIB,
  streamHighWaterBytes: 8 * MIB,
}

/** Limits for all JSON requests and responses of a port together. Their text is in V8's heap. */
export interface JsonLimits {
  /** Bodies that are being read or wait for their turn. */
  readonly bodiesBytesMax: number
  /** Responses that were not sent yet. */
  readonly unreadJsonBytesMax: number
}

export const JSON_LIMITS: JsonLimits = {
  bodiesBytesMax: 256 * MIB,
  unreadJsonBytesMax: 256 * MIB,
}

/**
 * The fractions of memory that all callers of a port together may make a node hold. No budget is
 * smaller than two requests of the maximum size.
 */
const RECEIVING_SHARE = 1 / 32
const UNREAD_SHARE = 1 / 8

/** Returns limits that fit into this much memory. They are reached before it is used up. */
export function limitsWithin<T extends ServerLimits>(
  limits: T,
  memoryBytes: number,
): T & JsonLimits {
  const least = 2 * limits.receiveBytesMax
  const within = (max: number, share: number): number =>
    Math.min(max, Math.max(least, Math.floor(share * memoryBytes)))
  return {
    ...limits,
    receivingBytesMax: within(limits.receivingBytesMax, RECEIVING_SHARE),
    unreadBytesMax: within(limits.unreadBytesMax, UNREAD_SHARE),
    streamQueuedBytesMax: within(limits.streamQueuedBytesMax, UNREAD_SHARE),
    bodiesBytesMax: within(JSON_LIMITS.bodiesBytesMax, RECEIVING_SHARE),
    unreadJsonBytesMax: within(JSON_LIMITS.unreadJsonBytesMax, RECEIVING_SHARE),
  }
}

/** Memory per concurrent long read. A sorted range collects all keys before it reserves any. */
const MEMORY_BYTES_PER_READ = 1_024 * MIB
const READS_MAX = 4
const WAITERS_MAX = 10_000

/** Returns the limits for the long reads and large responses of a node, over all of its ports. */
export function readLimitsWithin(memoryBytes: number): WorkLimits {
  const { unreadBytesMax } = limitsWithin(CLIENT_PORT_LIMITS, memoryBytes)
  return {
    width: Math.max(1, Math.min(READS_MAX, Math.floor(memoryBytes / MEMORY_BYTES_PER_READ))),
    waitersMax: WAITERS_MAX,
    responseBytesMax: unreadBytesMax,
    heldBytesMax: unreadBytesMax / 2,
  }
}

/** Returns the limits for converting long responses to JSON. */
export function jsonWorkLimits({ unreadJsonBytesMax: bytes }: JsonLimits): WorkLimits {
  return { width: 1, waitersMax: WAITERS_MAX, responseBytesMax: bytes, heldBytesMax: bytes }
}

export interface ChannelLimits {
  readonly receiveBytesMax: number
  /** The TCP connect timeout. The peer's kernel accepts, so a busy process does not delay it. */
  readonly connectMsMax: number
  /** A slow dial is hedged even if the endpoint has only one address. */
  readonly expectsBalancer?: boolean
  readonly keepaliveMs: number
  readonly keepaliveTimeoutMs: number
  /** Delay between attempts to reconnect; it grows. */
  readonly backoffMsMin: number
  readonly backoffMsMax: number
  /** Bytes that the server may send on a stream before they are read. */
  readonly windowBytes: number
  readonly streamHighWaterBytes: number
  /**
   * The stream fails with RESOURCE_EXHAUSTED if more bytes than this are queued, because its writer
   * ignored the result of `write`.
   */
  readonly streamQueuedBytesMax: number
}

export const CHANNEL_LIMITS: ChannelLimits = {
  receiveBytesMax: 8 * MIB,
  connectMsMax: 20_000,
  expectsBalancer: true,
  keepaliveMs: 10_000,
  keepaliveTimeoutMs: 5_000,
  backoffMsMin: 50,
  backoffMsMax: 2_000,
  windowBytes: MIB,
  streamHighWaterBytes: 256 * KIB,
  streamQueuedBytesMax: 64 * MIB,
}

/** Returns the SETTINGS that a server sends. */
export function http2SettingsOf(limits: ServerLimits): ConnectionOptions['settings'] {
  return {
    streamsMax: limits.streamsPerConnectionMax,
    headerBytesMax: limits.headerBytesMax,
    windowBytes: Math.max(65_535, Math.floor(limits.windowBytes / 2)),
  }
}
