// `.ci/long archive`: the archive against MinIO on loopback, which it installs from conda-forge unless it is on the PATH.
//   node test/suites/archive/run.mjs [--only TEXT] [--seed N] [--large]     --large adds an object of 5.1 GiB
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { nextInt, seededRandom } from '../../../dist/base/random.js'
import { LocalCluster } from '../../../dist/cli/local/cluster.js'
import { EtcdClient } from '../../../dist/client/index.js'
import { createNode } from '../../../dist/index.js'
import { Bucket, PART_BYTES } from '../../../dist/node/archive/bucket.js'
import { chunksOf, collect, inParallel } from '../../../dist/node/archive/objects.js'
import { locationOf } from '../../../dist/node/rules/location.js'
import { DOMAIN, gateTo, KEYS, startMinio } from './minio.mjs'

const { values: flags } = parseArgs({
  options: {
    only: { type: 'string', default: '' },
    seed: { type: 'string', default: '1' },
    large: { type: 'boolean' },
  },
})
const random = seededRandom(Number(flags.seed))
const draw = (max) => nextInt(random, 0, max)
const minio = await startMinio()
const ROOT = { name: 'root', password: 'root' }
const QUIET = { info() {}, warn() {}, error() {} }
const bucketAt = (url, options) => new Bucket(locationOf(url, 'the bucket'), options)
let directories = 0
const newDirectory = () => join(minio.root, `dir-${++directories}`)

function node(args, env = {}) {
  const options = { env: { ...process.env, ...env }, cwd: join(import.meta.dirname, '../../..') }
  return new Promise((done) =>
    execFile(process.execPath, args, options, (error, stdout, stderr) =>
      done({ code: error?.code ?? 0, stdout, text: stdout + stderr }),
    ),
  )
}

async function quorate(...args) {
  const { code, stdout, text } = await node(['bin/quorate.js', ...args])
  assert.equal(code, 0, text)
  return stdout
}

async function until(what, step) {
  for (const end = Date.now() + 90_000; ; await sleep(100)) {
    const result = await step().catch((error) => assert(Date.now() < end, error))
    if (result) return result
    assert(Date.now() < end, `not in time: ${what}`)
  }
}

const CHECKS = {
  async 'lists in pages, with both styles of address and any prefix'() {
    const prefix = "a b+c&d=ü%20'(x)"
    const byPath = bucketAt(`s3://bucket/${prefix}`)
    const lookup = (_name, _options, found) => found(null, [{ address: '127.0.0.1', family: 4 }])
    const url = `s3://bucket/${prefix}?style=host&endpoint=http://${DOMAIN}:${minio.port}`
    const byHost = bucketAt(url, { agent: { lookup, autoSelectFamily: true } })
    assert(await byHost.isEmpty())
    const names = Array.from({ length: 1_005 }, (_, at) => String(at).padStart(4, '0'))
    const put = (name) => (name % 2 ? byPath : byHost).put(`many/${name}`, [Buffer.from(name)])
    await collect(inParallel(names, 8, put))
    for (const bucket of [byPath, byHost]) {
      const listed = async (range) =>
        (await collect(bucket.list('many', range))).map((one) => one.name)
      assert.deepEqual(await listed(), names)
      assert.deepEqual(await listed({ after: '0999', pageHint: 1 }), names.slice(1_000))
      assert.equal(String(await bucket.get('many/1004', 1, 3)), '004')
      assert.deepEqual(await collect(bucket.list('')), [])
      await bucket.put('tree/branch/leaf', [])
      assert.deepEqual(await bucket.folders('tree'), ['branch'])
      assert(!(await bucket.isEmpty()))
      await bucket.delete('many/none')
      await assert.rejects(bucket.get('many/none', 0, 1), /is missing/)
      bucket.close()
    }
  },

  async 'uploads in parts, and ends an upload that fails'() {
    const bucket = bucketAt('s3://bucket/parts')
    const block = randomBytes(3_000_001)
    const bytes = flags.large ? Math.ceil(5.1 * 2 ** 30) : 2 * PART_BYTES + 1
    const [sent, read] = [createHash('sha256'), createHash('sha256')]
    function* chunks(failure) {
      for (let at = 0; at < bytes; at += block.length) {
        if (failure && at > PART_BYTES) throw failure
        const chunk = block.subarray(0, bytes - at)
        if (!failure) sent.update(chunk)
        yield chunk
      }
    }
    await bucket.put('whole', chunks())
    await assert.rejects(bucket.put('half', chunks(new Error('cut off'))), /cut off/)
    assert.deepEqual(await collect(bucket.list('')), [{ name: 'whole', bytes }])
    for await (const chunk of chunksOf(bucket, { name: 'whole', bytes })) read.update(chunk)
    assert.equal(read.digest('hex'), sent.digest('hex'))
    const query = { uploads: '', prefix: 'parts/half' }
    assert.doesNotMatch(String((await minio.s3.send({ method: 'GET', query })).body), /<Upload>/)
    await bucket.delete('whole')
    bucket.close()
  },

  async 'names the cause, writes on, and begins no empty store'() {
    const cases = [
      [{ AWS_SECRET_ACCESS_KEY: 'wrong-secret' }, /the secret key does not match/],
      [{ AWS_ACCESS_KEY_ID: 'wrong-id' }, /does not know the access key/],
      [{ AWS_ACCESS_KEY_ID: '' }, /there are no credentials/],
      [{ BUCKET: 'absent' }, /has no bucket absent/],
    ]
    const program = `const { createNode } = await import('quorate')
      const archive = 's3://' + (process.env.BUCKET ?? 'bucket') + '/causes'
      const options = { dataDir: process.argv[1], archive }
      await createNode({ ...options, restoreFrom: archive }).catch((e) => console.log('refused', e.stack))
      const node = await createNode(options)
      await node.client.put('key', 'value')
      while (node.status().warnings.length === 0) await new Promise((go) => setTimeout(go, 20))
      console.log('warned', node.status().warnings.join())
      await node.close()`
    for (const [env, cause] of cases) {
      const { code, text } = await node(['--input-type=module', '-e', program, newDirectory()], env)
      assert.equal(code, 0, text)
      for (const start of ['refused', 'warned'])
        assert.match(text, new RegExp(`${start}.*${cause.source}`))
      for (const secret of ['wrong-secret', 'wrong-id', ...Object.values(KEYS)])
        assert(!text.includes(secret))
    }
  },

  async 'names a wrong clock, and restores once it is set'() {
    const program = `let shift = 36e5
      const D = Date
      globalThis.Date = class extends D {
        constructor(...given) { super(...(given.length ? given : [D.now() + shift])) }
        static now() { return D.now() + shift }
      }
      const info = ({ progress }) => {
        if (progress === undefined) return
        console.log(progress)
        shift = 0
      }
      const { createNode } = await import('quorate')
      const archive = 's3://bucket/clock'
      const log = { info, warn() {}, error() {} }
      const node = await createNode({ dataDir: process.argv[1], archive, restoreFrom: archive, log })
      await node.client.put('key', 'value')
      await node.close()`
    const { code, text } = await node(['--input-type=module', '-e', program, newDirectory()])
    assert.equal(code, 0, text)
    assert.match(text, /clock of this machine is 60 minutes ahead/)
  },

  async 'a script on a shared directory ends by itself, and comes back without its disk'() {
    const program = `import { openTables, table } from 'quorate/tables'
      const to = 's3://bucket/script'
      const credentials = async () => (${JSON.stringify(KEYS)})
      const place = { dataDir: process.argv[1], archive: { to, credentials }, restoreFrom: to }
      const db = openTables(place, { visits: table() })
      console.log(await db.write(async ({ visits }) => {
        const count = ((await visits.get('all')) ?? 0) + 1
        visits.set('all', count)
        return count
      }))`
    const visit = async (dataDir) => {
      const env = { AWS_SECRET_ACCESS_KEY: '' }
      const { code, stdout, text } = await node(
        ['--input-type=module', '-e', program, dataDir],
        env,
      )
      assert.equal(code, 0, text)
      return Number(stdout)
    }
    const [first, second] = [newDirectory(), newDirectory()]
    assert.equal(await visit(first), 1)
    const together = await Promise.all([visit(first), visit(first), visit(first)])
    assert.deepEqual(together.sort(), [2, 3, 4])
    assert.equal(await visit(second), 5)
    assert.equal(await visit(newDirectory()), 6)
    const spans = JSON.parse(
      await quorate('snapshot', 'list', 's3://bucket/script', '--verify', '--json'),
    )
    assert.deepEqual(
      spans.map(({ backups }) => backups),
      [3],
    )
  },

  async 'saves and restores single backups'() {
    const source = await createNode({ dataDir: newDirectory(), listenClient: '127.0.0.1:0' })
    const save = (...args) =>
      quorate('snapshot', 'save', ...args, '--endpoints', source.clientEndpoint)
    await source.client.put('key', 'one')
    await save('s3://bucket/single/one.db')
    for (const value of ['two', 'three', 'four']) {
      await source.client.put('key', value)
      await save('s3://bucket/nightly/', '--keep', '2')
    }
    await source.close()
    assert.equal(
      JSON.parse(await quorate('snapshot', 'list', 's3://bucket/nightly', '--verify', '--json'))
        .length,
      2,
    )
    assert.match(await quorate('snapshot', 'status', 's3://bucket/single/one.db'), /^\w+, 2, /)
    for (const [restoreFrom, value] of [
      ['s3://bucket/single/one.db', 'one'],
      ['s3://bucket/nightly', 'four'],
    ]) {
      const restored = await createNode({ dataDir: newDirectory(), restoreFrom })
      assert.equal(String(Buffer.from((await restored.client.range('key')).kvs[0].value)), value)
      await restored.close()
    }
    const restoreFrom = 's3://bucket/single/on.db'
    await assert.rejects(createNode({ dataDir: newDirectory(), restoreFrom }), /nothing is there/)
  },

  async 'restores 20 moments of three nodes with killed leaders and a bucket that is away'() {
    const gate = await gateTo(minio.port)
    const archive = 's3://bucket/cluster'
    const cluster = await LocalCluster.start({
      flags: ['--archive', archive, '--archive-backup-interval=15s', '--bcrypt-cost=4'],
      env: { AWS_ENDPOINT_URL: gate.endpoint },
    })
    const { endpoints } = cluster
    const first = new EtcdClient({ endpoints })
    await first.userAdd(ROOT.name, ROOT.password)
    await first.userGrantRole(ROOT.name, 'root')
    await first.authEnable()
    first.close()
    const client = new EtcdClient({ endpoints, user: ROOT })
    const asker = cluster.newClient({ user: ROOT })
    const archiveOf = () =>
      until('a leader answers', async () => {
        const asked = await Promise.allSettled(endpoints.map((endpoint) => asker.status(endpoint)))
        return asked.find(({ value }) => value?.archive?.isSending)?.value
      })
    const killLeader = async () => {
      const leader = cluster.node((await archiveOf()).name)
      await leader.stop('SIGKILL')
      await sleep(1_500)
      leader.start()
      await leader.ready()
    }
    const leases = []
    const moments = []
    for (let round = 0; round < 20; round++) {
      let isOver = false
      const load = Array.from({ length: 4 }, async () => {
        while (!isOver)
          await change(client, leases)
            .catch(() => {})
            .then(() => sleep(5))
      })
      if (round === 8) gate.set(false)
      if (round === 13) {
        assert((await archiveOf()).archive.behindMs > 1_000)
        gate.set(true)
      }
      await sleep(200 + draw(800))
      if ([3, 10, 17].includes(round)) await killLeader()
      isOver = true
      await Promise.all(load)
      moments.push(await until('a quiet moment', () => quietMoment(client)))
      if (round === 13)
        await until('it catches up', async () => (await archiveOf()).archive.behindMs === 0)
    }
    // These were reached in the middle of the load.
    const { revision: last } = moments.at(-1).state
    const revisions = Array.from({ length: 5 }, () => last - draw(last - moments[0].state.revision))
    const histories = await Promise.all(revisions.map((revision) => keysOf(client, revision)))
    await until('the archive has all', async () => (await archiveOf()).archive.behindMs === 0)
    assert.deepEqual((await archiveOf()).warnings, [])
    const shown = await quorate(
      'status',
      '--user=root:root',
      '--dial-timeout=30s',
      `--endpoints=${endpoints}`,
    )
    assert.match(shown, /^archive s3:..bucket.cluster: .*, at revision \d+; backup of/m)
    client.close()
    assert.deepEqual(cluster.failures, [])
    await cluster.close()

    for (const { time, state } of moments)
      assert.deepEqual(await restored(archive, { restoreAt: time }, stateOf), state)
    for (const [at, restoreRevision] of revisions.entries())
      assert.deepEqual(await restored(archive, { restoreRevision }, keysOf), histories[at])
    const [span, ...others] = JSON.parse(
      await quorate('snapshot', 'list', archive, '--verify', '--json'),
    )
    assert.deepEqual(others, [])
    assert(span.backups > 1)
    const { leases: held, users } = moments.at(-1).state
    console.log(
      `  ${last} revisions, ${held.length} leases, ${users.length} users, ${span.pieces} pieces`,
    )
  },
}

async function change(client, leases) {
  const key = `key/${draw(200)}`
  const [user, role] = [`user${draw(5)}`, `role${draw(3)}`]
  const kind = draw(99)
  if (kind < 60) return client.put(key, randomBytes(draw(300)))
  if (kind < 70)
    return client
      .txn()
      .success(...[key, `${key}/twin`].map(putOf))
      .commit()
  if (kind < 76) return client.delete(key, { prefix: true })
  if (kind < 80) return leases.push((await client.grant(3_600 + draw(99))).ID)
  if (kind < 88) return client.put(key, 'leased', { lease: leases.at(-1 - draw(3)) })
  if (kind < 90) return client.revoke(leases.splice(draw(leases.length), 1)[0])
  if (kind < 91) return client.put(key, 'brief', { lease: (await client.grant(2)).ID })
  const permission = { permType: draw(2), key: Buffer.from(key), rangeEnd: Buffer.alloc(0) }
  return [
    () => client.userAdd(user, key),
    () => client.userAdd(user, key),
    () => client.userDelete(user),
    () => client.roleAdd(role),
    () => client.roleAdd(role),
    () => client.roleDelete(role),
    () => client.userGrantRole(user, role),
    () => client.roleGrantPermission(role, permission),
    () => client.roleGrantPermission(role, permission),
  ][kind - 91]()
}

function putOf(key) {
  const fields = { lease: '0', prevKv: false, ignoreValue: false, ignoreLease: false }
  return {
    request: {
      $case: 'requestPut',
      value: { key: Buffer.from(key), value: randomBytes(8), ...fields },
    },
  }
}

/** A time around which nothing has changed, and the state then. */
async function quietMoment(client) {
  const state = await stateOf(client)
  // A follower may hear of the last commit only with a heartbeat.
  await sleep(400)
  const time = Math.floor(Date.now() / 100) * 100
  return JSON.stringify(await stateOf(client)) === JSON.stringify(state) && { time, state }
}

async function keysOf(client, revision) {
  const { kvs, header } = await client.range('', { prefix: true, ...(revision && { revision }) })
  const hex = (bytes) => Buffer.from(bytes).toString('hex')
  const keys = kvs.map((one) => ({ ...one, key: hex(one.key), value: hex(one.value) }))
  return { revision: revision ?? header.revision, keys }
}

async function stateOf(client) {
  const each = (items, read) => Promise.all(items.map(async (one) => [one, await read(one)]))
  const ids = (await client.leases()).leases.map(({ ID }) => ID).sort()
  const rightsOf = ({ perm }) => perm.map((one) => `${one.permType} ${Buffer.from(one.key)}`)
  return {
    ...(await keysOf(client)),
    leases: await each(ids, async (id) => (await client.timeToLive(id)).grantedTTL),
    users: await each(
      (await client.userList()).users,
      async (name) => (await client.userGet(name)).roles,
    ),
    roles: await each((await client.roleList()).roles, (name) =>
      client.roleGet(name).then(rightsOf),
    ),
  }
}

async function restored(restoreFrom, wanted, read) {
  const options = { dataDir: newDirectory(), listenClient: '127.0.0.1:0', log: QUIET }
  // Keep the revisions, because the callers compare them with the original's.
  const one = await createNode({ ...options, restoreFrom, restoreBumpRevision: 0, ...wanted })
  const client = new EtcdClient({ endpoints: [one.clientEndpoint], user: ROOT })
  try {
    return await read(client)
  } finally {
    client.close()
    await one.close()
  }
}

let failed = 0
for (const [name, check] of Object.entries(CHECKS)) {
  if (!name.includes(flags.only)) continue
  const error = await check().catch((why) => why)
  console.log(`${error === undefined ? 'ok' : 'FAILED'}: ${name}`)
  if (error !== undefined) console.log(error)
  if (error !== undefined) failed++
}
process.exit(failed === 0 ? 0 : 1)
