/** Reads the certificates and keys that an application passes to its client. */
import { AS_WARNINGS, Credentials } from '../rpc/tls/credentials.js'
import type { ClientTls } from '../rpc/tls/dial.js'
import { type Pem, TlsError } from '../rpc/tls/pem.js'
import { ClientError } from './errors.js'

/**
 * A client's certificates and keys. Each is a PEM string, or a file that is read again when it
 * changes. Endpoints without a scheme use TLS.
 *
 *     const tls = { caFile: 'ca.crt', certFile: 'alice.crt', keyFile: 'alice.tls.key' }
 *     const client = new Client({ endpoints: ['n1:2379'], tls })
 */
export interface TlsOptions {
  /** Certificate authorities to trust. Default: Node's. */
  readonly ca?: string | Uint8Array
  /** The file with the authorities, if `ca` is not given. */
  readonly caFile?: string
  /** The client's certificate, if the server requires one. It needs `key` or `keyFile`. */
  readonly cert?: string | Uint8Array
  /** The file with the certificate, if `cert` is not given. */
  readonly certFile?: string
  /** The private key of the client's certificate. */
  readonly key?: string | Uint8Array
  /** The file with the private key, if `key` is not given. */
  readonly keyFile?: string
  /** Revocation lists in PEM or DER. The client rejects the servers that they revoke. */
  readonly crl?: string | Uint8Array
  /**
   * The file with the revocation lists, if `crl` is not given. If `caFile` has a CA of
   * `quorate pki`, the client also reads the `ca.crl` beside it.
   */
  readonly crlFile?: string
  /** The name expected in the server's certificate. Default: the endpoint's host. */
  readonly serverName?: string
  /** Accepts any certificate. For tests only: an impostor could read all traffic. */
  readonly insecureSkipVerify?: boolean
}

/** Loads and validates the certificates and keys. Throws ClientError (InvalidRequest). */
export function clientTls(options: TlsOptions): ClientTls {
  const { serverName, insecureSkipVerify: skipVerify = false } = options
  const ca = pemOf(options.ca, options.caFile)
  const cert = pemOf(options.cert, options.certFile)
  const key = pemOf(options.key, options.keyFile)
  const crl = pemOf(options.crl, options.crlFile)
  if ((cert === null) !== (key === null))
    throw new ClientError('InvalidRequest', 'tls: a certificate and its key must be given together')
  try {
    const credentials = new Credentials(
      {
        ...(ca === null ? {} : { ca }),
        ...(cert === null ? {} : { cert }),
        ...(key === null ? {} : { key }),
        ...(crl === null ? {} : { crl }),
      },
      AS_WARNINGS,
    )
    return { credentials, skipVerify, ...(serverName === undefined ? {} : { serverName }) }
  } catch (error) {
    if (error instanceof TlsError) throw new ClientError('InvalidRequest', error.message)
    throw error
  }
}

function pemOf(text: string | Uint8Array | undefined, file: string | undefined): Pem | null {
  if (text !== undefined) return { text }
  return file === undefined ? null : { file }
}
