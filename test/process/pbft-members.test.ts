/**
 * Real processes grow and shrink while a client with the first cluster file writes and reads: from
 * four replicas to five and back, or to seven with `QUORATE_TESTS=all`. The initial ones leave.
 */
import { copyFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { toHex } from '../../src/base/bytes.js'
import { sign } from '../../src/cli/commands/member-sign.js'
import { verify } from '../../src/cli/commands/member-verify.js'
import { keyFileOf, nodeClientOf } from '../../src/cli/dev/keys.js'
import type { LocalCluster } from '../../src/cli/local/cluster.js'
import { writeKeyFile } from '../../src/cli/new-file.js'
import type { Client } from '../../src/client/client.js'
import { quorum } from '../../src/consensus/pbft/quorum.js'
import { readClusterFile } from '../../src/crypto/cluster-file.js'
import { generateKey } from '../../src/crypto/key-file.js'
import { runHere } from '../unit/cli/run.js'
import { testCluster } from './support/cluster.js'

const ADDED = process.env.QUORATE_TESTS === 'all' ? 3 : 1
const PATIENT = { timeoutMs: 60_000 }
/** An added replica may still be catching up when the next change is committed. */
const ADDED_IS_LATE =
  /^the change is committed, but not confirmed by n[5-7](, n[5-7])*\nrequests are paused .*\n/

/** Has Q replicas sign the change, and puts it into force. */
async function change({ root }: LocalCluster, words: readonly string[]): Promise<string> {
  const file = join(root, 'cluster.json')
  const changeFile = join(root, `${words[0]}-${words[1]}.json`)
  const flags = ['--cluster-file', file, '--change-file', changeFile, '--command-timeout', '60s']
  const { replicas } = readClusterFile(file)
  const needed = quorum(replicas.length)
  const run = () => runHere(['member', ...words, ...flags])
  expect((await run()).stdout).toContain(`needs the signatures of ${needed} replicas`)
  for (const { name } of replicas.slice(-needed))
    sign(changeFile, { signingKey: keyFileOf(root, name) })
  const { code, stdout, stderr } = await run()
  expect({ code, stderr: stderr.replace(ADDED_IS_LATE, '') }).toEqual({ code: 0, stderr: '' })
  return stdout
}

async function add(cluster: LocalCluster, name: string): Promise<string> {
  const { peerPort, clientPort } = cluster.add(name)
  const key = generateKey()
  writeKeyFile(keyFileOf(cluster.root, name), key.pem)
  writeKeyFile(keyFileOf(cluster.root, nodeClientOf(name)), generateKey().pem)
  const told = await change(cluster, [
    ...['add', name, '--public-key', toHex(key.publicKey)],
    ...['--peer-urls', `http://127.0.0.1:${peerPort}`, '--client-url', `127.0.0.1:${clientPort}`],
  ])
  cluster.node(name).start()
  return told
}

/** Each read has to return what was written before it. Resolves with the number of writes. */
async function work(client: Client, isOver: () => boolean): Promise<number> {
  for (let count = 1; ; count++, await sleep(20)) {
    await client.put('count', `${count}`, PATIENT)
    const read = await client.get('count', PATIENT)
    expect(new TextDecoder().decode(read?.value)).toBe(`${count}`)
    if (isOver()) return count
  }
}

it('replicas are added and removed under load, and a client with the first file follows', async () => {
  const cluster = await testCluster({ protocol: 'pbft' })
  try {
    const [file, firstFile] = ['cluster.json', 'first.json'].map((one) => join(cluster.root, one))
    await copyFile(file!, firstFile!)
    let isOver = false
    const writes = work(cluster.client, () => isOver)
    // Awaited below.
    writes.catch(() => {})
    for (let n = 5; n <= 4 + ADDED; n++)
      expect(await add(cluster, `n${n}`)).toContain(`Of the ${n} replicas ${n === 7 ? 2 : 1} may`)
    for (let n = 1; n <= ADDED; n++) {
      await change(cluster, ['remove', `n${n}`])
      expect(await cluster.node(`n${n}`).process.exited()).toBe(0)
    }
    isOver = true
    const count = await writes
    verify(file!, { clusterFile: firstFile! })

    // n4 knows the others from its log alone. It and every added replica are needed for Q now.
    const left = cluster.nodes.slice(ADDED).map(({ name }) => name)
    await cluster.node('n4').stop('SIGKILL')
    cluster.node('n4').start({ flags: ['--cluster-file', firstFile!] })
    await cluster.converged(left)
    await cluster.node(left.find((name) => name !== 'n4')!).stop('SIGKILL')
    await cluster.client.put('count', 'last', PATIENT)
    const late = cluster.newClient({ endpoints: cluster.endpoints.slice(0, 4) })
    expect((await late.get('count', PATIENT).finally(() => late.close()))?.version).toBe(count + 1)
  } finally {
    await cluster.close()
  }
})
