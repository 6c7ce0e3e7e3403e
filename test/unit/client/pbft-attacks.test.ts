/** Attacks of faulty replicas on the PBFT client. */
import { afterEach, expect, it } from 'vitest'
import { utf8Decode } from '../../../src/base/utf8.js'
import { Client, type ClientError, type ClientOptions } from '../../../src/client/index.js'
import { signerOf } from '../../support/keys.js'
import { FakePbft } from './fake-pbft.js'

const closing: { close(): unknown }[] = []
afterEach(async () => {
  for (const one of closing.splice(0).reverse()) await one.close()
})

async function clusterFor(signer = signerOf(77)): Promise<FakePbft> {
  const cluster = await FakePbft.start({ clients: [signer] })
  closing.push(cluster)
  return cluster
}

function clientOf(cluster: FakePbft, options: Partial<ClientOptions> = {}): Client {
  const client = new Client({
    endpoints: cluster.endpoints,
    primaryMs: 150,
    commandTimeoutMs: 120_000,
    pbft: { signer: signerOf(77), cluster: { clusterId: 'c', replicas: cluster.keys } },
    ...options,
  })
  closing.push(client)
  return client
}

it('a replica that claims to be a cluster of one is not trusted, even if the keys come from the replicas', async () => {
  const cluster = await clusterFor()
  await clientOf(cluster).put('k', 'v')
  const n1 = cluster.node('n1')
  const apply = n1.apply.bind(n1)
  n1.apply = (entry) => {
    n1.lie = entry.requests[0]?.session === 0 ? 'none' : 'wrong-result'
    apply(entry)
  }
  const status = n1.report.bind(n1)
  const replicaKeys = [{ name: 'n1', publicKey: n1.signer.publicKey }]
  n1.report = () => ({ ...status(), pbft: { ...status().pbft!, replicaKeys } })
  const found = await clientOf(cluster, { pbft: { signer: signerOf(77) } }).get('k')
  expect(utf8Decode(found!.value)).toBe('v')
})

it("a replica with another one's name gets no proof for it if the cluster file contains the endpoints", async () => {
  const cluster = await clusterFor()
  const n4 = cluster.node('n4')
  const status = n4.report.bind(n4)
  n4.report = () => ({ ...status(), name: 'n1' })
  let proofs = 0
  n4.signed.listen = () => {
    proofs++
    return null
  }
  const endpoints = new Map(cluster.nodes.map(({ name, endpoint }) => [name, endpoint]))
  const trust = { clusterId: 'c', replicas: cluster.keys, endpoints }
  const client = clientOf(cluster, { pbft: { signer: signerOf(77), cluster: trust } })
  for (let i = 0; i < 10; i++) await client.put('k', String(i))
  expect(proofs).toBe(0)
})

it('a command that was reported as failed is not executed when the replicas are available again', async () => {
  const cluster = await clusterFor()
  const ports = cluster.endpoints.map((endpoint) => Number(endpoint.split(':')[1]))
  const client = clientOf(cluster, { failFast: true })
  for (const node of cluster.nodes) await node.close()
  await expect(client.put('a', 'ghost')).rejects.toMatchObject({ kind: 'Unavailable' })
  for (const [i, node] of cluster.nodes.entries()) await node.listen(ports[i])
  await expect.poll(() => client.put('b', '1').catch(() => null)).not.toBeNull()
  expect(await client.get('a')).toBeNull()
})

it('an earlier rejection does not count after a connection was lost', async () => {
  const cluster = await clusterFor()
  const client = clientOf(cluster)
  // n1 and n2 do not know the client yet.
  const doors = ['n1', 'n2'].map((name) => cluster.node(name).signed)
  const known = doors.map((door) => door.listen)
  for (const door of doors) door.listen = () => null
  await expect(client.put('k', '0')).rejects.toMatchObject({ kind: 'NotPermitted' })
  doors.forEach((door, i) => {
    door.listen = known[i]!
  })
  await expect.poll(() => client.put('k', '1').catch(() => null)).not.toBeNull()
  for (let i = 0; i < 20; i++) await client.put('k', String(i))
  const writing = client.put('k', 'last')
  await cluster.node('n4').close()
  await writing
})

it('more large answers than a session can store are all delivered', { tags: 'slow' }, async () => {
  const client = clientOf(await clusterFor(), { commandTimeoutMs: 240_000 })
  await client.put('large', 'x'.repeat(1_000_000))
  const again = { ignoreValue: true, prevKv: true }
  const asked = Array.from({ length: 40 }, () => client.put('large', '', again))
  for (const { prevKv } of await Promise.all(asked)) expect(prevKv?.value.length).toBe(1_000_000)
})

it('a replica that uses the names of others excludes no client if the cluster file contains no endpoints', async () => {
  const cluster = await clusterFor()
  // The cluster file as `quorate pki` writes it.
  const trust = { clusterId: 'c', replicas: cluster.keys }
  const newClient = () => clientOf(cluster, { pbft: { signer: signerOf(77), cluster: trust } })
  const n4 = cluster.node('n4')
  const status = n4.report.bind(n4)
  let name = 'n4'
  n4.report = () => ({ ...status(), name })
  const proofs = new Map<string, Uint8Array>()
  n4.signed.listen = (proof) => {
    proofs.set(name, new Uint8Array(proof))
    return { principal: '', end: () => {} }
  }
  // Each client is one call of `quorate put`.
  for (name of ['n1', 'n2', 'n3']) {
    const client = newClient()
    await client.put('k', name)
    await expect.poll(() => proofs.has(name)).toBe(true)
    client.close()
  }
  for (const [at, proof] of proofs)
    for (let i = 0; i < 16; i++) cluster.node(at).signed.listen(proof, () => {})
  await newClient().put('k', 'last')
})

it.each([false, true])(
  'a command that a replica received is not reported as failed if all become unreachable (failFast: %s)',
  { tags: 'slow' },
  async (failFast) => {
    const cluster = await clusterFor()
    const client = clientOf(cluster, { failFast })
    await client.put('k', '0')
    // The request is ordered, and then the client loses all connections.
    cluster.node('n1').submit = (request) => {
      cluster.order(request)
      for (const node of cluster.nodes) {
        node.lie = 'silent'
        void node.close()
      }
    }
    const outcome = await client
      .put('k', 'executed', { timeoutMs: 3_000 })
      .catch((error: ClientError) => error.kind)
    expect(cluster.ordered.some(({ session, seq }) => session > 0 && seq === 2)).toBe(true)
    expect(outcome).toBe('Indeterminate')
  },
)

it('a command that a replica received is not reported as rejected if the replicas no longer know its key', async () => {
  const cluster = await clusterFor()
  const client = clientOf(cluster)
  await client.put('k', '0')
  // The request is ordered, and then all replicas restart with another cluster file.
  cluster.node('n1').submit = (request) => {
    cluster.order(request)
    for (const node of cluster.nodes) {
      node.lie = 'silent'
      node.signed.listen = () => null
      const port = Number(node.endpoint.split(':')[1])
      void node.close().then(() => node.listen(port))
    }
  }
  const error = await client.put('k', 'executed').catch((thrown: ClientError) => thrown)
  expect(error).toMatchObject({
    kind: 'Indeterminate',
    message: expect.stringContaining("this client's key is not accepted"),
  })
  expect(utf8Decode(cluster.ordered.at(-1)!.command)).toContain('executed')
})
