/**
 * Serves a node to the other local processes that can read its data directory. They have the same
 * permissions as the node's own process. client/directory.ts is the other end.
 */
import { randomBytes, timingSafeEqual } from 'node:crypto'
import { chmodSync, existsSync } from 'node:fs'
import { createServer as createListener, type Server as Listener, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { messageOf } from '../../base/error-code.js'
import {
  directoryIdOf,
  type OwnSharingInfo,
  SECRET_CHARS,
  type SharingInfo,
  SOCKET_FILE,
  SOCKET_PATH_BYTES_MAX,
  WANTED_FILE,
} from '../../client/holder.js'
import { ByteBudget } from '../../rpc/byte-budget.js'
import type { Port, PortOptions } from '../../rpc/byte-stream.js'
import { CLIENT_PORT_LIMITS, limitsWithin } from '../../rpc/limits.js'
import { createServer } from '../../rpc/server.js'
import { SocketStream } from '../../rpc/socket-stream.js'
import { type CallContext, type Route, type Server, streaming, unary } from '../../rpc/types.js'
import { unlinkIfExists } from '../host/file-names.js'
import type { Node } from '../node.js'
import { clientRoutes } from '../ports/listen.js'
import { BATCH_FORMAT, FIRST_BYTE } from './batch-codec.js'
import { batchReaderOf } from './batch-reader.js'
import { type BatchService, serveBatches } from './batch-socket.js'

const POLL_INTERVAL_MS = 500
/** Time to archive the writes that other processes have made during the shutdown. */
const LAST_UPLOAD_MS_MAX = 2_000
/** Limit on unauthenticated connections. Exceeding it closes the oldest. */
const UNPROVEN_MAX = 64
/**
 * The length to which an abstract socket's name is padded. It is the maximum, because versions of
 * Node pad shorter names differently.
 */
const ABSTRACT_NAME_BYTES = 107

/** Fields that this process always includes when it publishes its socket in the `lock` file. */
type Mark = Pick<SharingInfo, 'isBorrowed'>

/**
 * Serves the node on a local socket until the replica stops. If listening fails, the node still
 * runs, and publishes the reason for the other processes. `options` has the digests of the node's
 * options, which are published too.
 */
export async function serveDirectory(
  node: Node,
  options: Readonly<Record<string, string>>,
  mark: Mark = {},
): Promise<void> {
  if (node.life.hasEnded) return
  const socket = new DirectorySocket(node, options, mark)
  node.life.atEnd('sharing', async () => {
    // The socket has served throughout the shutdown, also after the last upload. A failing archiver
    // has already warned, and must not delay the next process.
    const { archiver } = node.data
    if (archiver === null || archiver.isFailing || !socket.hasServed) return
    socket.close()
    await archiver.drain(LAST_UPLOAD_MS_MAX)
  })
  node.life.atEnd('replica', () => socket.close())
  await socket.open()
}

class DirectorySocket {
  readonly #node: Node
  readonly #dataDir: string
  readonly #options: Readonly<Record<string, string>>
  readonly #mark: Mark
  readonly #secrets = { question: newSecret(), answer: newSecret() }
  readonly #listeners: Listener[] = []
  readonly #unproven = new Set<Socket>()
  readonly #proven = new Set<Socket>()
  #address = ''
  #looks: NodeJS.Timeout | undefined
  /** The gRPC server. It is created for the first client, since most nodes never have one. */
  #served: { readonly server: Server; readonly accept: PortOptions['onHttp2'] } | null = null
  #batches: BatchService | null = null
  #offered: OwnSharingInfo = {}
  #listensInside = false
  #isClosed = false

  constructor(node: Node, options: Readonly<Record<string, string>>, mark: Mark) {
    this.#node = node
    this.#mark = mark
    this.#dataDir = node.config.dataDir
    this.#options = options
  }

  async open(): Promise<void> {
    this.#looks = setInterval(() => this.#look(), POLL_INTERVAL_MS).unref()
    try {
      this.#address = addressOf(this.#dataDir)
      await this.#listen(this.#address)
    } catch {
      return this.#listenInside()
    }
    if (!(await this.#listenIfWanted())) this.#offer()
  }

  get hasServed(): boolean {
    return this.#served !== null
  }

  close(): void {
    if (this.#isClosed) return
    this.#publish({})
    this.#isClosed = true
    clearInterval(this.#looks)
    for (const listener of this.#listeners) listener.close()
    // Close all connections at once, because calls in flight can no longer complete.
    for (const socket of [...this.#unproven, ...this.#proven]) socket.destroy()
    void this.#served?.server.close(0)
  }

  #look(): void {
    const { socket, obstacle, joining = null } = this.#offered
    if (socket !== undefined && joining !== this.#node.status.joining()) this.#offer(obstacle)
    void this.#listenIfWanted()
  }

  async #listenIfWanted(): Promise<boolean> {
    const isWanted = !this.#listensInside && existsSync(join(this.#dataDir, WANTED_FILE))
    if (isWanted) await this.#listenInside()
    return isWanted
  }

  async #listenInside(): Promise<void> {
    this.#listensInside = true
    const path = join(this.#dataDir, SOCKET_FILE)
    try {
      if (Buffer.byteLength(path) > SOCKET_PATH_BYTES_MAX)
        throw new Error(`its path would have more than ${SOCKET_PATH_BYTES_MAX} bytes`)
      await this.#listen(path)
      this.#offer()
    } catch (error) {
      this.#offer(
        `cannot create a socket in it (${messageOf(error)}): move the directory, or run \`quorate serve\` and pass its endpoints`,
      )
    }
  }

  async #listen(address: string): Promise<void> {
    if (this.#isClosed) return
    const isFile = !/^(\0|\\\\\.\\pipe)/.test(address)
    // Remove the socket file that a killed holder may have left.
    if (isFile) unlinkIfExists(address)
    const listener = createListener((socket) => this.#greet(socket)).unref()
    this.#listeners.push(listener)
    await new Promise<void>((resolve, reject) => {
      // Without `exclusive`, the primary of node:cluster would own a worker's socket.
      listener.on('error', reject).on('close', resolve)
      listener.listen({ path: address, exclusive: true }, resolve)
    })
    if (isFile && !this.#isClosed) chmodSync(address, 0o600)
  }

  #offer(obstacle?: string): void {
    const socket = { address: this.#address, ...this.#secrets }
    const joining = this.#node.status.joining() ?? undefined
    this.#publish({ socket, obstacle, joining, batchFormat: BATCH_FORMAT, options: this.#options })
  }

  #publish(offer: OwnSharingInfo): void {
    this.#offered = offer
    if (this.#isClosed) return
    try {
      this.#node.dataDir.lock.publish?.({ ...this.#mark, ...offer })
    } catch (error) {
      this.#node.log.warn({ err: error }, 'other processes cannot find the socket of this node')
    }
  }

  #greet(socket: Socket): void {
    const [oldest] = this.#unproven
    if (this.#unproven.size >= UNPROVEN_MAX && oldest !== undefined) {
      this.#unproven.delete(oldest)
      oldest.destroy()
    }
    this.#unproven.add(socket)
    let heard = Buffer.alloc(0)
    const onData = (bytes: Buffer): void => {
      heard = Buffer.concat([heard, bytes])
      if (heard.length < SECRET_CHARS) return
      const question = Buffer.from(this.#secrets.question)
      if (heard.length > SECRET_CHARS || !timingSafeEqual(heard, question))
        return void socket.destroy()
      this.#unproven.delete(socket)
      this.#proven.add(socket)
      // Wait for data before choosing a protocol. Each client keeps one connection to notice this
      // node's exit, and that connection is idle or carries read batches.
      socket.off('data', onData).once('data', (first) => this.#serve(socket, first))
      socket.write(this.#secrets.answer)
    }
    socket.unref().on('data', onData)
    socket.on('error', () => {})
    socket.once('close', () => {
      this.#unproven.delete(socket)
      this.#proven.delete(socket)
    })
  }

  #serve(socket: Socket, first: Buffer): void {
    if (first[0] === FIRST_BYTE) {
      this.#batches ??= batchServiceOf(this.#node)
      return serveBatches(socket, first, this.#batches)
    }
    this.#served ??= serverOf(this.#node)
    this.#served.accept(new SocketStream(socket), first)
  }
}

function batchServiceOf(node: Node): BatchService {
  const { memory } = node.host
  const { unreadJsonBytesMax } = limitsWithin(CLIENT_PORT_LIMITS, memory.maxBytes)
  return {
    store: batchReaderOf(node),
    unread: new ByteBudget(unreadJsonBytesMax, (bytes) => void memory.isLow(bytes)),
    onError: (error) => node.log.error({ err: error }, 'a read of another process failed'),
  }
}

/** Returns a server without a port, which accepts connections that are already open. */
function serverOf(node: Node): { server: Server; accept: PortOptions['onHttp2'] } {
  const { requests, host, log } = node
  const proof = requests.users?.identity.proofOfProcess() ?? {}
  let accept: PortOptions['onHttp2'] = () => {}
  const openPort = (options: PortOptions): Port => {
    accept = options.onHttp2
    return NO_PORT
  }
  const server = createServer({
    routes: clientRoutes(node, 'own').map((route) => withMetadata(route, proof)),
    limits: {
      ...limitsWithin(CLIENT_PORT_LIMITS, host.memory.maxBytes),
      onReserved: (bytes: number) => void host.memory.isLow(bytes),
    },
    network: { ...host.network, openPort },
    onError: (error, path) => log.error({ err: error, path }, 'a call failed'),
  })
  return { server, accept }
}

const refuse = () => Promise.reject(new Error('this server has no port'))
const NO_PORT: Port = {
  address: null,
  listen: refuse,
  listenSocket: refuse,
  stopAccepting: () => {},
  drained: () => Promise.resolve(),
  destroyAll: () => {},
}

function withMetadata(route: Route, added: Readonly<Record<string, string>>): Route {
  const extended = (call: CallContext): CallContext => ({
    peer: 'this machine',
    path: call.path,
    holdUntilSent: call.holdUntilSent?.bind(call),
    certificate: null,
    get cancelled() {
      return call.cancelled
    },
    metadata: (key) => added[key] ?? call.metadata(key),
    remainingMs: () => call.remainingMs(),
    onCancelled: (callback) => call.onCancelled(callback),
    yieldTurn: () => call.yieldTurn(),
    setTrailer: (key, value) => call.setTrailer(key, value),
  })
  return route.kind === 'unary'
    ? unary(route.method, (request, call) => route.handler(request, extended(call)))
    : streaming(route.method, (stream, call) => route.handler(stream, extended(call)))
}

/**
 * Returns a socket address outside the data directory, whose path may be too long for a socket, or
 * whose file system may not support one.
 */
function addressOf(dataDir: string): string {
  const name = `quorate-${newSecret()}`
  if (process.platform === 'linux') return `\0${name.padEnd(ABSTRACT_NAME_BYTES, '-')}`
  if (process.platform === 'win32') return `\\\\.\\pipe\\${name}`
  const path = join(tmpdir(), `quorate-${directoryIdOf(dataDir)}.sock`)
  if (Buffer.byteLength(path) > SOCKET_PATH_BYTES_MAX) throw new Error(`${path} is too long`)
  return path
}

function newSecret(): string {
  return randomBytes(SECRET_CHARS / 2).toString('hex')
}
