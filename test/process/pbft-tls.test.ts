/** Four replicas and a gateway over TLS that require client certificates. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { keyFileOf, nodeClientOf } from '../../src/cli/dev/keys.js'
import { EtcdClient } from '../../src/client/index.js'
import { Authority, writePair } from '../support/certificates.js'
import { startGateway, testCluster } from './support/cluster.js'

it('a PBFT cluster and its gateway accept only clients with a certificate', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-pbft-tls-'))
  const authority = await Authority.make()
  const caFile = join(dir, 'ca.crt')
  await writeFile(caFile, authority.cert)
  const { certFile, keyFile } = writePair(dir, 'all', await authority.issue())
  const port = ['--cert-file', certFile, '--key-file', keyFile, '--trusted-ca-file', caFile]
  const tls = { caFile, certFile, keyFile }
  const cluster = await testCluster({ protocol: 'pbft', tls })
  const toReplicas = ['--cacert', caFile, '--client-cert-file', certFile]
  const signingKey = keyFileOf(cluster.root, nodeClientOf('n1'))
  const gateway = await startGateway(cluster.root, signingKey, [
    ...[...toReplicas, '--client-key-file', keyFile],
    ...['--endpoints', cluster.endpoints.join(',')],
    ...port,
  ])
  const client = new EtcdClient({ endpoints: [gateway.endpoint], tls, requestTimeoutMs: 20_000 })
  const stranger = new EtcdClient({
    endpoints: [gateway.endpoint],
    tls: { caFile },
    requestTimeoutMs: 500,
  })
  try {
    await cluster.client.put('a', '1')
    const { kvs } = await client.range('a')
    expect(kvs.map(({ value }) => Buffer.from(value).toString())).toEqual(['1'])
    // On a busy machine the first attempts may time out before the handshake.
    const rejection = () => stranger.range('a').then(String, (error: Error) => error.message)
    await expect.poll(rejection).toContain('client certificate')
  } finally {
    client.close()
    stranger.close()
    await gateway.close()
    await cluster.close()
    await rm(dir, { recursive: true, force: true })
  }
})
