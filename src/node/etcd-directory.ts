/** Recognises a data directory of etcd, which Quorate cannot read, and names the command that takes its data over. */
import { join } from 'node:path'
import { dataRefused } from '../replica/errors.js'
import type { NodeConfig } from './config.js'
import { IDENTITY_FILE } from './data-dir.js'
import type { Disk } from './disk.js'
import { membersOfFlags } from './members.js'

/**
 * Throws NodeError if the directory has etcd's data and none of Quorate. Otherwise this node would
 * begin with an empty store beside it.
 */
export async function requireNoEtcdData(config: NodeConfig, disk: Disk): Promise<void> {
  const { dataDir } = config
  if (!(await disk.exists(join(dataDir, 'member')))) return
  // An earlier release has begun a store beside etcd's data.
  if (await disk.exists(join(dataDir, IDENTITY_FILE))) return
  throw dataRefused(
    `${dataDir} is a data directory of etcd, which Quorate cannot read. ` +
      `Stop etcd, take its data over with \`${restoreCommand(config)}\`, ` +
      'and start with the new --data-dir (docs/backups.md, "Moving from etcd")',
  )
}

function restoreCommand(config: NodeConfig): string {
  const { dataDir, name, clusterToken, protocol } = config
  const members = membersOfFlags(config).flatMap((one) =>
    one.peerUrls.map((url) => `${one.name}=${url}`),
  )
  const words = [
    ...['quorate', 'snapshot', 'restore', join(dataDir, 'member/snap/db'), '--skip-hash-check'],
    ...['--name', name, '--data-dir', `${dataDir.replace(/\/+$/, '')}.quorate`],
    ...['--initial-cluster', members.join()],
    ...(protocol === 'pbft'
      ? ['--protocol', protocol, '--cluster-file', 'FILE']
      : ['--initial-cluster-token', clusterToken]),
  ]
  return words.map(quoted).join(' ')
}

/** Quotes an argument for a shell if necessary. */
function quoted(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
}
