/** `member verify`: checks a newer cluster file against a trusted one. */
import { toHex } from '../../base/bytes.js'
import { type ClusterKeys, parseClusterFile, withKeyChange } from '../../crypto/cluster-file.js'
import { successionProblem } from '../../crypto/key-change-file.js'
import { readTextFile } from '../../os/text-file.js'
import { clusterOf, withUsageErrors } from '../cluster-keys.js'
import { CliError, EXIT, usageError } from '../errors.js'
import { escapeControls } from '../format/visible.js'
import { print } from '../output.js'

export function verify(file: string, { clusterFile }: { readonly clusterFile?: string }): void {
  if (clusterFile === undefined)
    throw usageError('--cluster-file: expected the trusted cluster file, got none')
  const [newer, trusted] = [clusterOf(file), clusterOf(clusterFile)]
  const why = withUsageErrors(() => successionProblem(trusted, newer))
  if (why !== null)
    throw new CliError(EXIT.generic, `${file} does not follow ${clusterFile}: ${why}`)
  const signed = newer.changes?.slice(trusted.changes?.length) ?? []
  const expected = signed.reduce(withKeyChange, readTextFile(clusterFile))
  const unsigned = differences(
    withUsageErrors(() => parseClusterFile(expected)),
    newer,
  )
  print(`${file} follows ${clusterFile}: the replicas have signed for its replica keys`)
  print('Signatures do not show that a change was made: use only a file that its command wrote.')
  if (unsigned.length === 0) return
  print('WARNING: no signature covers these differences. Confirm each before you use the file:')
  for (const line of unsigned) print(`  ${escapeControls(line)}`)
}

function differences(expected: ClusterKeys, found: ClusterKeys): string[] {
  const [before, after] = [unsignedFields(expected), unsignedFields(found)]
  return [...new Set([...before.keys(), ...after.keys()])]
    .filter((field) => before.get(field) !== after.get(field))
    .map((field) => `${field}: ${before.get(field) ?? '(none)'} -> ${after.get(field) ?? '(none)'}`)
}

function unsignedFields(cluster: ClusterKeys): Map<string, string> {
  const fields = new Map([['allowAnonymousClients', String(cluster.allowAnonymousClients)]])
  for (const { name, publicKey } of cluster.clients) fields.set(`client ${name}`, toHex(publicKey))
  for (const [name, endpoint] of cluster.endpoints) fields.set(`endpoint of ${name}`, endpoint)
  return fields
}
