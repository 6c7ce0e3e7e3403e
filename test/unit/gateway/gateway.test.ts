/** A complete gateway to replicas of which some are faulty: etcd's clients get correct answers or an error. */

import { get } from 'node:http'
import { afterEach, describe, expect, it } from 'vitest'
import { toHex } from '../../../src/base/bytes.js'
import { utf8Decode } from '../../../src/base/utf8.js'
import { Client, compare, EtcdClient, op } from '../../../src/client/index.js'
import { SUPPORTED_FEATURES } from '../../../src/consensus/features.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import {
  AlarmRequest,
  AlarmRequest_AlarmAction,
  AlarmType,
} from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { ChangesQuery } from '../../../src/gen/quorate/kv/v1/kv.js'
import { CommandTag, encodeCommand } from '../../../src/machine/kv/commands.js'
import type { GatewayConfig } from '../../../src/node/gateway/config.js'
import { Gateway } from '../../../src/node/gateway/gateway.js'
import { connect } from '../../../src/rpc/channel.js'
import { etcdKv, etcdMaintenance } from '../../../src/rpc/etcd-services.js'
import { faultInjection, quorate } from '../../../src/rpc/services.js'
import { FakePbft } from '../client/fake-pbft.js'
import { b, command, put } from '../machine/helpers.js'
import { refusal } from '../server/etcd/member.js'

const signer = nodeSuite.signer(new Uint8Array(32).fill(50))
const cleanUp: (() => unknown)[] = []
afterEach(async () => {
  for (const one of cleanUp.splice(0).reverse()) await one()
})

async function startCluster(options: Parameters<typeof FakePbft.start>[0] = {}): Promise<FakePbft> {
  const cluster = await FakePbft.start(options)
  cleanUp.push(() => cluster.close())
  return cluster
}

async function startGateway(
  cluster: FakePbft,
  more: Partial<GatewayConfig> = {},
  file: Partial<GatewayConfig['cluster']> = {},
): Promise<{ gateway: Gateway; client: EtcdClient }> {
  const gateway = await Gateway.start({
    listen: { host: '127.0.0.1', port: 0 },
    cluster: {
      clusterId: 'c',
      token: 't',
      replicas: cluster.keys,
      clients: [],
      allowAnonymousClients: true,
      endpoints: new Map(),
      ...file,
    },
    endpoints: cluster.endpoints,
    signer,
    http: { hosts: [], origins: [] },
    commandTimeoutMs: 5_000,
    dialTimeoutMs: 2_000,
    watchMs: 10,
    ...more,
  })
  cleanUp.push(() => gateway.close())
  const client = new EtcdClient({ endpoints: [gateway.endpoint], attemptTimeoutMs: 5_000 })
  cleanUp.push(() => client.close())
  return { gateway, client }
}

const page = (gateway: Gateway, path: string): Promise<string> =>
  new Promise((done, fail) => {
    get(`http://${gateway.endpoint}${path}`, (response) => {
      let text = ''
      response.on('data', (chunk: Buffer) => {
        text += chunk.toString()
      })
      response.on('end', () => done(text))
    }).on('error', fail)
  })

it('manages no members, and reports where that is done', async () => {
  const { client } = await startGateway(await startCluster())
  const added = { peerURLs: ['http://10.0.0.5:2380'], isLearner: false }
  await expect(client.memberAdd(added)).rejects.toThrow('quorate member add')
})

describe.each(['none', 'wrong-result', 'silent', 'impersonates', 'drops', 'wrong-key'] as const)(
  'with a faulty replica: %s',
  (lie) => {
    it('keys, transactions, watches, leases and locks are as f+1 replicas confirm', {
      tags: 'slow',
    }, async () => {
      const cluster = await startCluster()
      cluster.node('n3').lie = lie
      const { client } = await startGateway(cluster)
      await client.put('a', '1')
      const watch = client.watch('a', { prevKv: true })
      expect(await watch.created).toBe(2)
      await client.put('a', '2')
      const { value: batch } = await watch.next()
      expect(
        batch?.events.map(({ kv, prevKv }) => [utf8Decode(kv.value), utf8Decode(prevKv!.value)]),
      ).toEqual([['2', '1']])
      expect(utf8Decode((await client.get('a'))!.value)).toBe('2')
      // In etcd, a serializable read may come from one member's store. Here it is ordered like any other.
      expect(utf8Decode((await client.get('a', { serializable: true }))!.value)).toBe('2')
      const changed = await client
        .txn()
        .if(compare.value('a', '=', '2'))
        .success(op.put('a', '3'))
        .commit()
      expect(changed.succeeded).toBe(true)
      expect(
        (await client.watch('a', { startRevision: 2 }).next()).value?.events.length,
      ).toBeGreaterThan(1)
      const lock = await client.lock('l')
      const second = client.lock('l')
      await lock.release()
      await (await second).release()
      await client.compact(4)
      await expect(client.watch('a', { startRevision: 2 }).next()).rejects.toThrow('compacted')
      const { kvs } = await client.range('', { prefix: true })
      expect(kvs.map(({ key }) => utf8Decode(key))).toEqual(['a'])
    })
  },
)

describe('users at a gateway', () => {
  const appKey = nodeSuite.signer(new Uint8Array(32).fill(52))
  const [ROOT, APP] = [toHex(signer.publicKey), toHex(appKey.publicKey)]
  const below = (prefix: string) => ({ key: b(prefix), rangeEnd: b(prefix.replace('/', '0')) })
  const DENIED = { kind: 'NotPermitted' }

  /** `app` may use the keys below `a/`. */
  async function withUsers() {
    const cluster = await startCluster()
    cluster.node('n3').lie = 'wrong-result'
    // Only with a root in its cluster file does a gateway manage users.
    const file = { genesis: { features: [...SUPPORTED_FEATURES], root: ROOT } }
    const { client: root } = await startGateway(cluster, {}, file)
    await expect(root.userDelete(APP)).rejects.toThrow('user name not found')
    await root.roleAdd('app')
    for (const [user, role] of [
      [ROOT, 'root'],
      [APP, 'app'],
    ] as const) {
      await root.userAdd(user, null)
      await root.userGrantRole(user, role)
    }
    const grant = (prefix: string) =>
      root.roleGrantPermission('app', { permType: 2, ...below(prefix) })
    await grant('a/')
    await root.authEnable()
    return {
      cluster,
      root,
      grant,
      app: (await startGateway(cluster, { signer: appKey }, file)).client,
    }
  }

  it('are managed with the key of root, and have no passwords', async () => {
    const { root, app } = await withUsers()
    expect((await root.userList()).users).toEqual([ROOT, APP].sort())
    expect((await root.authStatus()).enabled).toBe(true)
    await expect(app.userGrantRole(APP, 'root')).rejects.toMatchObject(DENIED)
    await expect(root.userAdd('ab'.repeat(32), 'secret')).rejects.toThrow('has no password')
  })

  it('watch and lock the keys that they may read, and no others', { tags: 'slow' }, async () => {
    const { root, app } = await withUsers()
    const watch = app.watch('a/', { prefix: true })
    await watch.created
    for (const key of ['b/1', 'b/2', 'a/1']) await root.put(key, 'v')
    expect((await watch.next()).value?.events.map(({ kv }) => utf8Decode(kv.key))).toEqual(['a/1'])
    await expect(app.watch('b/1').created).rejects.toMatchObject(DENIED)
    const lock = await root.lock('a/lock')
    const second = app.lock('a/lock')
    await lock.release()
    await (await second).release()
  })

  it('get the changes that were hidden before a grant', async () => {
    const { root, app, grant } = await withUsers()
    for (const key of ['b/1', 'a/1']) await root.put(key, 'v')
    await app.watch('a/1', { startRevision: 2 }).next()
    await grant('b/')
    await root.put('b/1', 'later')
    const { value } = await app.watch('b/1', { startRevision: 2 }).next()
    expect(value?.events[0]?.kv.modRevision).toBe(2)
  })

  it('lose their watches with their rights', async () => {
    const { root, app, grant } = await withUsers()
    await grant('b/')
    const [kept, lost] = [app.watch('a/1'), app.watch('b/1')]
    await Promise.all([kept.created, lost.created])
    await root.roleRevokePermission('app', below('b/'))
    await root.put('a/1', 'v')
    expect((await kept.next()).value?.revision).toBe(2)
    await grant('b/')
    await root.put('b/1', 'v')
    await expect(lost.next()).rejects.toMatchObject(DENIED)
    await root.userDelete(APP)
    await expect(kept.next()).rejects.toMatchObject(DENIED)
    await expect(app.watch('a/1', { startRevision: 2 }).next()).rejects.toMatchObject(DENIED)
  })

  it('get nothing of other keys from a replica', async () => {
    const { cluster, root } = await withUsers()
    await root.put('b/secret', 'secret')
    await root.txn().success(op.put('a/1', 'open'), op.put('b/secret', 'secret')).commit()
    const client = new Client({
      endpoints: cluster.endpoints,
      pbft: { cluster: { clusterId: 'c', replicas: cluster.keys }, signer: appKey },
    })
    cleanUp.push(() => client.close())
    const changes = (readableOnly: boolean) =>
      encodeCommand(
        CommandTag.CHANGES,
        ChangesQuery.encode({ fromRevision: 2, fromPlace: 0, readableOnly }).finish(),
      )
    const answer = Buffer.from(await client.query(changes(true))).toString()
    expect(answer).toContain('open')
    expect(answer).not.toContain('secret')
    // As in 0.5.0, whose gateways would miss changes, and whose replicas store the answer to a command.
    expect(utf8Decode(await client.query(changes(false)))).toContain('permission denied')
    expect(utf8Decode(await client.submit(changes(true)))).toContain('permission denied')
  })
})

describe('a gateway', () => {
  it('presents itself as a cluster of one, so that clients do not bypass it', async () => {
    const cluster = await startCluster()
    const { gateway, client } = await startGateway(cluster)
    await client.put('a', '1')
    const { members } = await client.memberList({ linearizable: true })
    expect(members.map(({ clientURLs }) => clientURLs)).toEqual([[`http://${gateway.endpoint}`]])
    const status = await client.status(gateway.endpoint)
    expect(status).toMatchObject({ leader: members[0]!.ID, errors: [], raftTerm: 0 })
    expect(status.header?.revision).toBe(2)
    await expect(client.hashKv(gateway.endpoint)).rejects.toThrow('no store to hash')
  })

  it('tells users of the quorate client which endpoints to use', { tags: 'slow' }, async () => {
    const { gateway } = await startGateway(await startCluster())
    const channel = connect(gateway.endpoint)
    cleanUp.push(() => channel.close())
    for (const call of [
      channel.unary(quorate.status, {}),
      channel.unary(faultInjection.setPartition, { blockedNodeIds: [], ttlMs: 0 }),
      channel.unary(quorate.submitCommand, {
        command: { session: 0, seq: 1, ackedThrough: 0, command: b(''), timeoutMs: 0 },
      }),
    ])
      expect(await refusal(call)).toMatch(/^12 this is a gateway/)
  })

  it('signs a command without a session, if its etcd API has that command', async () => {
    const cluster = await startCluster()
    cluster.node('n3').lie = 'wrong-result'
    const channel = connect((await startGateway(cluster)).gateway.endpoint)
    cleanUp.push(() => channel.close())
    const submit = (request: object) =>
      channel.unary(quorate.submitCommand, { command: undefined, ...request })
    await submit({ put: { key: 'a', value: '1' } })
    await submit({ raw: command.put(put({ key: 'b' })) })
    expect((await submit({ get: { key: 'a' } })).get).toEqual({
      revision: 3,
      found: true,
      value: '1',
    })
    expect(await refusal(submit({ raw: Uint8Array.of(CommandTag.USER_CHANGE_PASSWORD) }))).toMatch(
      /^3 raw cannot have/,
    )
  })

  it('serves health pages and metrics', async () => {
    const { gateway, client } = await startGateway(await startCluster())
    await client.put('a', '1')
    expect(await page(gateway, '/health')).toBe('{"health":"true","reason":""}')
    expect(await page(gateway, '/version')).toContain('etcdserver')
    const metrics = await page(gateway, '/metrics')
    expect(metrics).toContain('etcd_server_has_leader 1\n')
    expect(metrics).toMatch(/quorate_signatures_verified_total [1-9]/)
  })

  it('is unhealthy while an alarm prevents writes', async () => {
    const cluster = await startCluster()
    const channel = connect((await startGateway(cluster)).gateway.endpoint)
    cleanUp.push(() => channel.close())
    const { ACTIVATE } = AlarmRequest_AlarmAction
    const noSpace = { action: ACTIVATE, memberID: '1', alarm: AlarmType.NOSPACE }
    await channel.unary(etcdMaintenance.alarm, AlarmRequest.encode(noSpace).finish())
    const { gateway } = await startGateway(cluster)
    while (gateway.notReady() !== null) await page(gateway, '/health')
    expect(await page(gateway, '/health')).toBe('{"health":"false","reason":"ALARM NOSPACE"}')
    expect(await page(gateway, '/health?exclude=NOSPACE')).toBe('{"health":"true","reason":""}')
    expect(await page(gateway, '/readyz')).toBe('ok\n')
  })

  it('reports that it is not ready while the replicas are unavailable, and serves requests afterwards', {
    tags: 'slow',
  }, async () => {
    const cluster = await startCluster()
    const ports = cluster.endpoints.map((endpoint) => Number(endpoint.split(':')[1]))
    await cluster.close()
    const { gateway } = await startGateway(cluster, { commandTimeoutMs: 1_000 })
    expect(gateway.notReady()).toContain('no answer that 2 replicas agree on')
    const channel = connect(gateway.endpoint)
    cleanUp.push(() => channel.close())
    const asked = () => channel.unary(etcdKv.put, bytesOf('a'))
    // No replica has received it, so the client may repeat it.
    expect(await refusal(asked())).toBe('14 etcdserver: no leader')
    expect(gateway.notReady()).toContain(cluster.endpoints[0])
    const watching = await refusal(channel.unary(etcdKv.range, bytesOf('a')))
    expect(watching).toBe('14 etcdserver: no leader')
    await Promise.all(cluster.nodes.map((node, i) => node.listen(ports[i])))
    const end = performance.now() + 30_000
    while ((await refusal(asked())) !== 'null' && performance.now() < end);
    expect(gateway.notReady()).toBe(null)
  })

  it('reports that the replicas do not know its key', async () => {
    const cluster = await startCluster({ clients: [nodeSuite.signer(new Uint8Array(32).fill(51))] })
    const { gateway } = await startGateway(cluster)
    const channel = connect(gateway.endpoint)
    cleanUp.push(() => channel.close())
    const refused = await refusal(channel.unary(etcdKv.put, bytesOf('a')))
    expect(refused).toMatch(
      /^(7 etcdserver: permission denied|3 quorate: the signature is not valid)/,
    )
    expect(gateway.notReady()).toMatch(/key|signature/)
  })

  it('refuses to start for a Raft cluster, and names the solution', async () => {
    const cluster = await startCluster()
    for (const node of cluster.nodes) {
      const told = node.report()
      node.report = () => ({ ...told, protocol: 'raft' })
    }
    const started = startGateway(cluster)
    await expect(started).rejects.toThrow(/belong to a Raft cluster.*connect the clients to them/)
    await expect(started).rejects.toMatchObject({ exitCode: 2 })
    // One replica that reports another protocol is not enough.
    const other = await startCluster()
    const told = other.node('n1').report()
    other.node('n1').report = () => ({ ...told, protocol: 'raft' })
    await (await startGateway(other)).client.put('a', '1')
  })

  it('executes each request once, and its reads leave no trace in the store', {
    tags: 'slow',
  }, async () => {
    const cluster = await startCluster()
    const { client } = await startGateway(cluster)
    await Promise.all(Array.from({ length: 50 }, (_, i) => client.put(`k${i}`, 'v')))
    await Promise.all(Array.from({ length: 50 }, (_, i) => client.get(`k${i}`)))
    const { kvs, header } = await client.range('k', { prefix: true })
    expect(kvs.map(({ version }) => version)).toEqual(Array(50).fill(1))
    expect(header?.revision).toBe(51)
    const hashes = new Set(cluster.nodes.map(({ machine }) => machine.hash()))
    expect(hashes.size).toBe(1)
  })
})

function bytesOf(key: string): Uint8Array {
  const request = put({ key })
  return Uint8Array.of(0x0a, request.key.length, ...b(key))
}
