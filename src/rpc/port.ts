/**
 * Serves gRPC and HTTP/1.1 on one TCP port, as etcd's clients expect. The first four bytes show
 * which one it is, and the first byte whether it is TLS. Limits the number of connections, closes
 * sockets that send nothing, and ends the connections that remain after a shutdown.
 */
import { lookup } from 'node:dns/promises'
import { lstat, rm } from 'node:fs/promises'
import {
  createServer as createHttpServer,
  type RequestListener,
  type ServerResponse,
} from 'node:http'
import {
  connect,
  createServer,
  type ListenOptions,
  type Server as NetServer,
  type Socket,
} from 'node:net'
import { systemCode } from '../base/error-code.js'
import type { Port, PortOptions } from './byte-stream.js'
import { Pipeline } from './http/pipeline.js'
import { hasSeveralHosts, useOriginForm } from './http/request-target.js'
import { PREFACE } from './http2/frames.js'
import { SocketStream } from './socket-stream.js'
import { TlsAcceptor } from './tls/acceptor.js'
import type { Listening, Security } from './types.js'

/** Number of bytes needed to distinguish the protocols. */
const SNIFFED_BYTES = 4
const TLS_HANDSHAKE = 0x16
/** Length of the HTTP/2 preface and the header of the first SETTINGS frame. */
const HTTP2_OPENING_BYTES = 24 + 9
/**
 * The listen backlog. The kernel caps it at its own maximum (4,096 on Linux), which Go uses too.
 * Node's default is 511.
 */
const BACKLOG = 65_535

/**
 * Extra connections above the limit, so that a full port still serves health probes. Each must
 * request one of the PROBED pages, and is closed after the response.
 */
export const PROBE_CONNECTIONS_MAX = 16
const PROBED = /^\/(health|livez|readyz|metrics|version)(?![^/?])/

/** The event that open HTTP responses get when the server stops, so that streams can end. */
export const STOPPING_EVENT = Symbol('stopping')

export class SharedPort implements Port {
  readonly #options: PortOptions
  readonly #nets: NetServer[] = []
  readonly #http: ReturnType<typeof createHttpServer> | null
  readonly #tls: TlsAcceptor | null
  readonly #sockets = new Set<Socket>()
  /** Sockets whose protocol is not known yet. */
  readonly #unknown = new Set<Socket>()
  /** Sockets that have sent a whole HTTP/1.1 request head. */
  readonly #spoken = new WeakSet<Socket>()
  /** Idle HTTP/1.1 keep-alive connections, the longest idle first. */
  readonly #idle = new Set<Socket>()
  readonly #responses = new Set<ServerResponse>()
  #address: Listening | null = null
  #isStopping = false

  constructor(options: PortOptions) {
    this.#options = options
    this.#http = options.http1 === null ? null : this.#makeHttp(options.http1)
    const { handshakeMsMax } = options.limits
    const onSecure = (socket: Socket) => this.#await(socket, 'plaintext')
    this.#tls =
      options.tls === null ? null : new TlsAcceptor(options.tls, { handshakeMsMax, onSecure })
  }

  get address(): Listening | null {
    return this.#address
  }

  async listen(name: string, port: number, security: Security): Promise<Listening> {
    // IPv4 is preferred, as in Go, so that clients reach `localhost` at 127.0.0.1.
    const host = (await lookup(name, { order: 'ipv4first' })).address
    const bound = (await this.#bind({ host, port }, security)).address()
    const address = { host, port: bound !== null && typeof bound === 'object' ? bound.port : port }
    this.#address ??= address
    return address
  }

  async listenSocket(path: string, security: Security): Promise<void> {
    if (await isAbandoned(path)) await rm(path, { force: true })
    await this.#bind({ path }, security)
  }

  #bind(where: ListenOptions, security: Security): Promise<NetServer> {
    const net = createServer({ noDelay: true }, (socket) => this.#accept(socket, security))
    return new Promise((resolve, reject) => {
      net.once('error', reject)
      if (this.#options.holdsProcess === false) net.unref()
      // Bind exclusively. In a worker of node:cluster, the primary would otherwise own the port.
      net.listen({ ...where, backlog: BACKLOG, exclusive: true }, () => {
        net.off('error', reject)
        // An accept error (such as EMFILE) loses that connection, but the port stays open.
        net.on('error', () => {})
        this.#nets.push(net)
        resolve(net)
      })
    })
  }

  stopAccepting(): void {
    this.#address = null
    this.#isStopping = true
    for (const net of this.#nets.splice(0)) net.close()
    for (const response of this.#responses) {
      response.shouldKeepAlive = false
      response.emit(STOPPING_EVENT)
    }
    this.#closeIdleHttp()
    for (const socket of this.#unknown) socket.destroy()
    this.#tls?.stop()
  }

  /** Closes the HTTP/1.1 server after the last response, as Node would drop unflushed ones. */
  #closeIdleHttp(): void {
    if (this.#responses.size === 0) this.#http?.close(() => {})
  }

  drained(): Promise<void> {
    if (this.#sockets.size === 0) return Promise.resolve()
    return new Promise((resolve) => {
      for (const socket of this.#sockets)
        socket.once('close', () => {
          if (this.#sockets.size === 0) resolve()
        })
    })
  }

  destroyAll(): void {
    for (const socket of this.#sockets) socket.destroy()
  }

  #makeHttp(handler: RequestListener): ReturnType<typeof createHttpServer> {
    const pipeline = new Pipeline(handler, (socket) => this.#idle.add(socket))
    const http = createHttpServer(
      {
        maxHeaderSize: this.#options.limits.headerBytesMax,
        headersTimeout: this.#options.limits.handshakeMsMax,
        requestTimeout: 30_000,
        // No idle timeout, as in Go: a request that races with the close would fail.
        keepAliveTimeout: 0,
        connectionsCheckingInterval: 1_000,
      },
      (request, response) => {
        const isFirst = !this.#spoken.has(request.socket)
        this.#spoken.add(request.socket)
        this.#idle.delete(request.socket)
        this.#responses.add(response)
        if (this.#isStopping) response.shouldKeepAlive = false
        response.once('close', () => {
          this.#responses.delete(response)
          if (this.#isStopping) this.#closeIdleHttp()
        })
        if (hasSeveralHosts(request)) {
          response.writeHead(400, { connection: 'close' }).end()
          return
        }
        useOriginForm(request)
        if (isFirst && this.#isAboveLimit) {
          if (!PROBED.test(request.url ?? '')) return this.#reject(request.socket)
          response.shouldKeepAlive = false
        }
        pipeline.handle(request, response)
      },
    )
    http.setTimeout(this.#options.limits.stallMsMax, (socket) => {
      if (!this.#idle.has(socket) && pipeline.isStalled(socket)) socket.destroy()
    })
    // Emit `listening`: the HTTP server never listens itself, but checks timeouts only afterwards.
    http.emit('listening')
    // Let clients that half-close after the request get a response. Node's types lack the option.
    return Object.assign(http, { httpAllowHalfOpen: true })
  }

  #accept(socket: Socket, security: Security): void {
    if (this.#sockets.size >= this.#options.limits.connectionsMax) this.#closeLongestIdle()
    const kept = this.#http === null ? 0 : PROBE_CONNECTIONS_MAX
    if (this.#sockets.size >= this.#options.limits.connectionsMax + kept)
      return this.#reject(socket)
    this.#sockets.add(socket)
    if (this.#options.holdsProcess === false) socket.unref()
    socket.on('error', () => {})
    socket.once('close', () => this.#sockets.delete(socket))
    this.#await(socket, security)
  }

  /** Closes the longest idle HTTP/1.1 connection, which never times out, to admit a new one. */
  #closeLongestIdle(): void {
    const [socket] = this.#idle
    if (socket === undefined) return
    this.#idle.delete(socket)
    this.#sockets.delete(socket)
    socket.destroy()
  }

  get #isAboveLimit(): boolean {
    return this.#sockets.size > this.#options.limits.connectionsMax
  }

  #reject(socket: Socket): void {
    socket.destroy()
    this.#options.onRejected()
  }

  /** Detects a new socket's protocol, and closes the socket if its handshake takes too long. */
  #await(socket: Socket, security: Security): void {
    const handshake = setTimeout(() => {
      const whole = this.#spoken.has(socket) || socket.bytesRead >= HTTP2_OPENING_BYTES
      if (!whole || this.#unknown.has(socket)) socket.destroy()
    }, this.#options.limits.handshakeMsMax).unref()
    socket.once('close', () => {
      clearTimeout(handshake)
      this.#idle.delete(socket)
      this.#unknown.delete(socket)
    })
    this.#unknown.add(socket)
    this.#sniff(socket, security)
  }

  #sniff(socket: Socket, security: Security): void {
    let seen: Buffer = Buffer.alloc(0)
    const onData = (data: Buffer): void => {
      seen = seen.length === 0 ? data : Buffer.concat([seen, data])
      if (security !== 'plaintext' && (seen[0] === TLS_HANDSHAKE || security === 'tls')) {
        socket.off('data', onData)
        this.#unknown.delete(socket)
        this.#spoken.add(socket)
        socket.pause()
        socket.unshift(seen)
        this.#tls?.accept(socket)
        return
      }
      const shared = Math.min(seen.length, SNIFFED_BYTES)
      const matches = seen.compare(PREFACE, 0, shared, 0, shared) === 0
      if (matches && shared < SNIFFED_BYTES) return
      socket.off('data', onData)
      this.#unknown.delete(socket)
      if (matches) {
        if (this.#isAboveLimit) this.#reject(socket)
        else this.#options.onHttp2(new SocketStream(socket), seen)
      } else if (this.#http !== null && isLetter(seen[0])) {
        // Put the bytes back, because Node's HTTP parser must read the request from its start.
        socket.pause()
        socket.unshift(seen)
        socket.allowHalfOpen = true
        // Use TCP keepalive, because HTTP/1.1 has no pings to detect a client's failed machine.
        socket.setKeepAlive(true, this.#options.limits.keepaliveMs)
        this.#http.emit('connection', socket)
        socket.resume()
        // Force a read, or Deno may pass new bytes to its parser before those that were put back.
        if ('Deno' in globalThis) socket.read()
      } else {
        // TLS on a plaintext port, or garbage: there is no way to respond.
        socket.destroy()
      }
    }
    socket.on('data', onData)
  }
}

/** Whether the byte is an upper-case letter, with which every HTTP/1.1 method starts. */
function isLetter(byte: number | undefined): boolean {
  return byte !== undefined && byte >= 0x41 && byte <= 0x5a
}

/** Whether the path is a Unix socket without a listener, as a killed process leaves behind. */
async function isAbandoned(path: string): Promise<boolean> {
  if ((await lstat(path).catch(() => null))?.isSocket() !== true) return false
  return await new Promise((resolve) => {
    const probe = connect({ path }, () => {
      probe.destroy()
      resolve(false)
    })
    probe.once('error', (error) => resolve(systemCode(error) === 'ECONNREFUSED'))
  })
}
