/** A PBFT client trusts the keys in the files that `quorate pki` writes. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { readPbftTrust } from 'quorate/client'
import { afterAll, describe, expect, it } from 'vitest'
import { writeKeyFile } from '../../../src/cli/new-file.js'
import { encodeClusterFile } from '../../../src/crypto/cluster-file.js'
import { generateKey } from '../../../src/crypto/key-file.js'

describe('readPbftTrust', () => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-trust-'))
  afterAll(() => rmSync(dir, { recursive: true }))
  const clusterFile = join(dir, 'cluster.json')
  const keyFile = join(dir, 'alice.key')
  const names = ['n1', 'n2', 'n3', 'n4']
  const nodes = names.map((name) => ({ name, publicKey: generateKey().publicKey }))
  const alice = generateKey()
  writeKeyFile(keyFile, alice.pem)
  const clients = [{ name: 'alice', publicKey: alice.publicKey }]
  writeFileSync(
    clusterFile,
    encodeClusterFile({ token: 'test', nodes, clients, allowAnonymousClients: false }),
  )

  it("returns the public keys of the replicas and the client's own key", async () => {
    const { cluster, signer } = await readPbftTrust({ clusterFile, keyFile })
    expect(cluster?.replicas).toEqual(nodes)
    expect(signer?.publicKey).toEqual(alice.publicKey)
  })

  it('returns no key if no key file is given', async () => {
    expect((await readPbftTrust({ clusterFile })).signer).toBeUndefined()
  })

  it('names a missing file', async () => {
    const missing = join(dir, 'bob.key')
    await expect(readPbftTrust({ clusterFile, keyFile: missing })).rejects.toThrow(missing)
  })
})
