/** Alerts of TLS (RFC 8446, 6.2): why the other side has ended a handshake. */

const NOT_WANTED = 'it does not accept our certificate'

/** Error texts by the TLS alert's name in OpenSSL. */
const REASONS: ReadonlyMap<string, string> = new Map([
  ['BAD_CERTIFICATE', NOT_WANTED],
  ['UNSUPPORTED_CERTIFICATE', NOT_WANTED],
  ['CERTIFICATE_UNKNOWN', NOT_WANTED],
  ['UNKNOWN_CA', NOT_WANTED],
  ['CERTIFICATE_EXPIRED', 'it does not accept our certificate, which has expired'],
  ['CERTIFICATE_REVOKED', 'it does not accept our certificate, which is revoked'],
  ['CERTIFICATE_REQUIRED', 'it asks for a client certificate'],
  ['HANDSHAKE_FAILURE', 'no certificate, version or cipher suite in common'],
  ['PROTOCOL_VERSION', 'no version of TLS in common'],
])

/** Returns the text for the TLS alert that Node's error code names, or null for other codes. */
export function alertOf(code: string): string | null {
  // The OpenSSL of Node 22 and later says SSL/TLS where that of Node 20 says SSLV3.
  const [, name] = /^ERR_SSL_(?:SSLV3|SSL\/TLS|TLSV13?)_ALERT_(\w+)$/.exec(code) ?? []
  if (name === undefined) return null
  return REASONS.get(name) ?? `it sent the TLS alert "${name.toLowerCase().replaceAll('_', ' ')}"`
}
