/** The part of `serve --check-config` that finds certificates with which no cluster would form. */
import { checkServerIdentity } from 'node:tls'
import { type Log, SILENT } from '../../base/log.js'
import type { NodeConfig } from '../../node/config.js'
import type { DirectoryContents } from '../../node/directory/directory-contents.js'
import { addressOf, configuredMembers } from '../../node/directory/known.js'
import { expiryWarnings, type NodeTls, openTls } from '../../node/host/tls.js'
import { Credentials, foreignListText } from '../../rpc/tls/credentials.js'
import { tryHandshake } from '../../rpc/tls/trial.js'
import { complain, usageError } from '../errors.js'

const NEW_ONE = 'issue a new certificate'
const ADD_ISSUER =
  'append its intermediate CAs to this file, or add its CA to --peer-trusted-ca-file'

/** The next step for each of OpenSSL's verification errors. */
const REMEDIES: ReadonlyMap<string, string> = new Map([
  [
    'INVALID_PURPOSE',
    `${NEW_ONE} with the key usage digitalSignature, and the extended key usages serverAuth and clientAuth`,
  ],
  ['CERT_HAS_EXPIRED', 'renew it, or the CA that has expired'],
  ['CERT_NOT_YET_VALID', 'check the clocks'],
  ['DEPTH_ZERO_SELF_SIGNED_CERT', ADD_ISSUER],
  ['SELF_SIGNED_CERT_IN_CHAIN', ADD_ISSUER],
  ['UNABLE_TO_VERIFY_LEAF_SIGNATURE', ADD_ISSUER],
  ['UNABLE_TO_GET_ISSUER_CERT', ADD_ISSUER],
  ['UNABLE_TO_GET_ISSUER_CERT_LOCALLY', ADD_ISSUER],
])

/**
 * Loads the certificates and shakes hands with them. Skips self-signed ones, which loading would
 * generate. Throws CliError or NodeError.
 */
export async function checkCertificates(
  node: NodeConfig,
  contents: DirectoryContents,
): Promise<void> {
  const { tls, peerTls, listenClients, listenMetrics, listenPeers } = node
  const named = {
    ...(tls !== undefined && tls.selfSigned === undefined ? { tls } : {}),
    ...(peerTls !== undefined && peerTls.selfSigned === undefined ? { peerTls } : {}),
  }
  const warnings = new Set<string>()
  const log: Log = { ...SILENT, warn: (_, message) => void warnings.add(message) }
  const opened = openTls(named, log)
  const isSecure = ({ secure }: { readonly secure?: true }): boolean => secure === true
  const ofClients = [...listenClients, ...listenMetrics].some(isSecure)
    ? await clientPortProblem(node, opened)
    : null
  const ofPeers = listenPeers.some(isSecure)
    ? ((await peerPortProblem(node, opened)) ?? hostProblem(node, opened, contents))
    : null
  for (const text of expiryWarnings(opened.expiries())) warnings.add(text)
  for (const file of opened.foreignLists()) warnings.add(foreignListText(file))
  for (const text of warnings) complain(text)
  if (ofClients !== null) throw usageError(ofClients)
  if (ofPeers === null) return
  // A sole member works without connections to peers.
  const members = contents.members?.members ?? node.autoJoin?.peers ?? node.initialCluster
  const formed = contents.identity?.initial?.members ?? []
  if (Math.max(members.length, formed.length) > 1 || node.joins === true) throw usageError(ofPeers)
  complain(ofPeers)
}

/** Checks only that a handshake is possible, because the clients' CAs and certificates are unknown. */
async function clientPortProblem(
  { tls }: NodeConfig,
  { clientPort }: NodeTls,
): Promise<string | null> {
  if (tls === undefined || clientPort === null) return null
  const caller = { credentials: new Credentials(tls.rules), skipVerify: true }
  const failure = await tryHandshake({ ...clientPort, clientAuth: false }, caller)
  return failure === null ? null : noHandshake(tls.certFile, failure.reason)
}

/** Connects the node to itself, as a member with the same files would. */
async function peerPortProblem(
  { peerTls }: NodeConfig,
  { peerPort, toPeers }: NodeTls,
): Promise<string | null> {
  if (peerTls === undefined || peerPort === null || toPeers === null) return null
  const failure = await tryHandshake(peerPort, toPeers)
  if (failure === null) return null
  const { of, reason } = failure
  const { certFile, clientCertFile = certFile } = peerTls
  if (of === null) return noHandshake(certFile, reason)
  const file = of === 'server' ? certFile : clientCertFile
  return `${file}: the other members would reject this certificate from a ${of} (${reason}); ${REMEDIES.get(reason) ?? NEW_ONE}`
}

function noHandshake(file: string, reason: string): string {
  return `${file}: no TLS handshake succeeds with this certificate (${reason}); check that its key suits --cipher-suites and --tls-max-version`
}

/** Checks that the certificate names the host at which the other members call this one. */
function hostProblem(
  node: NodeConfig,
  { peerPort }: NodeTls,
  contents: DirectoryContents,
): string | null {
  const certificate = peerPort?.credentials.certificate?.toLegacyObject()
  const members = configuredMembers(node)
  // The settings need not have this node's address if they list no others, or the log has it.
  if (certificate === undefined || members.length < 2 || contents.members !== null) return null
  const urls = members.find(({ name }) => name === node.name)?.peerUrls ?? []
  const called = urls.flatMap((url) => addressOf(url) ?? []).find((one) => 'host' in one)
  if (called?.secure !== true || checkServerIdentity(called.host, certificate) === undefined)
    return null
  return `${node.peerTls?.certFile}: the other members would reject this certificate, because it is not valid for ${called.host}; ${NEW_ONE} that names this host`
}
