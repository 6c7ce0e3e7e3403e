/** Manages a server's HTTP/2 connections: limits, keepalive and shutdown. */

import { randomBytes } from 'node:crypto'
import type { ByteStream } from './byte-stream.js'
import type { HeaderList } from './http2/fields.js'
import { OutputBuffers, Session } from './http2/session.js'
import type { Settings } from './http2/settings.js'
import type { Stream } from './http2/stream.js'
import { http2SettingsOf, PROGRESS_BYTES_MIN, type ServerLimits } from './limits.js'
import type { OpenCalls, Stallable, StallLimits } from './open-calls.js'

const PING_BYTES = 8
/** The grace period for clients to receive GOAWAY. New requests are served until it ends. */
const LEARNS_MS_MAX = 1_000

export type OnCall = (client: ClientConnection, stream: Stream, headers: HeaderList) => void

export class ClientConnections {
  readonly #limits: ServerLimits
  readonly #open: OpenCalls
  readonly #onCall: OnCall
  readonly #all = new Set<ClientConnection>()
  readonly #buffers = new OutputBuffers()

  #isReady: boolean

  /** Until `ready` resolves, new connections are held without SETTINGS (see ServerOptions). */
  constructor(limits: ServerLimits, open: OpenCalls, onCall: OnCall, ready?: Promise<unknown>) {
    this.#limits = limits
    this.#open = open
    this.#onCall = onCall
    this.#isReady = ready === undefined
    void ready?.then(() => {
      this.#isReady = true
      for (const { session } of this.#all) if (session.isHeld) session.release()
    })
  }

  /** Starts serving an HTTP/2 connection. `first` has the bytes that were already read from it. */
  open(bytes: ByteStream, first: Buffer): void {
    const session = new Session('server', bytes, {
      settings: http2SettingsOf(this.#limits),
      windowBytes: this.#limits.windowBytes,
      buffers: this.#buffers,
      onReady: (limits) => {
        if (session.isHeld && choosesAnotherServer(limits)) session.release()
      },
      onRequest: (stream, headers) => {
        if (session.isHeld) session.release()
        this.#onCall(client, stream, headers)
      },
    })
    if (!this.#isReady) session.hold()
    const client = new ClientConnection(session, this.#limits, this.#open)
    this.#all.add(client)
    this.#open.connections.add(client)
    bytes.onClose(() => {
      client.stop()
      this.#all.delete(client)
      this.#open.connections.delete(client)
    })
    session.connection.receive(first)
  }

  /** Shuts down gracefully: each connection closes after its last call. */
  close(): void {
    for (const { session } of this.#all)
      if (session.isHeld) session.destroy()
      else session.close()
    const late = () => {
      for (const { session } of this.#all) session.connection.serveNoMore()
    }
    setTimeout(late, LEARNS_MS_MAX).unref()
  }
}

/**
 * Guesses from its SETTINGS whether a client fails over as soon as a request is rejected. Quorate's
 * clients do, but would wait for seconds on a connection that is held without SETTINGS. They limit
 * the window but not the number of pushed streams, and so does grpc-js, which the first release
 * used. gRPC for Go sets neither limit, and gRPC for Java and C sets both. A client that is
 * misidentified gets an error instead of a held connection.
 */
function choosesAnotherServer(limits: Readonly<Settings> | null): boolean {
  return limits !== null && limits.streamsMax === Number.POSITIVE_INFINITY
}

/** A client's connection. Closed if it misses a ping, or stops reading while memory is short. */
export class ClientConnection implements Stallable {
  readonly session: Session
  /** The last tick of the server's coarse clock at which part of any response was sent. */
  sentAt: number
  readonly #open: OpenCalls
  readonly #timeoutMs: number
  readonly #asks: NodeJS.Timeout
  #deadline: NodeJS.Timeout | null = null
  #drains = 0
  #drainedAt: number

  constructor(session: Session, limits: ServerLimits, open: OpenCalls) {
    this.session = session
    this.#open = open
    this.#timeoutMs = limits.keepaliveTimeoutMs
    this.sentAt = open.tick
    this.#drainedAt = open.tick
    this.#asks = setInterval(() => this.#ask(), limits.keepaliveMs).unref()
  }

  stop(): void {
    clearInterval(this.#asks)
    this.#isAlive()
  }

  endIfStalled({ unread }: StallLimits): void {
    const { isBlocked, drains } = this.session.stream
    if (!isBlocked || drains !== this.#drains) this.#drainedAt = this.#open.tick
    this.#drains = drains
    if (this.#drainedAt <= unread) this.session.destroy()
  }

  /** Sends a ping with a random payload, which a client that does not read cannot guess. */
  #ask(): void {
    if (this.#deadline !== null) return
    const { stream, connection, receivedBytes } = this.session
    const { drains } = stream
    this.#deadline = setTimeout(() => {
      this.#deadline = null
      // Keep the connection of a client that reads or uploads. The ping, or its acknowledgement,
      // may be queued behind much data.
      const isUploading = this.session.receivedBytes - receivedBytes >= PROGRESS_BYTES_MIN
      if (stream.drains === drains && !isUploading) this.session.destroy()
    }, this.#timeoutMs).unref()
    connection.pings.send(randomBytes(PING_BYTES), () => this.#isAlive())
  }

  #isAlive(): void {
    if (this.#deadline !== null) clearTimeout(this.#deadline)
    this.#deadline = null
  }
}
