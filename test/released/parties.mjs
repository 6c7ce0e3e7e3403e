// A PBFT cluster as docs/four-parties.md sets it up, but without TLS. No replica has a client's key, and users are on
// from the first entry. `build` is the folder of a built checkout, whose commands do all of it.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { LocalCluster } from '../../dist/cli/local/cluster.js'
import { command, pkiFile, programOf, quorate, startAll } from './clusters.mjs'

const REPLICAS = ['n1', 'n2', 'n3', 'n4']
const CLIENTS = ['root', 'app', 'stolen']
/** Enough for two snapshots. */
const WRITES = 25

/** Starts no node. */
export async function createParties(build, options) {
  const file = (name) => pkiFile(options, name)
  mkdirSync(file(''), { mode: 0o700 })
  for (const name of [...REPLICAS, ...CLIENTS])
    writeFileSync(file(`${name}.pub`), await quorate(build, 'keygen', file(`${name}.key`)))
  // The first port only reserves the block.
  const replicas = REPLICAS.map(
    (name, i) => `${file(name)}.pub=127.0.0.1:${options.basePort + 1 + 2 * i}`,
  )
  // A restore needs a file of its own.
  for (const name of ['cluster.json', 'restored.json'])
    await quorate(
      build,
      ...['cluster-file', 'create', file(name), '--replicas', replicas.join()],
      ...['--root', file('root.pub'), '--clients', `${file('app.pub')},${file('stolen.pub')}`],
    )
  const keys = {
    clusterFile: file('cluster.json'),
    flags: (name) => ['--signing-key-file', file(`${name}.key`)],
  }
  const flags = [...options.flags, '--auto-compaction-retention', '2s', '--compact-when-full']
  return await LocalCluster.create({ ...options, keys, flags, program: programOf(build) })
}

/** Leaves the replicas running. Their logs have votes for a compaction, a lease, and the entry of a backup. */
export async function writeParties(cluster, build) {
  const as = (name, ...words) =>
    command(
      cluster,
      build,
      ...words,
      ...['--cluster-file', pkiFile(cluster, 'cluster.json')],
      ...['--signing-key', pkiFile(cluster, `${name}.key`)],
    )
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
  const [, lease] = /lease (\w+)/.exec(await as('app', 'lease', 'grant', '1000000000'))
  await as('app', 'put', 'app/leased', 'yes', '--lease', lease)
  for (let i = 1; i <= WRITES; i++) await as('app', 'put', 'app/count', String(i))
  await cluster.until('a compaction', () =>
    as('app', 'get', 'app/count', '--rev', '2').then(
      () => null,
      ({ stderr }) => /compacted/.test(stderr) || null,
    ),
  )
  await as('root', 'snapshot', 'save', join(cluster.root, 'backup.db'))
  return { lease, printed: await as('app', 'get', 'app/', '--prefix') }
}
