/** `gateway`: serves etcd's API for a PBFT cluster without trusting a single replica. */
import { equalBytes } from '../../base/bytes.js'
import { parseEndpoints } from '../../client/endpoints.js'
import type { TlsOptions } from '../../client/tls.js'
import type { Signer } from '../../consensus/authentication/suite.js'
import type { ClusterKeys } from '../../crypto/cluster-file.js'
import type { Address, TlsConfig } from '../../node/config.js'
import type { GatewayConfig } from '../../node/gateway/config.js'
import { checkExposure } from '../../node/rules/ports.js'
import { checkKey, clusterOf, type KeyFlag, signerOf } from '../cluster-keys.js'
import { complain, usageError } from '../errors.js'
import { parseUrl } from '../parse/urls.js'
import { installStopHandlers } from '../process.js'
import { openLog } from '../serve/log/open-log.js'
import { missingFlags, tlsOf } from '../serve/tls.js'

/** Bounds of `--watch-interval`. Each poll for changes goes through consensus like a command. */
const WATCH_MS_MIN = 10
const WATCH_MS_MAX = 60_000

export interface GatewayFlags {
  readonly clusterFile?: string
  readonly signingKeyFile?: string
  /** The key of `clientCertFile`. */
  readonly clientKeyFile?: string
  readonly clientCertFile?: string
  readonly cacert?: string
  readonly crlFile?: string
  readonly certFile?: string
  readonly keyFile?: string
  readonly trustedCaFile?: string
  readonly clientCrlFile?: string
  readonly listen: string
  readonly endpoints?: string
  /** The timeout of each request (ms). */
  readonly commandTimeout: number
  /** The timeout for connecting to a replica (ms). */
  readonly dialTimeout: number
  /** The interval at which watches poll for changes (ms). */
  readonly watchInterval: number
  readonly hostWhitelist?: string
  readonly cors?: string
  readonly insecure?: boolean
}

export async function gateway(flags: GatewayFlags): Promise<void> {
  const config = toGatewayConfig(flags)
  const log = openLog({ node: 'gateway' })
  const stop = installStopHandlers(log)
  const { Gateway } = await import('../../node/gateway/gateway.js')
  const running = await Gateway.start(config, log)
  log.info({ client: running.endpoint, replicas: config.endpoints }, 'listening')
  stop.ready()
  stop.whenAsked(() => running.close())
  await running.closed
  log.info({}, 'stopped')
}

/** Throws CliError for the first invalid flag. */
export function toGatewayConfig(flags: GatewayFlags): GatewayConfig {
  const { clusterFile, signingKeyFile } = flags
  if (clusterFile === undefined)
    throw usageError(
      '--cluster-file: missing; expected the file that `quorate pki` wrote, or cluster.json of `quorate dev --protocol pbft`',
    )
  const replicaTls = replicaTlsOf(flags)
  if (signingKeyFile === undefined)
    throw usageError(
      '--signing-key-file: missing; expected the private key of a client, as `quorate pki --clients` writes it',
    )
  const { watchInterval: watchMs } = flags
  if (watchMs < WATCH_MS_MIN || watchMs > WATCH_MS_MAX)
    throw usageError(
      `--watch-interval: expected ${WATCH_MS_MIN} ms to ${WATCH_MS_MAX / 1_000} s, got ${watchMs} ms`,
    )
  const listen = listenOf(flags.listen, flags.certFile !== undefined)
  const key = { flag: '--signing-key-file', file: signingKeyFile }
  const cluster = clusterOf(clusterFile)
  const signer = signerOf(key)
  checkIsNoReplica(signer, key, cluster)
  checkKey(signer, key, { cluster, clusterFile })
  return {
    listen,
    cluster,
    signer,
    endpoints: endpointsOf(flags.endpoints, { cluster, clusterFile }, replicaTls !== null),
    ...portTlsOf(flags, listen),
    ...(replicaTls === null ? {} : { replicaTls }),
    http: { hosts: listOf(flags.hostWhitelist), origins: listOf(flags.cors) },
    commandTimeoutMs: flags.commandTimeout,
    dialTimeoutMs: flags.dialTimeout,
    watchMs,
  }
}

/** Returns the TLS configuration of the gateway's own port, if any. Throws CliError. */
function portTlsOf(flags: GatewayFlags, listen: Address): { readonly tls?: TlsConfig } {
  const { certFile, keyFile, trustedCaFile, clientCrlFile, insecure = false } = flags
  const values = {
    ...(certFile === undefined ? {} : { 'cert-file': certFile }),
    ...(keyFile === undefined ? {} : { 'key-file': keyFile }),
    ...(trustedCaFile === undefined ? {} : { 'trusted-ca-file': trustedCaFile }),
    ...(clientCrlFile === undefined ? {} : { 'client-crl-file': clientCrlFile }),
  }
  const urls = '--listen'
  const risk = "gets the permissions of this gateway's key"
  const missing = missingFlags(values, ['cert-file', 'trusted-ca-file'])
  const caller = { isProgram: false, warn: complain }
  checkExposure({ urls, addresses: [listen], risk, missing, insecure }, caller)
  const { tls } = tlsOf(values, { clients: [listen], peers: [], metrics: [] }, () => urls)
  return tls === undefined ? {} : { tls }
}

/** Returns the TLS options for connecting to the replicas, or null if none. Throws CliError. */
function replicaTlsOf(flags: GatewayFlags): TlsOptions | null {
  const { cacert, crlFile, clientCertFile, clientKeyFile } = flags
  if (clientCertFile !== undefined && clientKeyFile === undefined)
    throw usageError(`--client-key-file is missing: the private key of ${clientCertFile}`)
  if (clientCertFile === undefined && clientKeyFile !== undefined)
    throw usageError(
      '--client-key-file: it needs --client-cert-file; for the signing key, use --signing-key-file',
    )
  if ((cacert ?? crlFile ?? clientCertFile) === undefined) return null
  return {
    ...(cacert === undefined ? {} : { caFile: cacert }),
    ...(crlFile === undefined ? {} : { crlFile }),
    ...(clientCertFile === undefined || clientKeyFile === undefined
      ? {}
      : { certFile: clientCertFile, keyFile: clientKeyFile }),
  }
}

function listenOf(text: string, secure: boolean): Address {
  const scheme = secure ? 'https' : 'http'
  const url = /^https?:/i.test(text) ? text : `${scheme}://${text}`
  const parsed = parseUrl(url, { portZero: true })
  if ('value' in parsed) return parsed.value
  throw usageError(`--listen: expected host:port, got ${JSON.stringify(text)}`)
}

/** Rejects a replica's key, with which the gateway could vote. */
function checkIsNoReplica(
  { publicKey }: Signer,
  { flag, file }: KeyFlag,
  { replicas }: ClusterKeys,
): void {
  const replica = replicas.find((one) => equalBytes(one.publicKey, publicKey))
  if (replica === undefined) return
  throw usageError(
    `${flag}: ${file} is the key of the replica ${replica.name}; expected the key of a client`,
  )
}

function endpointsOf(
  text: string | undefined,
  { cluster, clusterFile }: { readonly cluster: ClusterKeys; readonly clusterFile: string },
  secure: boolean,
): readonly string[] {
  const texts = text === undefined ? [...cluster.endpoints.values()] : [text]
  const parsed = parseEndpoints(texts, secure)
  const where = text === undefined ? clusterFile : '--endpoints'
  if ('bad' in parsed)
    throw usageError(`${where}: expected host:port, got ${JSON.stringify(parsed.bad)}`)
  const { endpoints } = parsed
  const { length: n } = cluster.replicas
  const least = Math.floor((n - 1) / 3) + 1
  if (endpoints.length >= least) return endpoints
  throw usageError(
    `--endpoints: expected the client endpoints of all ${n} replicas, at least ${least}, got ${endpoints.length}${text === undefined ? ` from ${clusterFile}` : ''}; that is the minimum number of replicas that must agree`,
  )
}

function listOf(text: string | undefined): readonly string[] {
  if (text === undefined) return []
  return text
    .split(',')
    .map((one) => one.trim())
    .filter((one) => one !== '')
}
