/** All limits of the transport. */
import type { ConnectionOptions } from './http2/connection.js'
import type { CallBounds } from './open-calls.js'
import type { WorkLimits } from './work-queue.js'

const KIB = 1024
const MIB = 1024 * KIB

/**
 * The minimum number of received bytes that counts as progress. Fewer may be only pings, or a link
 * that is too slow to be useful.
 */
export const PROGRESS_BYTES_MIN: number = 8 * KIB

export interface ServerLimits extends CallBounds {
  /** Maximum concurrent calls per connection. Clients queue further calls. */
  readonly streamsPerConnectionMax: number
  /** Maximum size of a call's headers. A call with more is rejected. */
  readonly headerBytesMax: number
  /** Maximum open connections. Further ones are closed, except a few for health probes. */
  readonly connectionsMax: number
  /**
   * The timeout from accepting a connection to a complete HTTP/2 preface or HTTP/1.1 request head.
   */
  readonly handshakeMsMax: number
  /** A connection that is idle for this long gets a ping, and is closed if it does not respond. */
  readonly keepaliveMs: number
  readonly keepaliveTimeoutMs: number
  /** The receive window of a connection. Each stream's window is half of it. */
  readonly windowBytes: number
  /** `write` returns false while more bytes than this are queued. */
  readonly streamHighWaterBytes: number
  /**
   * The stream fails with RESOURCE_EXHAUSTED if more bytes than this are queued, because its writer
   * ignored the result of `write`.
   */
  readonly streamQueuedBytesMax: number
}

/** The client port's limits. Like etcd, it accepts a request of 1.5 MiB, plus its envelope. */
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

/** The peer port's limits, for few connections with much traffic. */
export const PEER_PORT_LIMITS: ServerLimits = {
  ...CLIENT_PORT_LIMITS,
  receiveBytesMax: 8 * MIB,
  streamsPerConnectionMax: 16,
  connectionsMax: 256,
  // The same timeout as etcd's. A starting member with little CPU needs seconds for TLS.
  handshakeMsMax: 10_000,
  keepaliveMs: 2_000,
  keepaliveTimeoutMs: 4_000,
  windowBytes: 8 * MIB,
  streamHighWaterBytes: 8 * MIB,
}

/** Limits for all JSON requests and responses of a port together. Their text is in V8's heap. */
export interface JsonLimits {
  /** The total size of request bodies that are being read or wait to be parsed. */
  readonly bodiesBytesMax: number
  /** The total size of responses that were not sent yet. */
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

/** Lowers a port's byte budgets, so that they are exhausted before `memoryBytes` is. */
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

/**
 * The memory to allow for each concurrent long read. A sorted range collects all of its keys before
 * it reserves any memory.
 */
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
  /** If true, a slow dial is hedged even with only one address, which may be a load balancer. */
  readonly expectsBalancer?: boolean
  readonly keepaliveMs: number
  readonly keepaliveTimeoutMs: number
  /** The range of the delay between attempts to reconnect, which grows with each failure. */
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

export function http2SettingsOf(limits: ServerLimits): ConnectionOptions['settings'] {
  return {
    streamsMax: limits.streamsPerConnectionMax,
    headerBytesMax: limits.headerBytesMax,
    windowBytes: Math.max(65_535, Math.floor(limits.windowBytes / 2)),
  }
}
