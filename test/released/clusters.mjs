// Clusters of a release, and their history: users and changed members. All of it is done by that release's own
// commands, so that the stored data is the release's. `build` is the folder of a built checkout.
import { execFile } from 'node:child_process'
import { renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { LocalCluster } from '../../dist/cli/local/cluster.js'
import { FEATURES } from '../../dist/consensus/features.js'
import { isBefore } from './samples.mjs'

/** Longer than any restart of a node takes: a client with a shorter timeout would give up too early. */
export const TIMEOUT_MS = 30_000

export const programOf = (build) => join(build, 'bin/quorate.js')
export const pkiFile = ({ root }, name) => join(root, 'pki', name)

/** The last release up to this one that had formats of its own. */
export const formatsOf = (version) =>
  Object.values(FEATURES).findLast((one) => !isBefore(version, one))

/** Returns the output of a command that has to succeed. */
export async function quorate(build, ...words) {
  return (await promisify(execFile)(process.execPath, [programOf(build), ...words])).stdout
}

/** The same for a command that is sent to the cluster. */
export function command(cluster, build, ...words) {
  return quorate(build, ...words, ...clientFlags(cluster))
}

function clientFlags({ endpoints }) {
  return ['--endpoints', endpoints.join(), '--command-timeout', `${TIMEOUT_MS}ms`]
}

/** Starts no node. */
export async function createCluster(build, options) {
  if (options.protocol === 'pbft') {
    const names = ['--nodes', 'n1,n2,n3,n4', '--clients', 'door,ann', '--allow-anonymous-clients']
    await quorate(build, 'pki', ...names, '--dir', pkiFile(options, ''))
  }
  return await openCluster(build, options)
}

/** The same with the keys in `root`. Over PBFT all nodes sign requests as the client `door`, unless `isKeyless`. */
export async function openCluster(build, { isKeyless = false, ...options }) {
  const keys = {
    clusterFile: pkiFile(options, 'cluster.json'),
    flags: (name) => [
      ...['--signing-key-file', pkiFile(options, `${name}.key`)],
      ...(isKeyless ? [] : ['--client-signing-key-file', pkiFile(options, 'door.key')]),
    ],
  }
  return await LocalCluster.create({ ...options, keys, program: programOf(build) })
}

export async function startAll({ nodes }) {
  for (const node of nodes) node.start()
  await Promise.all(nodes.map((node) => node.ready()))
}

/** Over Raft n4 replaces n1. Over PBFT n2 gets a new key, n5 is added and n1 removed. */
export async function changeMembers(cluster, build) {
  if (cluster.protocol === 'raft') return await replaceFirst(cluster, build)
  const replaced = cluster.node('n2')
  await replaced.stop('SIGKILL')
  rmSync(replaced.dataDir, { recursive: true })
  await signedChange(cluster, build, [
    'replace',
    'n2',
    '--public-key',
    await newKey(cluster, build, 'new'),
  ])
  renameSync(pkiFile(cluster, 'new.key'), pkiFile(cluster, 'n2.key'))
  await replaced.restart({ program: programOf(build) })
  const added = cluster.add('n5')
  await signedChange(cluster, build, [
    ...['add', 'n5', '--public-key', await newKey(cluster, build, 'n5')],
    ...['--peer-urls', added.peerUrl, '--client-url', added.endpoint],
  ])
  await added.restart({ program: programOf(build) })
  const removed = cluster.node('n1').process
  removed.mayExit(0)
  await signedChange(cluster, build, ['remove', 'n1'])
  await removed.exited()
  cluster.remove('n1')
}

/** Starts n4 with the variables that `member replace` prints, and waits for the end of the command and of n1. */
async function replaceFirst(cluster, build) {
  const replacing = cluster.spawn(process.execPath, [
    ...[programOf(build), 'member', 'replace', 'n1', ...clientFlags(cluster)],
    ...['--peer-urls', cluster.add('n4').peerUrl],
  ])
  await replacing.logs(/JOIN_TOKEN=".+"\n/)
  const variables = [...replacing.log.matchAll(/^(\w+)="(.*)"$/gm)].map((match) => match.slice(1))
  const replaced = cluster.node('n1').process
  replaced.mayExit(0)
  cluster
    .node('n4')
    .start({ program: programOf(build), env: Object.fromEntries(variables), identityInEnv: true })
  if ((await replacing.exited()) !== 0) throw new Error(`member replace: ${replacing.log}`)
  await replaced.exited()
  cluster.remove('n1')
}

/** Every replica but the one concerned signs. */
async function signedChange(cluster, build, words) {
  const file = join(cluster.root, 'change.json')
  const files = ['--cluster-file', pkiFile(cluster, 'cluster.json'), '--change-file', file]
  await command(cluster, build, 'member', ...words, ...files)
  for (const name of cluster.names.filter((one) => one !== words[1]))
    await quorate(build, 'member', 'sign', file, '--signing-key', pkiFile(cluster, `${name}.key`))
  await command(cluster, build, 'member', ...words, ...files)
  rmSync(file)
}

async function newKey(cluster, build, name) {
  await quorate(build, 'keygen', pkiFile(cluster, `${name}.key`))
  return await publicKey(cluster, build, name)
}

async function publicKey(cluster, build, name) {
  return (await quorate(build, 'keygen', '--public', pkiFile(cluster, `${name}.key`))).trim()
}

/**
 * Turns users on: an administrator, and one who may write `ann/` only. Over Raft they are root and ann with the
 * password `secret`, over PBFT the keys of door and ann. Returns their names.
 */
export async function enableUsers(cluster, build) {
  const run = (...words) => command(cluster, build, ...words)
  const isRaft = cluster.protocol === 'raft'
  const root = isRaft ? 'root' : await publicKey(cluster, build, 'door')
  const ann = isRaft ? 'ann' : await publicKey(cluster, build, 'ann')
  for (const [user, role] of Object.entries({ [root]: 'root', [ann]: 'writer' })) {
    await run('user', 'add', ...(isRaft ? [`${user}:secret`] : [user, '--no-password']))
    await run('role', 'add', role)
    await run('user', 'grant-role', user, role)
  }
  await run('role', 'grant-permission', 'writer', 'readwrite', 'ann/', '--prefix')
  await run('auth', 'enable')
  return [root, ann]
}

/** The flags with which a command acts as that second user. */
export function annFlags(cluster) {
  if (cluster.protocol === 'raft') return ['--user', 'ann:secret']
  return ['--cluster-file', cluster.clusterFile, '--signing-key', pkiFile(cluster, 'ann.key')]
}

/** Writes as that user, through `quorate.v1`. */
export function putAsAnn(cluster, build, key) {
  return command(cluster, build, 'put', key, 'by ann', ...annFlags(cluster))
}

/** Runs a step of tables.mjs, and throws if one of its checks fails. */
export async function runTables(build, step, place) {
  const words = [join(import.meta.dirname, 'tables.mjs'), build, step, place]
  await promisify(execFile)(process.execPath, words, { timeout: 4 * TIMEOUT_MS })
}

/** Runs a step of the service in indexes.mjs, on a lone node with these options. */
export async function runIndexes(build, step, options) {
  const words = [join(import.meta.dirname, 'indexes.mjs'), build, step, JSON.stringify(options)]
  await promisify(execFile)(process.execPath, words, { timeout: 4 * TIMEOUT_MS })
}

/** The options of a cluster whose nodes join by themselves. */
export const AUTO_JOIN = { secret: true, flags: ['--auto-join', '--snapshot-count', '20'] }

/** Forms such a cluster, names its wanted members, and lets n3 replace itself. Returns the ids of the voters. */
export async function formAndHeal(cluster, build) {
  for (const node of cluster.nodes) node.start({ flags: ['--bootstrap'] })
  await voters(cluster)
  await command(cluster, build, 'scale', '3')
  for (let i = 1; i <= 30; i++) await cluster.client.put('count', String(i))
  return await loseDisk(cluster, 'n3', build)
}

/** Starts the node with an empty directory. Returns the ids of the voters once it is one of them. */
export async function loseDisk(cluster, name, build) {
  const node = cluster.node(name)
  await node.stop('SIGKILL')
  rmSync(node.dataDir, { recursive: true })
  node.start({ program: programOf(build) })
  return await voters(cluster)
}

/** Waits until exactly the cluster's nodes vote, and have one state. Returns their ids. */
export async function voters(cluster) {
  const ids = await cluster.until('all nodes to vote', async () => {
    const all = await cluster.status()
    const own = all.map(({ name }) => name)
    const isSettled = ({ configuration, leader }) =>
      own.includes(leader) &&
      configuration?.members.length === own.length &&
      configuration.votersOutgoing.length === 0 &&
      own.every((id) => configuration.voters.includes(id))
    return all.length === cluster.nodes.length && all.every(isSettled) ? own : null
  })
  await cluster.converged()
  return ids
}
