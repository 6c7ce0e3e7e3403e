/** Implements ByteStream with a Node socket, with or without TLS. */
import type { X509Certificate } from 'node:crypto'
import { writeSync } from 'node:fs'
import { connect, isIP, type LookupFunction, Socket } from 'node:net'
import { messageOf } from '../base/error-code.js'
import type { ByteStream, ConnectedAddress, StreamClock, Target } from './byte-stream.js'
import { SYSTEM_RESOLVER } from './resolver.js'
import { certificateOf } from './tls/acceptor.js'
import { connectTls } from './tls/dial.js'

/**
 * Writes up to this size are copied. Otherwise a connection whose peer does not read would retain a
 * whole output buffer for a few bytes.
 */
const COPIED_BYTES_MAX = 16 * 1024
/** A write over TLS that takes longer than this has probably waited for a full send buffer. */
const TLS_WRITE_MS = 100

/** Whether this is Node itself. Bun and Deno imitate its sockets, but not their descriptors. */
const IS_NODE = !('bun' in process.versions || 'deno' in process.versions)

/** One read buffer that all sockets share. */
const READ_BUFFER = Buffer.allocUnsafeSlow(256 * 1024)
/** A socket yields to the event loop after this many full reads. Node would read 2 MiB first. */
const FULL_READS_MAX = 2

const CLOCK: StreamClock = {
  now: () => performance.now(),
  after: (ms, task) => setTimeout(task, ms).unref(),
}

export function dialSocket(target: Target, onOpen: () => void): ByteStream {
  const { authority, path, tls, avoided = [] } = target
  const at = authority.lastIndexOf(':')
  const host = authority.slice(0, at).replace(/^\[(.*)\]$/, '$1')
  const port = Number(authority.slice(at + 1))
  const to = path === undefined ? { host, port } : { path }
  const withPort = (address: string): string =>
    isIP(address) === 6 ? `[${address}]:${port}` : `${address}:${port}`
  const rank = (address: string): number => avoided.indexOf(withPort(address))
  const lookup: LookupFunction = (name, { all }, done) =>
    SYSTEM_RESOLVER.find(name).then(
      ({ addresses, isStale }) => {
        stream.hasStaleAddress = isStale
        const found = addresses
          .toSorted((a, b) => rank(a) - rank(b))
          .map((address) => ({ address, family: isIP(address) }))
        stream.hasAlternatives = new Set(found.map(({ family }) => family)).size < found.length
        if (all === true) done(null, found)
        else done(null, found[0]?.address ?? '', found[0]?.family)
      },
      (error) => done(error, ''),
    )
  const way = { ...to, ...(IS_NODE ? { lookup } : {}) }
  const socket = socketOrFailure(() =>
    tls === null
      ? connect({ ...way, noDelay: true }, onOpen)
      : connectTls(host, way, tls).once('secureConnect', onOpen),
  )
  const stream = new SocketStream(socket)
  stream.isResolving = path === undefined && isIP(host) === 0
  let since = performance.now()
  socket.once('lookup', () => {
    stream.isResolving = false
    since = performance.now()
  })
  socket.prependOnceListener('connect', () => {
    const { remoteAddress: address } = socket
    if (path !== undefined || address === undefined) return
    stream.reached = { authority: withPort(address), connectMs: performance.now() - since }
  })
  return stream
}

/**
 * Turns an exception of `open` into a closed socket. Node throws for some invalid addresses, but
 * callers expect failures as a `close` event.
 */
function socketOrFailure(open: () => Socket): Socket {
  try {
    return open()
  } catch (error) {
    return new Socket().destroy(new Error(messageOf(error)))
  }
}

/** Returns the remote `address:port`, without the IPv4 prefix `::ffff:` of dual-stack ports. */
export function remoteOf({ remoteAddress, remotePort }: Socket): string {
  if (remoteAddress === undefined) return 'unknown'
  return `${remoteAddress.replace(/^::ffff:(?=[0-9]+\.)/, '')}:${remotePort}`
}

export class SocketStream implements ByteStream {
  readonly clock: StreamClock = CLOCK
  isBlocked = false
  isResolving = false
  hasStaleAddress = false
  hasAlternatives = false
  reached: ConnectedAddress | null = null
  drains = 0
  readonly #socket: Socket
  readonly #isTls: boolean
  #blockedAt = 0
  #error: Error | null = null
  #onDrain: () => void = () => {}

  constructor(socket: Socket) {
    this.#socket = socket
    this.#isTls = 'encrypted' in socket
    socket.on('error', (error) => {
      this.#error = error
    })
  }

  get remote(): string {
    return remoteOf(this.#socket)
  }

  get certificate(): X509Certificate | null {
    return certificateOf(this.#socket)
  }

  get isConnecting(): boolean {
    return this.#socket.connecting
  }

  get isClosed(): boolean {
    return this.#socket.destroyed
  }

  write(all: Buffer): boolean {
    const written = IS_NODE && !this.#isTls ? writeDirectly(this.#socket, all) : 0
    if (written === all.length) return true
    const bytes = all.subarray(written)
    const isCopied = bytes.length <= COPIED_BYTES_MAX
    this.#socket.write(isCopied ? Buffer.from(bytes) : bytes, this.#onWritten)
    this.isBlocked = this.#socket.writableLength > 0
    if (this.isBlocked && this.#isTls) this.#blockedAt = performance.now()
    // With TLS the buffer is free at once: no write was pending, so it is already encrypted.
    return isCopied || !this.isBlocked || this.#isTls
  }

  onData(callback: (bytes: Buffer) => void): void {
    let fullReads = 0
    const read = (bytes: Buffer): void => {
      fullReads = bytes.length < READ_BUFFER.length ? 0 : fullReads + 1
      if (fullReads === FULL_READS_MAX) {
        fullReads = 0
        this.#socket.pause()
        setImmediate(() => this.#socket.resume())
      }
      callback(bytes)
    }
    this.#socket.on('data', read)
    if (IS_NODE && !this.#isTls) readDirectly(this.#socket, read)
  }

  onDrain(callback: () => void): void {
    this.#onDrain = callback
  }

  onClose(callback: (error: Error | null) => void): void {
    this.#socket.once('close', () => callback(this.#error))
  }

  end(): void {
    this.#socket.end()
  }

  destroy(error?: Error): void {
    this.#socket.destroy(error)
  }

  holdProcess(holds: boolean): void {
    if (holds) this.#socket.ref()
    else this.#socket.unref()
  }

  readonly #onWritten = (): void => {
    if (!this.isBlocked || this.#socket.writableLength > 0) return
    // With TLS, count only a slow write as a drain, because every write completes asynchronously.
    if (!this.#isTls || performance.now() - this.#blockedAt > TLS_WRITE_MS) this.drains++
    this.isBlocked = false
    this.#onDrain()
  }
}

/**
 * Writes to the descriptor, bypassing Node's stream, which allocates for each write. Returns the
 * bytes written. Returns 0 without a descriptor (it is internal to Node, and Windows has none) or
 * on an error. Node's stream then writes everything, and reports the error.
 */
function writeDirectly(socket: Socket, bytes: Buffer): number {
  if (!socket.writable || socket.connecting || socket.writableLength > 0) return 0
  const fd = (socket as { _handle?: { fd?: number } })._handle?.fd ?? -1
  try {
    return fd < 0 ? 0 : writeSync(fd, bytes)
  } catch {
    return 0
  }
}

interface ReadingSocket {
  _handle?: { useUserBuffer?(buffer: Buffer): void } | null
  [setting: symbol]: unknown
}

/**
 * Reads into READ_BUFFER, bypassing Node's stream, which allocates 64 KiB for each read. The option
 * `onread` does this, but not for accepted sockets. If Node's internals are not as expected, Node's
 * stream keeps reading. The stream always reports the end and errors.
 */
function readDirectly(socket: Socket, callback: (bytes: Buffer) => void): void {
  const inner = socket as unknown as ReadingSocket
  const symbols = Object.getOwnPropertySymbols(socket)
  const buffer = symbols.find(({ description }) => description === 'kBuffer')
  const onRead = symbols.find(({ description }) => description === 'kBufferCb')
  if (buffer === undefined || onRead === undefined || socket.readableLength > 0) return
  if (inner._handle?.useUserBuffer === undefined) return
  inner[buffer] = READ_BUFFER
  inner[onRead] = (length: number) => callback(READ_BUFFER.subarray(0, length))
  inner._handle.useUserBuffer(READ_BUFFER)
}
