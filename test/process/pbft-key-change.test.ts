/** Four real processes, of which one is lost with its disk and replaced under a new key. */
import { copyFile, readFile, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { toHex } from '../../src/base/bytes.js'
import { sign } from '../../src/cli/commands/member-sign.js'
import { keyFileOf } from '../../src/cli/dev/keys.js'
import { writeKeyFile } from '../../src/cli/new-file.js'
import { readClusterFile, withKeyChange } from '../../src/crypto/cluster-file.js'
import { fromJson } from '../../src/crypto/key-change-file.js'
import { generateKey } from '../../src/crypto/key-file.js'
import { runHere } from '../unit/cli/run.js'
import { testCluster } from './support/cluster.js'

async function unmadeFile(root: string): Promise<string> {
  const [former, changeFile, file] = [
    join(root, 'former.json'),
    join(root, 'n3.json'),
    join(root, 'unmade.json'),
  ]
  const flags = ['--cluster-file', former, '--change-file', changeFile]
  await runHere([
    'member',
    'replace',
    'n3',
    '--public-key',
    toHex(generateKey().publicKey),
    ...flags,
  ])
  for (const name of ['n1', 'n3', 'n4']) sign(changeFile, { signingKey: keyFileOf(root, name) })
  const change = fromJson(JSON.parse(await readFile(changeFile, 'utf8')))
  await writeFile(file, withKeyChange(await readFile(former, 'utf8'), change))
  return file
}

it('a replica gets a new key signed by Q others, and its votes count afterwards', async () => {
  const cluster = await testCluster({ protocol: 'pbft' })
  try {
    const { root } = cluster
    const file = join(root, 'cluster.json')
    const newKey = join(root, 'new.key')
    await cluster.client.put('a', '1')
    await cluster.node('n2').stop('SIGKILL')
    const former = join(root, 'former')
    await rename(cluster.node('n2').dataDir, former)
    await copyFile(file, join(root, 'former.json'))
    const { pem, publicKey: bytes } = generateKey()
    writeKeyFile(newKey, pem)
    const publicKey = toHex(bytes)
    const changeFile = join(root, 'change.json')
    const replace = () =>
      runHere([
        ...['member', 'replace', 'n2', '--public-key', publicKey, '--change-file', changeFile],
        ...['--cluster-file', file, '--endpoints', cluster.endpoints.join()],
        ...['--command-timeout', '20s'],
      ])
    expect((await replace()).stdout).toContain('needs the signatures of 3 replicas')
    // The replica that is being replaced cannot block that with an invalid signature.
    const proposed = JSON.parse(await readFile(changeFile, 'utf8'))
    await writeFile(
      changeFile,
      JSON.stringify({ ...proposed, signatures: { n2: '00'.repeat(64) } }),
    )
    // `quorate member sign`, without starting a process for each signature.
    for (const name of ['n1', 'n3', 'n4']) sign(changeFile, { signingKey: keyFileOf(root, name) })
    expect(await replace()).toMatchObject({ code: 0, stderr: '' })
    expect(readClusterFile(file).changes).toHaveLength(1)
    expect(JSON.parse(await readFile(file, 'utf8')).nodes[1].publicKey).toBe(publicKey)
    // A client with the old cluster file keeps working.
    await cluster.client.put('b', '2')
    cluster.node('n2').start({ flags: ['--signing-key-file', newKey] })
    await cluster.converged()
    for (const command of ['member list', 'endpoint status', 'alarm list']) {
      const flags = ['--cluster-file', file, '--signing-key', newKey, '--command-timeout', '20s']
      expect(await runHere([...command.split(' '), ...flags])).toMatchObject({ code: 0 })
    }
    await cluster.node('n4').stop('SIGKILL')
    await cluster.client.put('c', '3')
    // The lost machine comes back, and learns from the others that its key was replaced.
    await cluster.node('n2').stop('SIGKILL')
    const flags = ['--data-dir', former, '--cluster-file', join(root, 'former.json')]
    for (const code of [0, 7]) {
      cluster.node('n2').start({ flags })
      expect(await cluster.node('n2').process.exited()).toBe(code)
    }
    // A file with a change that was signed for the same epoch, and never made.
    cluster.node('n4').start({ flags: ['--cluster-file', await unmadeFile(root)] })
    expect(await cluster.node('n4').process.exited()).toBe(2)
  } finally {
    await cluster.close()
  }
})
