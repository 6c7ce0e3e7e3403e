// A PBFT cluster as docs/pbft.md sets it up, but without TLS. No replica has a client's key, and users are on
// from the first entry. `build` is the folder of a built checkout, whose commands do all of it.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { LocalCluster } from '../../dist/cli/local/cluster.js'
import { command, pkiFile, programOf, quorate, startAll } from './clusters.mjs'

const REPLICAS = ['n1', 'n2', 'n3', 'n4']
/** Enough for two snapshots. */
const WRITES = 25

/** Starts no node. */
export async function createParties(build, { isRootless = false, ...options }) {
  const file = (name) => pkiFile(options, name)
  mkdirSync(file(''), { mode: 0o700 })
  for (const name of [...REPLICAS, 'app', 'stolen', isRootless ? 'backup' : 'root'])
    writeFileSync(file(`${name}.pub`), await quorate(build, 'keygen', file(`${name}.key`)))
  // The first port only reserves the block.
  const replicas = REPLICAS.map(
    (name, i) => `${file(name)}.pub=127.0.0.1:${options.basePort + 1 + 2 * i}`,
  )
  const clients = ['app', 'stolen', ...(isRootless ? ['backup'] : [])]
  // A restore needs a file of its own.
  for (const name of ['cluster.json', 'restored.json'])
    await quorate(
      build,
      ...['cluster-file', 'create', file(name), '--replicas', replicas.join()],
      ...['--clients', clients.map((client) => file(`${client}.pub`)).join()],
      ...(isRootless ? ['--enable-auth'] : ['--root', file('root.pub')]),
    )
  const keys = {
    clusterFile: file('cluster.json'),
    flags: (name) => ['--signing-key-file', file(`${name}.key`)],
  }
  const flags = [...options.flags, '--auto-compaction-retention', '2s', '--compact-when-full']
  return await LocalCluster.create({ ...options, keys, flags, program: programOf(build) })
}

/** Leaves the replicas running. */
export async function writeParties(cluster, build) {
  const as = commandsOf(cluster, build)
  const userOf = async (name) =>
    (await quorate(build, 'keygen', '--public', pkiFile(cluster, `${name}.key`))).trim()
  await startAll(cluster)
  await as('root', 'role', 'add', 'app')
  await as('root', 'role', 'grant-permission', 'app', 'readwrite', 'app/', '--prefix')
  for (const name of ['app', 'stolen']) {
    await as('root', 'user', 'add', await userOf(name))
    await as('root', 'user', 'grant-role', await userOf(name), 'app')
    await as(name, 'put', 'app/count', '0')
  }
  await as('root', 'user', 'delete', await userOf('stolen'))
  return await writeAndBackUp(cluster, as, 'root')
}

/** Leaves the replicas running. Signed changes are in the snapshot and the log, and `pending.json` is not submitted. */
export async function writeRootless(cluster, build) {
  const as = commandsOf(cluster, build)
  const clusterFile = ['--cluster-file', pkiFile(cluster, 'cluster.json')]
  async function signed(name, ...commands) {
    const file = join(cluster.root, `${name}.json`)
    await command(cluster, build, 'member', 'propose', file, ...commands, ...clusterFile)
    for (const replica of REPLICAS.slice(1)) {
      const key = ['--signing-key', pkiFile(cluster, `${replica}.key`)]
      await quorate(build, 'member', 'sign', file, ...key, ...clusterFile)
    }
    return file
  }
  const apply = async (...change) => await as('app', 'member', 'submit', await signed(...change))
  const user = (name, role) => [`user add ${name}`, `user grant-role ${name} ${role}`]
  await startAll(cluster)
  await apply(
    'users',
    ...['role add app', 'role grant-permission app readwrite app/ --prefix'],
    ...[...user('app', 'app'), ...user('stolen', 'app'), ...user('backup', 'quorate:backup')],
  )
  await as('stolen', 'put', 'app/count', '0')
  await apply('revoke', 'user delete stolen')
  const expected = await writeAndBackUp(cluster, as, 'backup')
  await apply('last', 'role grant-permission app readwrite last')
  await signed('pending', 'role grant-permission app readwrite pending')
  return expected
}

/** Returns a function that runs a command with the key of the named client. */
function commandsOf(cluster, build) {
  return (name, ...words) =>
    command(
      cluster,
      build,
      ...words,
      ...['--cluster-file', pkiFile(cluster, 'cluster.json')],
      ...['--signing-key', pkiFile(cluster, `${name}.key`)],
    )
}

/** The logs then have votes for a compaction, a lease, and the entry of a backup. */
async function writeAndBackUp(cluster, as, backupClient) {
  const [, lease] = /lease (\w+)/.exec(await as('app', 'lease', 'grant', '1000000000'))
  await as('app', 'put', 'app/leased', 'yes', '--lease', lease)
  for (let i = 1; i <= WRITES; i++) await as('app', 'put', 'app/count', String(i))
  await cluster.until('a compaction', () =>
    as('app', 'get', 'app/count', '--rev', '2').then(
      () => null,
      ({ stderr }) => /compacted/.test(stderr) || null,
    ),
  )
  await as(backupClient, 'snapshot', 'save', join(cluster.root, 'backup.db'))
  return { lease, printed: await as('app', 'get', 'app/', '--prefix') }
}
