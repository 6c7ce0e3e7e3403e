/** The TLS settings of a node's ports, and of its connections to other members. */
import type { X509Certificate } from 'node:crypto'
import { type Log, SILENT } from '../../base/log.js'
import { holdersIn } from '../../crypto/certificate-names.js'
import { NodeError } from '../../replica/errors.js'
import type { ServerTls } from '../../rpc/tls/acceptor.js'
import { SERVER_AUTH } from '../../rpc/tls/chain.js'
import {
  type CertificateValidity,
  Credentials,
  type CredentialsEvents,
  type CredentialsOptions,
  foreignListsOf,
  foreignListText,
} from '../../rpc/tls/credentials.js'
import type { ClientTls } from '../../rpc/tls/dial.js'
import { addressProblem, commonNameOf, isValidForHost } from '../../rpc/tls/names.js'
import { TlsError } from '../../rpc/tls/pem.js'
import type { PeerTlsConfig, TlsConfig } from '../config.js'

const USAGE = 2
const DAY_MS = 86_400_000
/** A node warns this many days before a certificate expires. */
const WARN_DAYS = 30
/**
 * A short-lived certificate causes a warning only once this fraction of its lifetime is left,
 * because tools renew it when a third is left.
 */
const WARN_SHARE = 1 / 4
/** Interval at which failed handshakes are logged together. */
const HANDSHAKE_LOG_MS = 1_000

export interface NodeTls {
  /** Null if the port only accepts plaintext. */
  readonly clientPort: ServerTls | null
  readonly peerPort: ServerTls | null
  /** For connections to peers. Null if the default TLS settings apply. */
  readonly toPeers: ClientTls | null
  /** For connections to the client ports of other members. */
  readonly toClientPorts: ClientTls | null
  /** Returns the certificate that expires first in each file. */
  expiries(): readonly CertificateValidity[]
  /** Returns the files with a revocation list whose issuer is unknown. */
  foreignLists(): readonly string[]
}

/**
 * Loads the node's certificates. If `closed` is given, logs daily until then which certificates
 * have expired or soon will. Throws NodeError.
 */
export function openTls(
  { tls, peerTls }: { readonly tls?: TlsConfig; readonly peerTls?: PeerTlsConfig },
  log: Log,
  closed?: Promise<void>,
): NodeTls {
  const opened: Credentials[] = []
  const foreignLists = () => foreignListsOf(opened)
  const foreignList = (list: string): void => {
    if (foreignLists().includes(list)) log.warn({ list }, foreignListText(list))
  }
  const open = (options: CredentialsOptions): Credentials => {
    const credentials = openCredentials(options, log, { foreignList })
    opened.push(credentials)
    return credentials
  }
  const clientPort = tls === undefined ? null : portOf(tls, open, 'client', log)
  const peers =
    peerTls === undefined ? { peerPort: null, toPeers: null } : peersOf(peerTls, open, log)
  const expiries = () => firstOfEach(opened.flatMap((one) => one.expiries))
  if (closed !== undefined && opened.length > 0) logExpiries(expiries, log, closed)
  return {
    clientPort,
    ...peers,
    toClientPorts: tls === undefined ? peers.toPeers : toClientPorts(tls, peerTls),
    expiries,
    foreignLists,
  }
}

type Open = (options: CredentialsOptions) => Credentials

/** Loads certificate files, and logs when they are reloaded. Throws NodeError. */
function openCredentials(
  options: CredentialsOptions,
  log: Log,
  events: CredentialsEvents = {},
): Credentials {
  const file = options.cert !== undefined && 'file' in options.cert ? options.cert.file : ''
  try {
    return new Credentials(options, {
      damaged: (reason) =>
        log.error({ reason }, 'the new certificates cannot be used; the old ones stay in use'),
      renewed: () => log.info({ file }, 'reloaded the certificates'),
      ...events,
    })
  } catch (error) {
    if (error instanceof TlsError) throw new NodeError(USAGE, error.message)
    throw error
  }
}

function portOf(tls: TlsConfig, open: Open, port: string, log: Log): ServerTls {
  const { certFile, keyFile, trustedCaFile, crlFile, rules } = tls
  const credentials = open({ ...filesOf({ certFile, keyFile, trustedCaFile, crlFile }), ...rules })
  if (credentials.certificate?.keyUsage?.includes(SERVER_AUTH) === false)
    log.warn(
      { port, certificate: certFile },
      'clients will reject this certificate: it is not for a server',
    )
  return {
    credentials,
    clientAuth: tls.clientAuth,
    objection: (certificate) => nameProblem(tls, certificate),
    onRejected: handshakeLog(port, log, 'rejected'),
    onRefused: handshakeLog(port, log, 'refused'),
  }
}

function peersOf(tls: PeerTlsConfig, open: Open, log: Log) {
  const port = portOf(tls, open, 'peer', log)
  const names = port.credentials.certificate?.subjectAltName
  if (tls.clientAuth && holdersIn(names).length === 0)
    log.info(
      { certificate: tls.certFile },
      'the certificate names no member, so it does not tell members apart',
    )
  const { trustedCaFile, crlFile, rules } = tls
  const peerPort: ServerTls = {
    ...port,
    objection: async (certificate, remoteAddress) =>
      nameProblem(tls, certificate) ??
      // A peer on a Unix socket has no address.
      (tls.skipAddressCheck || remoteAddress === ''
        ? null
        : await addressProblem(certificate, remoteAddress)),
  }
  const toPeers: ClientTls = {
    // Check the list here too, or a leader would connect to a revoked member and send it the log.
    credentials: open({ ...filesOf({ ...shownFiles(tls), trustedCaFile, crlFile }), ...rules }),
    skipVerify: tls.skipVerify,
    objection: (certificate) => nameProblem(tls, certificate),
  }
  return { peerPort, toPeers }
}

/**
 * Returns the TLS settings for calling other members' client ports. It logs no reloads, because
 * this node's ports use the same files and already log them.
 */
function toClientPorts(tls: TlsConfig, peerTls: PeerTlsConfig | undefined): ClientTls {
  const trustedCaFile = tls.trustedCaFile ?? peerTls?.trustedCaFile
  const files = filesOf({ ...shownFiles(tls), trustedCaFile })
  // A member's certificate may be in the list of either port.
  const crl = [...new Set([tls.crlFile, peerTls?.crlFile])].flatMap((file) =>
    file === undefined ? [] : [{ file }],
  )
  return {
    credentials: openCredentials({ ...files, crl, ...tls.rules }, SILENT),
    skipVerify: tls.selfSigned !== undefined,
  }
}

function shownFiles({ certFile, keyFile, clientCertFile, clientKeyFile }: TlsConfig) {
  return clientCertFile === undefined
    ? { certFile, keyFile }
    : { certFile: clientCertFile, keyFile: clientKeyFile }
}

function filesOf(files: {
  readonly certFile?: string | undefined
  readonly keyFile?: string | undefined
  readonly trustedCaFile?: string | undefined
  readonly crlFile?: string | undefined
}): CredentialsOptions {
  const { certFile, keyFile, trustedCaFile, crlFile } = files
  return {
    ...(certFile === undefined ? {} : { cert: { file: certFile } }),
    ...(keyFile === undefined ? {} : { key: { file: keyFile } }),
    ...(trustedCaFile === undefined ? {} : { ca: { file: trustedCaFile } }),
    ...(crlFile === undefined ? {} : { crl: { file: crlFile } }),
  }
}

/** Returns why the certificate's name is not permitted, or null. */
function nameProblem(
  { allowedNames, allowedHosts }: TlsConfig,
  certificate: X509Certificate,
): string | null {
  const name = commonNameOf(certificate)
  if (allowedNames.length > 0 && !allowedNames.includes(name))
    return `its common name is not one of ${allowedNames.join(', ')}`
  if (allowedHosts.length > 0 && !allowedHosts.some((host) => isValidForHost(certificate, host)))
    return `it is valid for none of ${allowedHosts.join(', ')}`
  return null
}

const FAILED_HANDSHAKES = {
  rejected: 'rejected a TLS connection',
  refused: 'the other side refused a TLS connection',
} as const

function handshakeLog(
  port: string,
  log: Log,
  kind: keyof typeof FAILED_HANDSHAKES,
): (reason: string, remoteAddress: string) => void {
  let quietUntil = 0
  let count = 0
  return (reason, remoteAddress) => {
    count++
    if (performance.now() < quietUntil) return
    quietUntil = performance.now() + HANDSHAKE_LOG_MS
    log.warn({ port, remoteAddress, reason, [kind]: count }, FAILED_HANDSHAKES[kind])
    count = 0
  }
}

function firstOfEach(expiries: readonly CertificateValidity[]): readonly CertificateValidity[] {
  const first = new Map<string, CertificateValidity>()
  for (const one of expiries) {
    const known = first.get(one.name)
    if (known === undefined || one.endsAt < known.endsAt) first.set(one.name, one)
  }
  return [...first.values()]
}

export function daysLeft({ endsAt }: CertificateValidity): number {
  return (endsAt.getTime() - Date.now()) / DAY_MS
}

/** Returns when the first certificate expires (ms since 1970), or null. */
export function earliestExpiry(expiries: readonly CertificateValidity[]): number | null {
  return expiries.length === 0 ? null : Math.min(...expiries.map(({ endsAt }) => endsAt.getTime()))
}

function logExpiries(
  expiries: () => readonly CertificateValidity[],
  log: Log,
  closed: Promise<void>,
): void {
  const look = (): void => {
    for (const one of expiries().filter(expiresSoon))
      log.warn({ certificate: one.name, endsAt: one.endsAt }, expiryText(one))
  }
  look()
  const timer = setInterval(look, DAY_MS).unref()
  const stop = () => clearInterval(timer)
  closed.then(stop, stop)
}

export function expiryWarnings(expiries: readonly CertificateValidity[]): string[] {
  return expiries.filter(expiresSoon).map(expiryText)
}

export function expiresSoon(one: CertificateValidity): boolean {
  const lifeDays = (one.endsAt.getTime() - one.beginsAt.getTime()) / DAY_MS
  return daysLeft(one) < Math.min(WARN_DAYS, WARN_SHARE * lifeDays)
}

export function expiryText(one: CertificateValidity): string {
  const days = Math.floor(daysLeft(one))
  const when = days < 0 ? 'has expired' : days === 0 ? 'expires today' : `expires in ${days} days`
  return `the certificate ${one.name} ${when}`
}
