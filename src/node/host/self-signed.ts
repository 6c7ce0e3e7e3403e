/**
 * Certificates that a node makes for itself (`--auto-tls`, `--peer-auto-tls`). They encrypt the
 * traffic, but prove nothing about who is at the other end.
 */

import { X509Certificate } from 'node:crypto'
import { readFile, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { systemCode } from '../../base/error-code.js'
import type { Log } from '../../base/log.js'
import type { NodeConfig, TlsConfig } from '../config.js'
import { makeDirectory, replaceFile, withDiskErrors } from './small-file.js'

/** Creates missing certificates, and replaces expired ones. Throws NodeError. */
export async function makeOwnCertificates(
  { tls, peerTls, dataDir }: Pick<NodeConfig, 'tls' | 'peerTls' | 'dataDir'>,
  log: Log,
): Promise<void> {
  for (const [port, config] of [
    ['client', tls],
    ['peer', peerTls],
  ] as const) {
    if (config?.selfSigned === undefined) continue
    log.warn(
      { port, certificate: config.certFile },
      'the certificate is self-signed: traffic is encrypted, but not authenticated',
    )
    await withDiskErrors(dataDir, () => makeFiles(config, config.selfSigned))
  }
}

async function makeFiles(
  { certFile, keyFile }: TlsConfig,
  selfSigned: TlsConfig['selfSigned'],
): Promise<void> {
  if (selfSigned === undefined || (await isUsable(certFile, keyFile))) return
  // Import the certificate library only here, as loading it would slow down every startup.
  const { makeSelfSigned } = await import('../../crypto/certificates.js')
  const made = await makeSelfSigned(selfSigned.hosts, selfSigned.days)
  await makeDirectory(dirname(certFile))
  // The key is written first, so that an existing certificate always has its key.
  await replaceFile(keyFile, made.key)
  await replaceFile(certFile, made.certificate)
}

/**
 * Whether the files exist and the certificate is valid. Damaged files count as usable, so that the
 * node reports what is wrong with them.
 */
async function isUsable(certFile: string, keyFile: string): Promise<boolean> {
  try {
    await stat(keyFile)
    const pem = await readFile(certFile, 'utf8')
    return !pem.includes('BEGIN CERT') || Date.parse(new X509Certificate(pem).validTo) > Date.now()
  } catch (error) {
    return systemCode(error) !== 'ENOENT'
  }
}
