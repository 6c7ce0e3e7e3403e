/**
 * Notifies systemd about a service with `Type=notify`, as sd_notify(3) does through the socket in
 * NOTIFY_SOCKET.
 */
import { spawn } from 'node:child_process'
import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import type { Log } from '../../base/log.js'

export interface ServiceManager {
  ready(): void
  stopping(): void
}

type Notify = (state: string) => void

export function serviceManager(log: Log, socket = process.env['NOTIFY_SOCKET']): ServiceManager {
  const notify = socket === undefined || socket === '' ? () => {} : notifierOf(socket, log)
  return { ready: () => notify('READY=1'), stopping: () => notify('STOPPING=1') }
}

/**
 * Prefers a native socket package, since Node has no Unix datagram sockets, and by default systemd
 * accepts notifications only from the main process.
 */
function notifierOf(socket: string, log: Log): Notify {
  const failed = (why: string): void => log.warn({ socket, why }, 'systemd was not notified')
  // Use systemd-notify for an abstract socket (`@...`), which the native package cannot reach.
  return (
    (socket.startsWith('@') ? null : ownNotifier(socket, failed)) ?? byCommand(socket, log, failed)
  )
}

interface Datagrams {
  init(self: Datagrams): void
  sendTo(
    bytes: Buffer,
    offset: number,
    length: number,
    path: string,
    done: (error?: Error) => void,
  ): void
}

/** Returns null if the optional package `node-unix-socket` is not available on this system. */
function ownNotifier(path: string, failed: (why: string) => void): Notify | null {
  let Socket: new (events: object) => Datagrams
  try {
    const require = createRequire(import.meta.url)
    Socket = require(`node-unix-socket-linux-${process.arch}-gnu`).DgramSocketWrap
  } catch {
    return null
  }
  const socket = new Socket({ emit: () => {} })
  socket.init(socket)
  return (state) => {
    const bytes = Buffer.from(state)
    socket.sendTo(bytes, 0, bytes.length, path, (error) => {
      if (error) failed(error.message)
    })
  }
}

function byCommand(socket: string, log: Log, failed: (why: string) => void): Notify {
  log.info(
    { socket },
    'using systemd-notify, which systemd accepts only if the unit has NotifyAccess=all; with the package node-unix-socket the node notifies systemd directly',
  )
  const path = socket.startsWith('@') ? socket : resolve(socket)
  return (state) => {
    const env = { ...process.env, NOTIFY_SOCKET: path }
    const child = spawn('systemd-notify', [state], { stdio: 'ignore', env })
    child.once('error', (error) => failed(error.message))
    child.once('exit', (code) => {
      if (code !== 0) failed(`systemd-notify ended with ${code}`)
    })
  }
}
