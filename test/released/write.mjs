// Records a release: `node test/released/write.mjs CHECKOUT [SAMPLE...]`, a built checkout of it. It writes JSON,
// compressed with brotli, to test/released/VERSION. By default it writes all of these samples:
//
//   blocks             the code blocks of its user docs, for scripts/released-blocks.mjs
//   proto              its protobuf definitions as a buf image, for scripts/released-proto.mjs
//   logs               a log for each replay rule of logs.mjs, with its results and hashes
//   PROTOCOL-store     the files of a cluster with users and changed members, and what clients read there
//   PROTOCOL-machine   the files of embedded nodes with a machine of their own, and its state
//   PROTOCOL-defined   the same with the defined machine of shop.mjs
//   PROTOCOL-tables    the files of a cluster with the rows and jobs of tables.mjs
//   raft-lone          the same in a lone embedded node
//   raft-indexes       a lone node with the rows, indexes and cron of indexes.mjs, its archive, and an export
//   raft-healed        the files of a cluster that has healed by auto-join, and the ids of its voters
//   raft-undone        an archive with an undone span, its list, and the directories of its writers
//   raft-forked        the same with a fork
//   pbft-parties       the files of the cluster in parties.mjs, its backup, and what its application reads
//   pbft-rootless      the same without a root, and its signed changes
//
// `blocks` and `proto` replace those of earlier releases. All other samples are stored data, and stay.
import { execFileSync } from 'node:child_process'
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { brotliCompressSync } from 'node:zlib'
import { recordBlocks } from '../../scripts/blocks/released.mjs'
import { writeForked, writeUndone } from './archives.mjs'
import {
  AUTO_JOIN,
  changeMembers,
  command,
  createCluster,
  enableUsers,
  formAndHeal,
  putAsAnn,
  quorate,
  runIndexes,
  runTables,
  startAll,
} from './clusters.mjs'
import { appendJournal, embedJournal, readJournal } from './journal.mjs'
import { recordLogs } from './logs.mjs'
import { createParties, writeParties, writeRootless } from './parties.mjs'
import { isBefore, releasesWith, sampleFile } from './samples.mjs'
import { embedShop, fillShop, readShop } from './shop.mjs'

/** Changed members have their addresses in the data. No other test and no `quorate dev` picks these ports. */
const BASE_PORT = 10_040
/** Enough for two snapshots. */
const WRITES = 45

const build = resolve(process.argv[2] ?? '.')
const { createNode, VERSION } = await import(join(build, 'dist/index.js'))
const b64 = (text) => Buffer.from(text).toString('base64')

/** Users and members change before the last snapshot, and keys both before and after it. */
async function writeStore(cluster) {
  const headers = {}
  const post = async (path, request) => {
    const url = `${cluster.node('n3').clientUrl}/v3/${path}`
    const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(request) })
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`)
    // The term and the time that a lease has left change with a restart.
    const { header, TTL, ...answer } = await response.json()
    return answer
  }
  await startAll(cluster)
  await command(cluster, build, 'upgrade', 'finish')
  await changeMembers(cluster, build)
  const users = await enableUsers(cluster, build)
  if (cluster.protocol === 'raft')
    headers.authorization = (
      await post('auth/authenticate', { name: 'root', password: 'secret' })
    ).token
  await putAsAnn(cluster, build, 'ann/first')
  await post('lease/grant', { ID: '77', TTL: '100000000' })
  await post('kv/put', { key: 'AP/+', value: 'AAEC' })
  await post('kv/put', { key: b64('larger than a page'), value: b64('large'.repeat(8_000)) })
  for (let i = 0; i < WRITES; i++) {
    const lease = i % 20 === 7 ? '77' : '0'
    await post('kv/put', { key: b64(`config/${i % 20}`), value: b64(`${i}`), lease })
    if (i === 25) await post('kv/compaction', { revision: '20' })
  }
  await post('kv/deleterange', { key: b64('config/1'), range_end: b64('config/2') })
  await post('kv/txn', {
    compare: [{ key: b64('config/3'), result: 'GREATER', target: 'VERSION', version: '1' }],
    success: [{ request_put: { key: b64('in a transaction'), value: b64('yes') } }],
  })
  await putAsAnn(cluster, build, 'ann/last')
  const all = { key: 'AA==', range_end: 'AA==' }
  const reads = []
  for (const [path, request] of [
    ['kv/range', all],
    ['kv/range', { ...all, revision: '40' }],
    ['lease/timetolive', { ID: '77', keys: true }],
    ['cluster/member/list', {}],
    ['auth/status', {}],
    ['auth/user/list', {}],
    ['auth/role/get', { role: 'writer' }],
    ...users.map((name) => ['auth/user/get', { name }]),
  ])
    reads.push({ path, request, answer: await post(path, request) })
  await stopAll(cluster)
  return { basePort: BASE_PORT, members: cluster.names, reads }
}

async function writeTables(cluster) {
  await startAll(cluster)
  await runTables(build, 'write', cluster.endpoints.join())
  await stopAll(cluster)
}

async function writeLone(cluster) {
  await runTables(build, 'write', cluster.node('n1').dataDir)
}

async function writeIndexes(cluster) {
  const { dataDir } = cluster.node('n1')
  await runIndexes(build, 'write', { dataDir, archive: join(cluster.root, 'archive') })
  await quorate(build, 'tables', 'export', join(cluster.root, 'all.jsonl'), '--data-dir', dataDir)
}

async function writeHealed(cluster) {
  const ids = await formAndHeal(cluster, build)
  await stopAll(cluster)
  return { basePort: BASE_PORT, ids }
}

async function writeFourParties(cluster, write) {
  const expected = await write(cluster, build)
  await stopAll(cluster)
  return { basePort: BASE_PORT, ...expected }
}

async function stopAll(cluster) {
  // One log ends as after a crash.
  await cluster.node('n2').stop('SIGKILL')
  await Promise.all(cluster.nodes.map((node) => node.stop('SIGTERM')))
  if (cluster.failures.length > 0) throw new Error(cluster.failures.join('\n'))
}

async function writeMachine(cluster) {
  const nodes = await Promise.all(
    cluster.names.map((name) => embedJournal(createNode, cluster, name)),
  )
  for (let i = 0; i < WRITES; i++) await appendJournal(nodes, `${i};`)
  const journal = await readJournal(nodes[0])
  for (const node of nodes) await node.close()
  return { journal }
}

async function writeDefined(cluster) {
  const { shop, nodes } = await embedShop(build, cluster)
  await fillShop(shop, nodes, WRITES)
  const state = await readShop(shop, nodes[0])
  for (const node of nodes) await node.close()
  return { state }
}

/** Each file in hex, in which equal bytes compress at any offset. Zeros at its end are left out. */
function filesOf(root) {
  const names = readdirSync(root, { recursive: true })
    .filter((name) => statSync(join(root, name)).isFile())
    .filter((name) => !/^logs|incidents|lock$|\.crt$|(ca|tls)\.key$/.test(name))
  return names.sort().map((name) => {
    const bytes = readFileSync(join(root, name))
    const used = bytes.findLastIndex((byte) => byte !== 0) + 1
    return { name, size: bytes.length, hex: bytes.toString('hex', 0, used) }
  })
}

function protoImage() {
  const buf = join(import.meta.dirname, '../../node_modules/.bin/buf')
  const args = ['build', 'proto', '--exclude-source-info', '--output', '-#format=json']
  return JSON.parse(execFileSync(buf, args, { cwd: build }))
}

function save(name, content) {
  mkdirSync(join(import.meta.dirname, VERSION), { recursive: true })
  writeFileSync(sampleFile(VERSION, name), brotliCompressSync(JSON.stringify(content)))
}

function replace(name, content) {
  for (const release of releasesWith(name))
    if (isBefore(release, VERSION)) rmSync(sampleFile(release, name))
  save(name, content)
}

const isWanted = (name) => process.argv.length <= 3 || process.argv.includes(name, 3)
if (isWanted('blocks')) replace('blocks', recordBlocks(build))
if (isWanted('proto')) replace('proto', protoImage())
if (isWanted('logs')) save('logs', await recordLogs(build))
const both = {
  store: writeStore,
  machine: writeMachine,
  defined: writeDefined,
  tables: writeTables,
}
const raft = {
  ...both,
  lone: writeLone,
  indexes: writeIndexes,
  healed: writeHealed,
  undone: ({ root }) => writeUndone(build, root),
  forked: ({ root }) => writeForked(build, root),
}
const pbft = {
  ...both,
  parties: (cluster) => writeFourParties(cluster, writeParties),
  rootless: (cluster) => writeFourParties(cluster, writeRootless),
}
for (const [protocol, kinds] of Object.entries({ raft, pbft }))
  for (const [kind, write] of Object.entries(kinds)) {
    if (!isWanted(`${protocol}-${kind}`)) continue
    // It stays after a failure, with the nodes' logs.
    const root = mkdtempSync(join(tmpdir(), 'quorate-released-'))
    const flags = ['--snapshot-count', '20', '--bcrypt-cost', '4']
    const options = {
      protocol,
      root,
      flags,
      basePort: BASE_PORT,
      ...(kind === 'healed' && AUTO_JOIN),
      ...(kind === 'rootless' && { isRootless: true }),
    }
    const create = ['parties', 'rootless'].includes(kind) ? createParties : createCluster
    const cluster = await create(build, options)
    const expected = await write(cluster).finally(() => cluster.close())
    save(`${protocol}-${kind}`, { ...expected, files: filesOf(root) })
    rmSync(root, { recursive: true })
  }
process.exit(0)
