/**
 * What HTTP/2 runs on, for clients and peers alike. Sockets implement it in a process
 * (socket-stream.ts, port.ts), and a simulated network in a run of whole nodes.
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
  /** It was dialled, and the other machine has not answered yet. */
  readonly isConnecting: boolean
  /** The address of its host name is not known yet. Absent: it is. */
  readonly isResolving?: boolean
  /** DNS does not answer, so it was dialled at the last address of its host name. */
  readonly hasStaleAddress?: boolean
  /** Its host name has several addresses of one IP version. Absent: it has not. */
  readonly hasAlternatives?: boolean
  /** Null until the other machine has answered the dial, and for a Unix socket. Absent: null. */
  readonly reached?: Reached | null
  /** A write is pending. Write again after `onDrain`. */
  readonly isBlocked: boolean
  readonly isClosed: boolean
  /** How often a full buffer became writable again. That happens only if the other end reads. */
  readonly drains: number
  /** Returns whether the caller may change the bytes now. Otherwise the stream keeps them. */
  write(bytes: Buffer): boolean
  /** The bytes are valid until the callback returns. */
  onData(callback: (bytes: Buffer) => void): void
  onDrain(callback: () => void): void
  /** Each callback is called once, with the reason if there is one. */
  onClose(callback: (error: Error | null) => void): void
  /** Sends nothing after what was written. The stream closes when the other end has ended, too. */
  end(): void
  /** Closes at once. */
  destroy(error?: Error): void
  /** Whether the open stream keeps the process from ending. It does at first. */
  holdProcess(holds: boolean): void
}

export interface Reached {
  /** `address:port`, which can be dialled without a lookup. */
  readonly authority: string
  /** From the end of the lookup to the answer: a round trip or more. */
  readonly connectMs: number
}

export interface StreamClock {
  /** Monotonic ms. */
  now(): number
  /** The timer does not keep the process from ending. `refresh` starts it again. */
  after(ms: number, task: () => void): { refresh(): void }
}

export interface Target {
  /** `host:port` */
  readonly authority: string
  /** A Unix socket to connect to instead. */
  readonly path?: string
  /** Null: plaintext. */
  readonly tls: ClientTls | null
  /** Addresses to try last and in this order, each as in `Reached`. */
  readonly avoided?: readonly string[]
}

/** Where streams come from. */
export interface Network {
  /** It finds the addresses for `dial`. */
  readonly resolver?: Pick<Resolver, 'follow'>
  /** `onOpen` is called when bytes may be written: with TLS, once the server is verified. */
  dial(target: Target, onOpen: () => void): ByteStream
  openPort(options: PortOptions): Port
}

export interface PortOptions {
  readonly limits: ServerLimits
  readonly http1: RequestListener | null
  /** For addresses with TLS. */
  readonly tls: ServerTls | null
  /** `first`: the bytes read so far. */
  readonly onHttp2: (stream: ByteStream, first: Buffer) => void
  /** Called for each connection that is closed because of `limits.connectionsMax`. */
  readonly onRejected: () => void
  /** Whether the port and its connections keep the process from ending. Default: they do. */
  readonly holdsProcess?: boolean
}

/** Accepts connections at any number of addresses, which share the limits. */
export interface Port {
  /** The first TCP address. */
  readonly address: Listening | null
  listen(host: string, port: number, security: Security): Promise<Listening>
  listenSocket(path: string, security: Security): Promise<void>
  /** Accepts no new connections, and closes those without a request. */
  stopAccepting(): void
  /** Resolves when the last connection is closed. */
  drained(): Promise<void>
  destroyAll(): void
}
