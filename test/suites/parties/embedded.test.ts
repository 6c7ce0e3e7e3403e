/** The recovery of a lost disk in docs/library/embedded-cluster.md. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { toHex } from '../../../src/base/bytes.js'
import { addClients } from '../../../src/crypto/cluster-file.js'
import { generateKey } from '../../../src/crypto/key-file.js'
import { embedded, read, write } from '../../process/support/embedded-nodes.js'

it('embedded replicas replace one that has lost its disk, and keep an added client', async () => {
  const { start, root, keysOf } = await embedded(4, 'pbft')
  const [n1, n2, n3, n4] = await Promise.all([start('n1'), start('n2'), start('n3'), start('n4')])
  await write(n1, 'a')
  await n4.close()
  rmSync(join(root, 'n4'), { recursive: true })

  const { clusterFile, keyFile } = keysOf('n4')
  const replaceBy = (key: Uint8Array) =>
    n1.members.propose({ replace: 'n4', publicKey: toHex(key) })
  const client = { name: 'added', publicKey: generateKey().publicKey }
  writeFileSync(clusterFile, addClients(readFileSync(clusterFile, 'utf8'), [client]))
  await expect.poll(() => replaceBy(client.publicKey).catch(String)).toContain('the client added')

  const key = generateKey()
  let change = await replaceBy(key.publicKey)
  for (const node of [n1, n2, n3]) change = await node.members.sign(change)
  const text = await n1.members.commit(change)
  expect(text).toContain(toHex(client.publicKey))
  writeFileSync(clusterFile, text)
  writeFileSync(keyFile, key.pem)
  expect(await read(await start('n4'))).toBe('a')
  expect(n1.status().warnings?.join()).not.toContain('cluster file')
})
