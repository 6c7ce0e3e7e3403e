/** The client's side of TLS. */
import { X509Certificate } from 'node:crypto'
import { isIP, type LookupFunction } from 'node:net'
import { checkServerIdentity, connect, type TLSSocket } from 'node:tls'
import { alertOf } from './alerts.js'
import { Credentials } from './credentials.js'

export interface ClientTls {
  readonly credentials: Credentials
  /** Accepts any certificate. Traffic is encrypted, but the server is not authenticated. */
  readonly skipVerify?: boolean
  /** The expected name in the server's certificate. Default: the host of the endpoint. */
  readonly serverName?: string
  /** Returns why this certificate is not the expected server's, or null. */
  readonly objection?: (certificate: X509Certificate) => string | null
}

/** Returns the default options: no client certificate, and Node's trusted authorities. */
export function defaultTls(): ClientTls {
  return { credentials: new Credentials({}) }
}

/** Where to connect: a TCP port of the host, or the path of a Unix socket. */
interface Way {
  readonly port?: number
  readonly path?: string
  readonly lookup?: LookupFunction
}

/**
 * Opens a connection. The socket emits `secureConnect` when the server is verified and data can be
 * written.
 */
export function connectTls(host: string, way: Way, tls: ClientTls): TLSSocket {
  const { credentials, skipVerify = false, serverName, objection } = tls
  const name = serverName ?? host
  const socket: TLSSocket = connect({
    ...credentials.context,
    host,
    ...way,
    ALPNProtocols: ['h2'],
    ...(isIP(name) === 0 ? { servername: name } : {}),
    rejectUnauthorized: !skipVerify,
    checkServerIdentity: (_, certificate) => {
      const error = checkServerIdentity(name, certificate)
      if (error !== undefined) return error
      const problem = credentials.problemOf(socket)
      if (problem !== null) return new Error(`its certificate ${problem}`)
      if (!skipVerify) credentials.closeWhenRevoked(socket)
      const why = objection?.(new X509Certificate(certificate.raw)) ?? null
      return why === null ? undefined : new Error(why)
    },
  })
  socket.setNoDelay(true)
  return socket
}

const NOT_TRUSTED = 'its certificate is not signed by an authority that we trust'
export const NO_TLS = 'it does not speak TLS'
/**
 * Part of Node's message if the server closes the connection during the handshake. The error's
 * code, ECONNRESET, does not distinguish this case.
 */
export const CLOSED_HANDSHAKE = 'before secure TLS connection'

const REASONS: ReadonlyMap<string, string> = new Map([
  ['DEPTH_ZERO_SELF_SIGNED_CERT', NOT_TRUSTED],
  ['SELF_SIGNED_CERT_IN_CHAIN', NOT_TRUSTED],
  ['UNABLE_TO_VERIFY_LEAF_SIGNATURE', NOT_TRUSTED],
  ['UNABLE_TO_GET_ISSUER_CERT', NOT_TRUSTED],
  ['UNABLE_TO_GET_ISSUER_CERT_LOCALLY', NOT_TRUSTED],
  ['CERT_SIGNATURE_FAILURE', NOT_TRUSTED],
  ['CERT_HAS_EXPIRED', 'its certificate has expired'],
  ['CERT_NOT_YET_VALID', 'its certificate is not valid yet: do the clocks agree?'],
  ['ERR_SSL_WRONG_VERSION_NUMBER', NO_TLS],
  ['ERR_SSL_PACKET_LENGTH_TOO_LONG', NO_TLS],
])

export function reasonOf(code: string): string | null {
  return REASONS.get(code) ?? alertOf(code)
}

/** The error text if the server closes the connection after the TLS handshake, without any data. */
export const CLOSED_AT_ONCE = 'it closed the connection: does it accept our certificate?'
