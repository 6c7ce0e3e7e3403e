/** Connects to the node of a data directory, through the lock holder's socket (holder.ts). */
import { writeFileSync } from 'node:fs'
import { connect, type Socket as NetSocket } from 'node:net'
import { join } from 'node:path'
import type { Network } from '../rpc/byte-stream.js'
import { SocketStream } from '../rpc/socket-stream.js'
import { dialEndpoint } from './dial.js'
import {
  type Holder,
  type HolderSocket,
  readHolder,
  SECRET_CHARS,
  SOCKET_FILE,
  SOCKET_PATH_BYTES_MAX,
  WANTED_FILE,
} from './holder.js'
import type { Dial } from './options.js'
import { unrefNetwork } from './unref-network.js'

/**
 * A connection to the process that holds a data directory's lock. Neither the connection nor its
 * calls keep this process alive.
 */
export interface DirectoryConnection {
  readonly holder: Holder
  /** Options for `new EtcdClient` or `new Client`. Such a client needs no login. */
  readonly clientOptions: { readonly endpoints: readonly string[]; readonly dial: Dial }
  readonly network: Pick<Network, 'dial'>
  /** An idle socket, whose closing resolves `closed`. Nothing is sent on it after the handshake. */
  readonly socket: NetSocket
  /** Resolves when the holder's node has stopped, and after `close`. */
  readonly closed: Promise<void>
  close(): void
}

/**
 * Connects to the directory's node. Null if no process serves it, or the signal is aborted. It
 * waits while the holder is frozen. Throws an fs error if this user may not read the directory.
 */
export async function connectToDirectory(
  dataDir: string,
  signal?: AbortSignal,
): Promise<DirectoryConnection | null> {
  const holder = readHolder(dataDir)
  const offered = holder?.offer?.socket
  if (holder === null || offered === undefined) return null
  const inside = join(dataDir, SOCKET_FILE)
  const fits = Buffer.byteLength(inside) <= SOCKET_PATH_BYTES_MAX
  for (const address of fits ? [offered.address, inside] : [offered.address]) {
    const socket = { ...offered, address }
    const idle = await greeted(socket, signal)
    if (idle === null) continue
    const network = unrefNetwork((_target, onOpen) => new SocketStream(greet(socket, onOpen)))
    return {
      holder,
      network,
      socket: idle,
      clientOptions: { endpoints: [endpointOf(dataDir)], dial: dialOn(network) },
      closed: new Promise((resolve) => idle.once('close', () => resolve())),
      close: () => idle.destroy(),
    }
  }
  return null
}

/**
 * Asks the directory's lock holder to listen on SOCKET_FILE too, e.g. so that other containers can
 * connect. Throws fs errors.
 */
export function askForSocketFile(dataDir: string): void {
  writeFileSync(join(dataDir, WANTED_FILE), '', { mode: 0o600 })
}

/** Returns the directory as an endpoint name for error messages, without commas (a separator). */
export function endpointOf(dataDir: string): string {
  return `unix://${dataDir.replaceAll(',', ' ').trimEnd()}`
}

function dialOn(network: Pick<Network, 'dial'>): Dial {
  return (endpoint) => dialEndpoint(endpoint, { network })
}

function greeted(socket: HolderSocket, signal: AbortSignal | undefined): Promise<NetSocket | null> {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve(null)
    const abort = (): void => void connection.destroy()
    const end = (result: NetSocket | null): void => {
      signal?.removeEventListener('abort', abort)
      resolve(result)
    }
    const connection: NetSocket = greet(socket, () => end(connection))
    connection.unref().once('close', () => end(null))
    signal?.addEventListener('abort', abort)
  })
}

/**
 * Connects to the lock holder's socket, sends the client's secret and checks the holder's. The
 * holder then sends nothing until it gets a request.
 */
function greet({ address, question, answer }: HolderSocket, onProven: () => void): NetSocket {
  const connection = connect({ path: address }, () => connection.write(question))
  let heard = ''
  const onData = (bytes: Buffer): void => {
    heard += bytes.toString('latin1')
    if (heard.length < SECRET_CHARS) return
    connection.off('data', onData)
    if (heard === answer) onProven()
    else connection.destroy()
  }
  return connection.on('data', onData).on('error', () => {})
}
