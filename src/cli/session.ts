/** The flags and clients that all commands share. */

import { fstatSync } from 'node:fs'
import { messageOf } from '../base/error-code.js'
import { Client } from '../client/client.js'
import { dialWith } from '../client/dial.js'
import { parseEndpoints } from '../client/endpoints.js'
import { EtcdClient } from '../client/etcd/client.js'
import type { User } from '../client/etcd/login.js'
import type { ClientOptions, Dial } from '../client/options.js'
import type { PbftTrust } from '../client/pbft/connect-cluster.js'
import { speaksPbft } from '../client/pbft/detect.js'
import { clientTls, type TlsOptions } from '../client/tls.js'
import { weakQuorum } from '../consensus/pbft/quorum.js'
import type { ClusterKeys } from '../crypto/cluster-file.js'
import { decodeText } from '../os/text-file.js'
import { usageError } from './errors.js'
import { note } from './output.js'
import { type UserFlags, userOf } from './parse/user.js'
import { askPassword } from './password.js'
import { readSwitch } from './switches.js'

export interface ClientFlags extends UserFlags {
  readonly endpoints: string
  /** The timeout of the whole command (ms). */
  readonly commandTimeout: number
  /** The timeout for connecting to a node (ms). */
  readonly dialTimeout: number
  /** PBFT: the file with the replicas to trust. By default, a quorum of endpoints names them. */
  readonly clusterFile?: string
  /** PBFT: the file with the client's private key. By default, a new key is generated. */
  readonly signingKey?: string
  /** PBFT: if true, the command fails rather than trust a single node. */
  readonly mustConfirm?: boolean
  /** PBFT: QUORATE_CLUSTER_FILE is set, but is ignored because there is no signing key. */
  readonly ignoresClusterFile?: boolean
  /** TLS: the key of `cert`. */
  readonly key?: string
  readonly cert?: string
  readonly cacert?: string
  readonly crlFile?: string
  readonly insecureSkipTlsVerify?: boolean
  readonly insecureTransport?: boolean | string
  readonly dataDir?: string
  /** With `dataDir`: where changes are archived if this command has to run the node itself. */
  readonly archive?: string
  /** With `dataDir`: the connection to the directory's node, which is the first of `endpoints`. */
  readonly directory?: {
    readonly endpoint: string
    readonly dial: Dial
    readonly isBorrowed: boolean
  }
}

/**
 * Returns the TLS options. Without them, endpoints without a scheme use plaintext, as in etcdctl.
 * Throws CliError.
 */
export function tlsOf(flags: ClientFlags): { readonly tls?: TlsOptions } {
  const { cacert, crlFile, cert, key, insecureSkipTlsVerify, insecureTransport = true } = flags
  const isPlain = readSwitch(insecureTransport)
  if (isPlain === null) throw usageError('--insecure-transport: expected true or false')
  if (cert !== undefined && key === undefined)
    throw usageError(`--key is missing: the private key of the certificate in ${cert}`)
  if (cert === undefined && key !== undefined)
    throw usageError("--key: it needs --cert; for PBFT's signing key, use --signing-key")
  const isWanted = (cacert ?? crlFile ?? cert) !== undefined || insecureSkipTlsVerify === true
  if (!isWanted && isPlain) return {}
  return {
    tls: {
      ...(cacert === undefined ? {} : { caFile: cacert }),
      ...(crlFile === undefined ? {} : { crlFile }),
      ...(cert === undefined || key === undefined ? {} : { certFile: cert, keyFile: key }),
      insecureSkipVerify: insecureSkipTlsVerify === true,
    },
  }
}

/** Returns a function that dials the node of `--data-dir` locally, and others over the network. */
export function dialOf(flags: ClientFlags): Dial {
  const { directory } = flags
  const { tls } = tlsOf(flags)
  const usual = dialWith(tls === undefined ? null : clientTls(tls))
  return (endpoint) => (endpoint === directory?.endpoint ? directory.dial : usual)(endpoint)
}

/** Returns the endpoints in the form that a client with the same flags expects. */
export function endpointsOf(flags: ClientFlags): readonly string[] {
  const isSecure = tlsOf(flags).tls !== undefined
  const parsed = parseEndpoints([flags.endpoints], isSecure)
  if ('bad' in parsed)
    throw usageError(`--endpoints: expected host:port, got ${JSON.stringify(parsed.bad)}`)
  if (parsed.endpoints.length === 0)
    throw usageError('--endpoints: expected at least one host:port, got none')
  if (!isSecure) return parsed.endpoints
  // Mark plaintext endpoints with http://, since a client with certificates defaults to TLS.
  return parsed.endpoints.map((one) => (one.includes('://') ? one : `http://${one}`))
}

/** Prompts for the password if it is not in the flags. Throws CliError. */
async function loginOf(flags: ClientFlags): Promise<{ readonly user?: User }> {
  const { user, password = '' } = await withPassword(flags)
  return user === undefined ? {} : { user: { name: user, password } }
}

/** Adds the password to the flags, so that several clients share one prompt. Throws CliError. */
export async function withPassword<T extends ClientFlags>(flags: T): Promise<T> {
  const user = userOf(flags)
  if (user === null) return flags
  const password =
    user.password ??
    (await askPassword('Password: ', 'pass it with --password, or as NAME:PASSWORD'))
  return { ...flags, user: user.name, password }
}

/** Runs `work` with a new client, and closes the client afterwards, also after an error. */
export async function withClient<T>(
  flags: ClientFlags,
  work: (client: Client) => Promise<T>,
  extra: Partial<ClientOptions> = {},
): Promise<T> {
  const client = new Client({
    endpoints: endpointsOf(flags),
    commandTimeoutMs: flags.commandTimeout,
    dialTimeoutMs: flags.dialTimeout,
    attemptTimeoutMs: Math.min(1_500, flags.commandTimeout),
    failFast: true,
    ...(extra.pbft === undefined ? await loginOf(flags) : {}),
    ...tlsOf(flags),
    ...(flags.directory && { dial: dialOf(flags) }),
    ...extra,
  })
  try {
    return await work(client)
  } finally {
    client.close()
  }
}

/** Returns the PBFT cluster if the flags have its file, and enough endpoints for f+1 to agree. */
export async function clusterToCompare(flags: ClientFlags): Promise<ClusterKeys | null> {
  if (flags.clusterFile === undefined || flags.directory !== undefined) return null
  const cluster = (await import('./cluster-keys.js')).pbftClusterOf(flags.clusterFile)
  return cluster && endpointsOf(flags).length >= weakQuorum(cluster.replicas.length)
    ? cluster
    : null
}

/** Returns the PBFT keys for signing calls to single replicas, if given. Throws CliError. */
export async function signingOptionsOf(flags: ClientFlags): Promise<{ readonly pbft?: PbftTrust }> {
  if (flags.clusterFile === undefined || flags.user !== undefined) return {}
  const { pbftClusterOf, signerOf, signingKeyOf } = await import('./cluster-keys.js')
  const key = signingKeyOf(flags)
  const cluster = key && pbftClusterOf(flags.clusterFile)
  return key && cluster ? { pbft: { cluster, signer: signerOf(key) } } : {}
}

/** Runs `work` with a client for operator calls to single nodes, which a PBFT key may sign. */
export async function withOperator<T>(
  flags: ClientFlags,
  work: (client: Client) => Promise<T>,
): Promise<T> {
  return withClient(flags, work, await signingOptionsOf(flags))
}

/** Whether a command of etcd's API accepts only what f+1 PBFT replicas agree on. */
export async function needsAgreement(flags: ClientFlags): Promise<boolean> {
  if (flags.mustConfirm === true) return true
  return 'pbft' in (await signingOptionsOf(flags)) && (await clusterToCompare(flags)) !== null
}

/** Runs `work` with an etcd client. With a cluster file and a key it trusts no single replica. */
export async function withEtcd<T>(
  flags: ClientFlags,
  work: (client: EtcdClient) => Promise<T>,
): Promise<T> {
  if (await needsAgreement(flags))
    return (await import('./own-gateway.js')).withGateway(flags, work)
  await warnIfUnconfirmed(flags)
  return withMember(flags, work)
}

/** Warns if a command has to trust a single node although a PBFT cluster file was given. */
export async function warnIfUnconfirmed(flags: ClientFlags): Promise<void> {
  const { clusterFile, directory, ignoresClusterFile } = flags
  if (directory !== undefined) return
  if (ignoresClusterFile === true)
    return note('QUORATE_CLUSTER_FILE is not used without --signing-key: trusting a single node')
  if (clusterFile === undefined) return
  if ((await clusterToCompare(flags)) !== null)
    return note('the replicas are not compared without --signing-key: trusting a single node')
  if ((await import('./cluster-keys.js')).pbftClusterOf(clusterFile) !== null)
    note('--endpoints names too few replicas to compare: trusting a single node')
}

/** Runs `work` with an etcd client that trusts whichever member responds. */
export async function withMember<T>(
  flags: ClientFlags,
  work: (client: EtcdClient) => Promise<T>,
): Promise<T> {
  const client = new EtcdClient({
    ...(await loginOf(flags)),
    endpoints: endpointsOf(flags),
    requestTimeoutMs: flags.commandTimeout,
    dialTimeoutMs: flags.dialTimeout,
    attemptTimeoutMs: Math.min(1_500, flags.commandTimeout),
    ...tlsOf(flags),
    ...(flags.directory && { dial: dialOf(flags) }),
  })
  try {
    return await work(client)
  } finally {
    client.close()
  }
}

/**
 * Runs `work` with a client for commands and queries. With PBFT the client accepts only what f+1
 * replicas agree on.
 */
export async function withSubmitter<T>(
  flags: ClientFlags,
  work: (client: Client, isPbft: boolean) => Promise<T>,
  extra: Pick<ClientOptions, 'dial'> = {},
): Promise<T> {
  const { clusterFile, signingKey } = flags
  const hasKey = signingKey !== undefined
  // Import the key code only if a key or cluster file is given.
  const pbft =
    clusterFile === undefined && !hasKey ? {} : (await import('./cluster-keys.js')).keysOf(flags)
  const withKey = (trust: PbftTrust): Promise<T> => {
    if (flags.user !== undefined)
      throw usageError('--user: PBFT identifies users by their keys; use --signing-key')
    return withClient(flags, (client) => work(client, true), { ...extra, pbft: trust })
  }
  if (clusterFile !== undefined) return withKey(pbft)
  const onTrustOnFirstUse = (): void =>
    note('trust on first use: using the keys that the nodes report; pin them with --cluster-file')
  const detect = async (client: Client) => {
    if (!(await speaksPbft(client, flags.dialTimeout))) return work(client, false)
    return withKey({ onTrustOnFirstUse, ...pbft })
  }
  return withClient(flags, detect, extra)
}

export async function readStdin(): Promise<Uint8Array> {
  // Reject a directory, which Node would read as empty input without an error.
  if (fstatSync(0).isDirectory()) throw usageError('stdin is a directory')
  const chunks: Buffer[] = []
  for await (const chunk of process.stdin) chunks.push(Buffer.from(chunk as Uint8Array))
  return Buffer.concat(chunks)
}

export async function readStdinText(): Promise<string> {
  const bytes = await readStdin()
  try {
    return decodeText(bytes)
  } catch (error) {
    throw usageError(`cannot read stdin: ${messageOf(error)}`)
  }
}
