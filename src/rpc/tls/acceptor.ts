/**
 * The server's side of TLS. It performs the handshake on accepted sockets and checks the client's
 * certificate.
 */
import type { X509Certificate } from 'node:crypto'
import { Socket } from 'node:net'
import { createServer, type SecureContextOptions, type Server, TLSSocket } from 'node:tls'
import { FairScheduler } from '../fair-scheduler.js'
import { alertOf } from './alerts.js'
import { presentedBy } from './chain.js'
import type { Credentials } from './credentials.js'
import { CLOSED_AT_ONCE } from './dial.js'

export interface ServerTls {
  readonly credentials: Credentials
  /** Whether clients must have a certificate from a trusted authority. */
  readonly clientAuth: boolean
  /**
   * Returns why a client with this certificate is rejected, or null. Called for each connection
   * with a certificate.
   */
  readonly objection?: (
    certificate: X509Certificate,
    remoteAddress: string,
  ) => string | null | Promise<string | null>
  /** Called when a connection is rejected. */
  readonly onRejected?: (reason: string, remoteAddress: string) => void
  /** Called when the client aborts the handshake, perhaps because it rejects our certificate. */
  readonly onRefused?: (reason: string, remoteAddress: string) => void
}

export class TlsAcceptor {
  readonly #tls: ServerTls
  readonly #server: Server
  readonly #onSecure: (socket: TLSSocket) => void
  readonly #handshakeMsMax: number
  /** Handshakes in progress, by the client's address. */
  readonly #handshakes = new Map<
    string | Socket,
    { readonly socket: Socket; readonly timer: NodeJS.Timeout }
  >()
  readonly #scheduler = new FairScheduler()
  #context: SecureContextOptions

  constructor(
    tls: ServerTls,
    {
      handshakeMsMax,
      onSecure,
    }: { readonly handshakeMsMax: number; readonly onSecure: (socket: TLSSocket) => void },
  ) {
    this.#tls = tls
    this.#onSecure = onSecure
    this.#handshakeMsMax = handshakeMsMax
    this.#context = tls.credentials.context
    this.#server = createServer({
      ...this.#context,
      // gRPC clients offer only h2. Curl and browsers offer both, but pages and JSON need HTTP/1.1.
      ALPNProtocols: ['http/1.1', 'h2'],
      requestCert: tls.clientAuth,
      rejectUnauthorized: tls.clientAuth,
    })
    this.#server.on('secureConnection', (socket) => this.#onConnection(socket))
    this.#server.on('tlsClientError', (error, socket) => {
      socket.destroy()
      const code = 'code' in error ? String(error.code) : error.message
      const refusal = code === 'ECONNRESET' ? CLOSED_AT_ONCE : alertOf(code)
      const own = socket.authorizationError ?? null
      if (own !== null || refusal === null) this.#rejected(String(own ?? code), socket)
      else this.#tls.onRefused?.(refusal, remoteAddressOf(socket))
    })
  }

  /**
   * Queues a TLS handshake, which is scheduled fairly between client hosts. Each takes about a
   * millisecond, so a thousand in one event loop turn would make a leader lose its leadership.
   * `socket` must be paused, with the bytes that were read from it back in its buffer.
   */
  accept(socket: Socket): void {
    const address = addressOf(socket)
    const timer = setTimeout(() => socket.destroy(), this.#handshakeMsMax)
    this.#handshakes.set(address, { socket, timer })
    socket.once('close', () => this.#endHandshake(address))
    this.#scheduler.run(socket.remoteAddress ?? socket, () => {
      if (socket.destroyed) return
      // Restart the timeout, or under overload each handshake would start just before it expires.
      timer.refresh()
      this.#begin(socket)
    })
  }

  #begin(socket: Socket): void {
    const { context } = this.#tls.credentials
    if (context !== this.#context) {
      this.#context = context
      this.#server.setSecureContext(context)
    }
    this.#server.emit('connection', socket)
  }

  stop(): void {
    for (const { socket } of this.#handshakes.values()) socket.destroy()
  }

  #endHandshake(address: string | Socket): void {
    clearTimeout(this.#handshakes.get(address)?.timer)
    this.#handshakes.delete(address)
  }

  #onConnection(socket: TLSSocket): void {
    socket.on('error', () => {})
    const certificate = certificateOf(socket)
    if (certificate === null) return this.#settle(null, socket)
    const { credentials, objection } = this.#tls
    const problem = credentials.problemOf(socket)
    if (problem !== null) return this.#reject(`it ${problem}`, socket)
    credentials.closeWhenRevoked(socket)
    const found = objection?.(certificate, socket.remoteAddress ?? '') ?? null
    if (!(found instanceof Promise)) return this.#settle(found, socket)
    found.then(
      (why) => this.#settle(why, socket),
      (error: unknown) => this.#reject(String(error), socket),
    )
  }

  #settle(why: string | null, socket: TLSSocket): void {
    if (why !== null) return this.#reject(why, socket)
    if (socket.destroyed) return
    this.#endHandshake(addressOf(socket))
    this.#onSecure(socket)
  }

  #reject(why: string, socket: TLSSocket): void {
    const subject = certificateOf(socket)?.subject?.replaceAll('\n', ', ') ?? ''
    this.#rejected(`the certificate of ${JSON.stringify(subject)} is not accepted: ${why}`, socket)
    socket.destroy()
  }

  #rejected(reason: string, socket: TLSSocket): void {
    this.#tls.onRejected?.(reason, remoteAddressOf(socket))
  }
}

/** Returns the other side's verified certificate, or null if it has none or none was requested. */
export function certificateOf(socket: Socket): X509Certificate | null {
  if (!(socket instanceof TLSSocket) || !socket.authorized) return null
  return presentedBy(socket)
}

/** Returns a key for a connection: its remote address, or for a Unix socket the socket itself. */
function addressOf(socket: Socket): string | Socket {
  const { remoteAddress, remotePort } = socket
  return remoteAddress === undefined ? acceptedOf(socket) : `${remoteAddress} ${remotePort}`
}

/** Returns the TCP or Unix socket that a TLS socket wraps. Node's types lack this property. */
function acceptedOf(socket: Socket): Socket {
  return '_parent' in socket && socket._parent instanceof Socket ? socket._parent : socket
}

/** Returns the client's address. After a close, only the underlying socket still has it. */
function remoteAddressOf(socket: TLSSocket): string {
  return socket.remoteAddress ?? acceptedOf(socket).remoteAddress ?? 'unknown'
}
