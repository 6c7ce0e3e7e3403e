/**
 * The transport under HTTP/2, for clients and peers alike. Sockets implement it in production
 * (socket-stream.ts, port.ts), and a simulated network does in the whole-node simulator.
 */
import type { X509Certificate } from 'node:crypto'
import type { RequestListener } from 'node:http'
import type { ServerLimits } from './limits.js'
import type { Resolver } from './resolver.js'
import type { ServerTls } from './tls/acceptor.js'
import type { ClientTls } from './tls/dial.js'
import type { Listening, Security } from './types.js'

/** One end of a connection. No callback runs inside a call of one of these methods. */
export interface ByteStream {
  readonly clock: StreamClock
  /** `address:port` of the other end. */
  readonly remote: string
  /** The other end's verified certificate; null for plaintext, or if none was requested. */
  readonly certificate: X509Certificate | null
  /** True for a dialled stream until the TCP connection is established. */
  readonly isConnecting: boolean
  /** True while the host name is being resolved. Default false. */
  readonly isResolving?: boolean
  /** True if DNS did not respond, so the host's last known address was dialled. */
  readonly hasStaleAddress?: boolean
  /** True if the host name has several addresses of one IP version. Default false. */
  readonly hasAlternatives?: boolean
  /** The address that accepted the dial. Null or absent until then, and for a Unix socket. */
  readonly reached?: ConnectedAddress | null
  /** True while a write is pending. Write again after `onDrain`. */
  readonly isBlocked: boolean
  readonly isClosed: boolean
  /** How many times a full send buffer has become writable again, showing that the peer reads. */
  readonly drains: number
  /** Writes the bytes. Returns true if the buffer may be reused, false if the stream keeps it. */
  write(bytes: Buffer): boolean
  /** Sets the receiver of incoming bytes, which are valid only until the callback returns. */
  onData(callback: (bytes: Buffer) => void): void
  onDrain(callback: () => void): void
  /** Adds a callback that is called once when the stream closes, with the error if there is one. */
  onClose(callback: (error: Error | null) => void): void
  /** Half-closes after the written data. The stream closes once the other end does the same. */
  end(): void
  destroy(error?: Error): void
  /** Sets whether the open stream keeps the process alive. Initially true. */
  holdProcess(holds: boolean): void
}

export interface ConnectedAddress {
  /** The `address:port` that accepted the connection. It can be dialled without a DNS lookup. */
  readonly authority: string
  /** The time from the end of the DNS lookup to the connection: at least one round trip. */
  readonly connectMs: number
}

export interface StreamClock {
  /** Monotonic ms. */
  now(): number
  /** Starts a timer that does not keep the process alive. `refresh` restarts it. */
  after(ms: number, task: () => void): { refresh(): void }
}

export interface Target {
  /** The address to dial, as `host:port`. */
  readonly authority: string
  /** A Unix socket to connect to instead. */
  readonly path?: string
  /** The TLS options, or null for plaintext. */
  readonly tls: ClientTls | null
  /** The `address:port` pairs to try last, in this order, if the host has several addresses. */
  readonly avoided?: readonly string[]
}

export interface Network {
  /** The DNS resolver that `dial` uses. */
  readonly resolver?: Pick<Resolver, 'follow'>
  /** `onOpen` is called when bytes may be written: with TLS, once the server is verified. */
  dial(target: Target, onOpen: () => void): ByteStream
  openPort(options: PortOptions): Port
}

export interface PortOptions {
  readonly limits: ServerLimits
  readonly http1: RequestListener | null
  /** The TLS options for the addresses that are served with TLS. */
  readonly tls: ServerTls | null
  /** Called with each HTTP/2 connection. `first` has the bytes that were already read from it. */
  readonly onHttp2: (stream: ByteStream, first: Buffer) => void
  /** Called for each connection that is closed because of `limits.connectionsMax`. */
  readonly onRejected: () => void
  /** Whether the port and its connections keep the process alive. Default: they do. */
  readonly holdsProcess?: boolean
}

/** Accepts connections at any number of addresses, which share the limits. */
export interface Port {
  /** The first TCP address on which the port listens, or null. */
  readonly address: Listening | null
  listen(host: string, port: number, security: Security): Promise<Listening>
  listenSocket(path: string, security: Security): Promise<void>
  /** Accepts no new connections, and closes those without a request. */
  stopAccepting(): void
  /** Resolves when the last connection is closed. */
  drained(): Promise<void>
  destroyAll(): void
}
