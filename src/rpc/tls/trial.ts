/** A TLS handshake in memory, which shows whether two configurations accept each other. */
import { once } from 'node:events'
import { duplexPair } from 'node:stream'
import { connect, createServer, type TLSSocket } from 'node:tls'
import { messageOf, systemCode } from '../../base/error-code.js'
import type { ServerTls } from './acceptor.js'
import type { Credentials } from './credentials.js'
import type { ClientTls } from './dial.js'

export interface TrialFailure {
  /** Whose certificate is rejected. Null if the handshake itself fails. */
  readonly of: 'server' | 'client' | null
  /** OpenSSL's error code, or the result of `Credentials.problemOf` as a sentence. */
  readonly reason: string
}

/** Returns why the two sides would not connect, or null. Names and addresses are not checked. */
export async function tryHandshake(
  port: ServerTls,
  caller: ClientTls,
): Promise<TrialFailure | null> {
  const [near, far] = duplexPair()
  // Neither side rejects the other itself, because Node would close without a reason.
  const server = createServer({
    ...port.credentials.context,
    requestCert: port.clientAuth,
    rejectUnauthorized: false,
  })
  const accepting = new Promise<TLSSocket>((resolve, reject) => {
    server.once('secureConnection', resolve).once('tlsClientError', reject)
  })
  server.emit('connection', far)
  const client = connect({
    ...caller.credentials.context,
    socket: near,
    rejectUnauthorized: false,
    checkServerIdentity: () => undefined,
  }).on('error', () => {})
  try {
    const [accepted] = await Promise.all([accepting, once(client, 'secureConnect')])
    accepted.on('error', () => {})
    const ofServer = caller.skipVerify === true ? null : rejectionOf(client, caller.credentials)
    if (ofServer !== null) return { of: 'server', reason: ofServer }
    const ofClient = port.clientAuth ? rejectionOf(accepted, port.credentials) : null
    return ofClient === null ? null : { of: 'client', reason: ofClient }
  } catch (error) {
    return { of: null, reason: systemCode(error) ?? messageOf(error) }
  } finally {
    for (const stream of [client, near, far]) stream.destroy()
  }
}

function rejectionOf(socket: TLSSocket, credentials: Credentials): string | null {
  if (!socket.authorized) return String(socket.authorizationError)
  const problem = credentials.problemOf(socket)
  return problem === null ? null : `it ${problem}`
}
