/** Determines the certificates of a node's ports. */
import { join } from 'node:path'
import type { ListenAddress, PeerTlsConfig, TlsConfig, TlsRules } from '../../node/config.js'
import { isWildcard } from '../../node/host/addresses.js'
import { ciphersOf, TLS_VERSIONS } from '../../rpc/tls/ciphers.js'
import { usageError } from '../errors.js'
import { settingOf, type Values } from './values.js'

type Where = (name: string) => string

const DAYS_PER_YEAR = 365

export interface ListenAddresses {
  readonly clients: readonly ListenAddress[]
  readonly peers: readonly ListenAddress[]
  readonly metrics: readonly ListenAddress[]
  /** The node's data directory, which contains self-signed certificates. */
  readonly dataDir?: string
}

interface TlsOfPorts {
  readonly tls?: TlsConfig
  readonly peerTls?: PeerTlsConfig
  readonly warnings: readonly string[]
}

/** Returns the TLS configurations of the client and peer ports, and warnings. Throws CliError. */
export function tlsOf(values: Values, listened: ListenAddresses, where: Where): TlsOfPorts {
  const warnings: string[] = []
  const rules = rulesOf(values, where)
  const ports = [
    ['cert-file', 'auto-tls', 'listen-client-urls', [...listened.clients, ...listened.metrics]],
    ['peer-cert-file', 'peer-auto-tls', 'listen-peer-urls', listened.peers],
  ] as const
  const clients = clientTls(values, rules) ?? selfSigned(values, 'auto-tls', rules, listened)
  const signedPeers = peerTls(values, rules, where)
  const ownPeers = selfSigned(values, 'peer-auto-tls', rules, listened)
  const peers =
    signedPeers ??
    (ownPeers === null ? null : { ...ownPeers, skipVerify: true, skipAddressCheck: true })
  for (const [certificate, auto, urls, addresses] of ports) {
    const tls = certificate === 'cert-file' ? clients : peers
    const secure = addresses.filter(isSecure)
    const isNamed = values[certificate] !== undefined
    const idle = isNamed ? undefined : DEMANDS[certificate].find((flag) => isAsked(values[flag]))
    if (isNamed && values[auto] === true)
      warnings.push(`${where(auto)} has no effect: --${certificate} names a certificate`)
    if (idle !== undefined) {
      const problem = `${where(idle)}: certificates are not requested without --${certificate}`
      if (values.insecure !== true) throw usageError(problem)
      warnings.push(problem)
    }
    if (tls === null && certificate === 'cert-file' && listened.metrics.some(isSecure))
      throw usageError(
        `${where('listen-metrics-urls')}: client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url`,
      )
    if (tls === null && secure.length > 0)
      throw usageError(`${where(urls)}: https:// needs a certificate: --${certificate} is missing`)
    if (tls !== null && secure.length === 0)
      warnings.push(
        `${where(isNamed ? certificate : auto)} has no effect: no address in --${urls} has https://`,
      )
  }
  return {
    ...(clients === null ? {} : { tls: clients }),
    ...(peers === null ? {} : { peerTls: peers }),
    warnings,
  }
}

/** The flags that restrict who may connect, grouped by the certificate flag that they require. */
const DEMANDS = {
  'cert-file': [
    'trusted-ca-file',
    'client-cert-auth',
    'client-cert-allowed-cn',
    'client-cert-allowed-hostname',
    'client-crl-file',
  ],
  'peer-cert-file': [
    'peer-trusted-ca-file',
    'peer-client-cert-auth',
    'peer-cert-allowed-cn',
    'peer-cert-allowed-hostname',
    'peer-crl-file',
  ],
} as const satisfies Record<string, readonly (keyof Values)[]>

function isAsked(value: unknown): boolean {
  return value !== undefined && value !== false
}

function isSecure(address: ListenAddress): boolean {
  return address.secure === true
}

/** Returns the TLS configuration for `--auto-tls` or `--peer-auto-tls`, with etcd's file paths. */
function selfSigned(
  values: Values,
  flag: 'auto-tls' | 'peer-auto-tls',
  rules: TlsRules,
  { clients, peers, dataDir }: ListenAddresses,
): TlsConfig | null {
  if (values[flag] !== true || dataDir === undefined) return null
  const port = flag === 'auto-tls' ? 'client' : 'peer'
  const listened = (port === 'client' ? clients : peers).flatMap((one) =>
    'host' in one && !isWildcard(one.host) ? [one.host] : [],
  )
  return {
    certFile: join(dataDir, 'fixtures', port, 'cert.pem'),
    keyFile: join(dataDir, 'fixtures', port, 'key.pem'),
    clientAuth: false,
    allowedNames: [],
    allowedHosts: [],
    rules,
    selfSigned: {
      hosts: [...new Set([...listened, 'localhost', '127.0.0.1', '::1'])],
      days: DAYS_PER_YEAR * settingOf(values, 'self-signed-cert-validity'),
    },
  }
}

/** Returns a certificate and its key, or null if there is no certificate. */
function pairOf(
  values: Values,
  certificate: 'cert-file' | 'peer-cert-file',
  key: 'key-file' | 'peer-key-file',
): { readonly certFile: string; readonly keyFile: string } | null {
  const certFile = values[certificate]
  const keyFile = values[key]
  if (certFile === undefined) return null
  if (keyFile === undefined)
    throw usageError(`--${key} is missing: the private key of the certificate in ${certFile}`)
  return { certFile, keyFile }
}

/** The client certificate for connecting to other members, if it differs from the port's. */
function shownPairOf(
  values: Values,
  certificate: 'client-cert-file' | 'peer-client-cert-file',
  key: 'client-key-file' | 'peer-client-key-file',
): Pick<TlsConfig, 'clientCertFile' | 'clientKeyFile'> {
  const clientCertFile = values[certificate]
  const clientKeyFile = values[key]
  if (clientCertFile !== undefined && clientKeyFile !== undefined)
    return { clientCertFile, clientKeyFile }
  if (clientCertFile === clientKeyFile) return {}
  throw usageError(`--${certificate} and --${key}: one of them is missing`)
}

function clientTls(values: Values, rules: TlsRules): TlsConfig | null {
  const pair = pairOf(values, 'cert-file', 'key-file')
  if (pair === null) return null
  const trustedCaFile = values['trusted-ca-file']
  const crlFile = values['client-crl-file']
  const allowedNames = values['client-cert-allowed-cn'] ?? []
  const allowedHosts = values['client-cert-allowed-hostname'] ?? []
  const isRestricted = allowedNames.length + allowedHosts.length > 0
  return {
    ...pair,
    ...shownPairOf(values, 'client-cert-file', 'client-key-file'),
    ...(trustedCaFile === undefined ? {} : { trustedCaFile }),
    ...(crlFile === undefined ? {} : { crlFile }),
    clientAuth: values['client-cert-auth'] === true || trustedCaFile !== undefined || isRestricted,
    ...(values['client-cert-auth'] === true ? { namesUsers: true } : {}),
    allowedNames,
    allowedHosts,
    rules,
  }
}

function peerTls(values: Values, rules: TlsRules, where: Where): PeerTlsConfig | null {
  const pair = pairOf(values, 'peer-cert-file', 'peer-key-file')
  if (pair === null) return null
  const trustedCaFile = values['peer-trusted-ca-file']
  const crlFile = values['peer-crl-file']
  const allowedNames = values['peer-cert-allowed-cn'] ?? []
  const allowedHosts = values['peer-cert-allowed-hostname'] ?? []
  if (allowedNames.length > 0 && allowedHosts.length > 0)
    throw usageError(
      `${where('peer-cert-allowed-cn')}: cannot be combined with --peer-cert-allowed-hostname`,
    )
  const isRestricted = allowedNames.length + allowedHosts.length > 0
  return {
    ...pair,
    ...shownPairOf(values, 'peer-client-cert-file', 'peer-client-key-file'),
    ...(trustedCaFile === undefined ? {} : { trustedCaFile }),
    ...(crlFile === undefined ? {} : { crlFile }),
    clientAuth:
      values['peer-client-cert-auth'] === true || trustedCaFile !== undefined || isRestricted,
    allowedNames,
    allowedHosts,
    rules,
    skipVerify: false,
    skipAddressCheck: values['peer-skip-client-san-verification'] ?? false,
  }
}

function rulesOf(values: Values, where: Where): TlsRules {
  const minVersion = TLS_VERSIONS.get(settingOf(values, 'tls-min-version')) ?? 'TLSv1.2'
  const maxVersion = TLS_VERSIONS.get(settingOf(values, 'tls-max-version')) ?? 'TLSv1.3'
  if (minVersion > maxVersion)
    throw usageError(`${where('tls-max-version')}: must not be lower than --tls-min-version`)
  const suites = values['cipher-suites'] ?? []
  if (suites.length === 0) return { minVersion, maxVersion }
  if (minVersion === 'TLSv1.3')
    throw usageError(`${where('cipher-suites')}: TLS 1.3 cipher suites are not configurable`)
  return { minVersion, maxVersion, ciphers: ciphersOf(suites) ?? '' }
}

export function missingFlags(values: Values, flags: readonly (keyof Values)[]): string[] {
  return flags.filter((flag) => values[flag] === undefined).map((flag) => `--${flag}`)
}
