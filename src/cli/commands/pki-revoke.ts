/** `quorate pki revoke`: adds all certificates of members or clients to the CA's revocation list. */
import { closeSync, openSync } from 'node:fs'
import { join } from 'node:path'
import { REVOCATION_LIST } from '../../crypto/certificate-names.js'
import { makeRevocationList } from '../../crypto/certificates.js'
import { tryLock } from '../../node/host/file-lock.js'
import { pathExists, replaceFileSync } from '../../node/host/small-file.js'
import { plainSerial } from '../../rpc/tls/pem.js'
import { usageError } from '../errors.js'
import { print, printJson } from '../output.js'
import { parseNamedHosts } from '../parse/hosts.js'
import { CLUSTER_FILE } from './pki.js'
import { authorityIn, certificateIn, rejectAuthority } from './pki-renew.js'
import { replacedSerials, revokedSerials } from './pki-serials.js'

const MODE = 0o644

interface RevokeFlags {
  readonly dir: string
  readonly json?: boolean
}

export async function revokeInPki(names: readonly string[], flags: RevokeFlags): Promise<void> {
  const { dir } = flags
  const authority = authorityIn(dir)
  const asked = parseNamedHosts(names.join(','))
  if ('problem' in asked) throw usageError(asked.problem)
  if (asked.value.length === 0) throw usageError('expected a member or client, got none')
  const revoked = asked.value.map(({ name }) => {
    const certificate = certificateIn(dir, name, authority)
    rejectAuthority(name, certificate)
    const serials = [...replacedSerials(dir, name), plainSerial(certificate.serialNumber)]
    return { name, serials: [...new Set(serials)] }
  })
  const file = join(dir, REVOCATION_LIST)
  // Without the lock, the later of two concurrent commands would drop the other's entries.
  const lock = openSync(`${file}.lock`, 'a+', 0o600)
  try {
    if (!tryLock(dir, lock, true)) throw usageError(`another command is writing ${file}; try again`)
    const all = new Set([...revokedSerials(dir), ...revoked.flatMap(({ serials }) => serials)])
    replaceFileSync(file, await makeRevocationList(authority, [...all]), MODE)
  } finally {
    closeSync(lock)
  }
  if (flags.json === true) return printJson({ file, revoked })
  for (const { name, serials } of revoked) {
    const earlier = serials.length > 1 ? ` and ${serials.length - 1} that it replaced` : ''
    print(`${name}: revoked the current certificate${earlier}`)
  }
  print(`Copy ${file} to every node, gateway and client, into the directory of its CA file.`)
  print('They then close their connections to the holders of these certificates.')
  print('To keep using a name, run `quorate pki renew NAME --new-key`.')
  print('Certificates that Quorate 0.8.0 or earlier replaced are unknown. They need a new CA.')
  if (pathExists(join(dir, CLUSTER_FILE)))
    print('PBFT signing keys remain valid: see docs/pbft.md to replace a replica or a client.')
}
