/** Watches, leases, locks and tables behind each configuration of docs/proxies.md. */
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { LocalCluster } from '../../../src/cli/local/cluster.js'
import { QUORATE } from '../../../src/cli/local/node.js'
import { EtcdClient } from '../../../src/client/index.js'
import { freePorts } from '../../support/ports.js'
import { Application } from './application.js'
import { type Backend, RECIPES, type RunningProxy, startProxy } from './proxy.js'

/** Longer than the default idle timeouts of HAProxy (50 s) and of nginx's gRPC mode (60 s). */
const IDLE_MS = 65_000
const USER = { name: 'app', password: 'secret' }

interface Server extends Backend {
  start(): Promise<unknown>
  stop(signal: 'SIGKILL' | 'SIGTERM'): Promise<unknown>
}

async function membersOf(cluster: LocalCluster): Promise<Server[]> {
  const ports = await freePorts(cluster.nodes.length)
  return cluster.nodes.map((node, at) => ({
    endpoint: node.endpoint,
    healthPort: ports[at]!,
    start() {
      node.start({ flags: ['--listen-metrics-urls', `http://127.0.0.1:${ports[at]}`] })
      return node.ready()
    },
    stop: (signal) => node.stop(signal),
  }))
}

async function gatewaysOf(cluster: LocalCluster): Promise<Server[]> {
  const { clusterFile, endpoints } = cluster
  return (await freePorts(2)).map((port) => {
    const endpoint = `127.0.0.1:${port}`
    const flags = ['--cluster-file', clusterFile, '--signing-key-file', cluster.keyFile('root')]
    const args = [QUORATE, 'gateway', ...flags, '--listen', endpoint, '--endpoints', `${endpoints}`]
    let running: ReturnType<LocalCluster['spawn']>
    return {
      endpoint,
      healthPort: port,
      start() {
        running = cluster.spawn(process.execPath, args)
        return running.logs('ready to serve client requests')
      },
      stop: (signal) => running.stop(signal),
    }
  })
}

/** Enables authentication. The name in the certificates is no user, as the manual demands. */
async function addUser({ endpoints, tls }: LocalCluster): Promise<void> {
  const admin = new EtcdClient({ endpoints, tls: tls!, requestTimeoutMs: 30_000 })
  for (const name of ['root', USER.name]) {
    await admin.userAdd(name, USER.password)
    await admin.roleAdd(name)
    await admin.userGrantRole(name, name)
  }
  const all = Uint8Array.of(0)
  await admin.roleGrantPermission(USER.name, { permType: 2, key: all, rangeEnd: all })
  await admin.authEnable()
  admin.close()
}

describe.each([
  ['Raft', {}],
  ['Raft with TLS', { tls: true }],
  ["PBFT's gateways", { protocol: 'pbft', parties: true }],
] as const)('%s', (_, options) => {
  let cluster: LocalCluster
  let servers: Server[]
  let applications: Application[] = []
  const closing: (Application | RunningProxy)[] = []
  const isRaft = !('protocol' in options)

  /** One application behind each kind of proxy. */
  async function deploy(idleSeconds?: number): Promise<Application[]> {
    const started = []
    for (const recipe of RECIPES) {
      const proxy = await startProxy(recipe, cluster, servers, { idleSeconds })
      const tls = cluster.tls === null ? {} : { tls: cluster.tls }
      const name = `${recipe} ${proxy.endpoint}`
      const application = new Application(name, { endpoints: [proxy.endpoint], ...tls })
      closing.push(application, proxy)
      started.push(await application.start())
    }
    return started
  }
  const checkAll = () => Promise.all(applications.map((one) => one.check()))

  beforeAll(async () => {
    cluster = await LocalCluster.create({ ...options, flags: ['--enable-fault-injection'] })
    const members = await membersOf(cluster)
    await Promise.all(members.map((member) => member.start()))
    servers = isRaft ? members : await gatewaysOf(cluster)
    if (!isRaft) await Promise.all(servers.map((gateway) => gateway.start()))
    applications = await deploy()
  })

  afterAll(async () => {
    for (const one of closing) await (one instanceof Application ? one.close() : one.stop())
    await cluster.close()
  })

  it('an application writes a burst of large rows, and a large value', async () => {
    for (const application of applications) {
      await application.writeBurst()
      await application.putLargeValue()
    }
    await checkAll()
  })

  it("nginx's default body limit rejects only the requests above it", async () => {
    const edit = (text: string) => text.replace('client_max_body_size 0;', '')
    const proxy = await startProxy('nginx, gRPC', cluster, servers, { edit })
    const tls = cluster.tls === null ? {} : { tls: cluster.tls }
    const application = new Application('limited', { endpoints: [proxy.endpoint], ...tls })
    onTestFinished(() => application.close().then(() => void proxy.stop()))
    await application.writeBurst()
    await expect(application.putLargeValue()).rejects.toMatchObject({
      kind: 'InvalidRequest',
      message: expect.stringContaining('413'),
    })
  })

  it('an idle application stays connected beyond the default timeouts', async () => {
    const before = applications.map(({ disconnects }) => disconnects)
    await sleep(IDLE_MS)
    expect(applications.map(({ disconnects }) => disconnects)).toEqual(before)
    await checkAll()
  })

  it.runIf(isRaft)('an application continues while each member in turn is cut off', async () => {
    const { client, nodes, names } = cluster
    const before = applications.map(({ disconnects }) => disconnects)
    for (const { name: lost } of nodes) {
      for (const { name, endpoint } of nodes)
        await client.setPartition(
          endpoint,
          name === lost ? names.filter((n) => n !== lost) : [lost],
        )
      await Promise.all(applications.map((one) => one.checkBeyondTtl()))
      for (const { endpoint } of nodes) await client.setPartition(endpoint, [])
      await cluster.healthy()
      await cluster.node(lost).ready()
    }
    for (const [at, { disconnects }] of applications.entries())
      expect(disconnects).toBeGreaterThan(before[at]!)
  })

  it.each(['SIGTERM', 'SIGKILL'] as const)(
    'an application continues while each server in turn restarts after %s',
    async (signal) => {
      for (const server of servers) {
        await server.stop(signal)
        await checkAll()
        await server.start()
        await checkAll()
      }
    },
  )

  it('an application continues if its idle streams are cut', async () => {
    const impatient = await deploy(2)
    await expect.poll(() => impatient.every(({ disconnects }) => disconnects > 0)).toBe(true)
    await Promise.all(impatient.map((one) => one.checkBeyondTtl()))
  })
})

it('an application with a certificate and a password starts, and outlives restarts', async () => {
  const flags = ['--client-cert-auth', '--bcrypt-cost', '4']
  const cluster = await LocalCluster.create({ tls: true, flags })
  onTestFinished(() => cluster.close())
  const members = await membersOf(cluster)
  await Promise.all(members.map((member) => member.start()))
  await addUser(cluster)
  const applications: Application[] = []
  for (const recipe of RECIPES) {
    const proxy = await startProxy(recipe, cluster, members)
    const options = { endpoints: [proxy.endpoint], tls: cluster.tls!, user: USER }
    const application = new Application(recipe, options)
    onTestFinished(() => application.close().then(() => void proxy.stop()))
    applications.push(await application.start())
  }
  // A restart invalidates the member's tokens, so the streams have to wait for a login again.
  for (const member of members) {
    await member.stop('SIGTERM')
    await member.start()
    await Promise.all(applications.map((one) => one.check()))
  }
  await Promise.all(applications.map((one) => one.checkBeyondTtl()))
})
