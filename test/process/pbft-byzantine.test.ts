/** Four real processes, of which one shows every implemented Byzantine behaviour while clients write. */
import { expect, it } from 'vitest'
import { utf8Decode } from '../../src/base/utf8.js'
import { keyFileOf } from '../../src/cli/dev/keys.js'
import type { LocalCluster } from '../../src/cli/local/cluster.js'
import { type Client, Connections, EtcdClient } from '../../src/client/index.js'
import { runHere } from '../unit/cli/run.js'
import { counterOf, startGateway } from './support/cluster.js'
import { sharedCluster } from './support/shared.js'

const shared = sharedCluster({ protocol: 'pbft' })

/**
 * Kinds in one row are shown at the same time; the simulator also shows each alone. These need a primary. Those of a backup
 * follow, so that they need no change of view.
 */
const OF_A_PRIMARY = [['slow', 'starve'], ['silent'], ['equivocate', 'wrong-digest']] as const
const OF_A_BACKUP = [
  ['far-future', 'flood', 'forged-votes', 'mute-to-some'],
  ['hollow-commits', 'garbage-checkpoints', 'wrong-replies', 'off-by-one'],
  ['twins', 'wrong-time'],
] as const
/** The next primary shows them during a change of view. */
const AS_VIEWS_CHANGE = ['replay', 'lying-view-change', 'lying-new-view'] as const
/** Indices executed in a view that reset the request timeout: each view that ended early has doubled it. */
const EXECUTED_TO_RESET = 16

// This is the first test of the file: n4 has not acted yet.
it('clients ignore the wrong replies of one replica, and get no value from it alone', async () => {
  const { cluster } = shared
  const all = ['--endpoints', cluster.endpoints.join(',')]
  const file = ['--cluster-file', `${cluster.root}/cluster.json`]
  const only = ['--endpoints', cluster.endpoint('n4'), '--command-timeout', '1s']
  const told = await runHere(['fault', 'byzantine', 'n4', 'wrong-replies', ...all])
  expect(told).toMatchObject({ code: 0, stdout: 'n4: wrong-replies (acted 0 times)\n' })
  expect((await runHere(['put', 'who', 'honest', ...all, ...file])).stdout).toBe('OK\n')
  expect((await runHere(['get', 'who', ...all, ...file])).stdout).toBe('who\nhonest\n')
  const alone = await runHere(['get', 'who', ...only])
  expect(alone.code).not.toBe(0)
  expect(alone.stdout).toBe('')
  const withFile = await runHere(['get', 'who', ...only, ...file])
  if (withFile.code === 0) expect(withFile.stdout).toBe('who\nhonest\n')
  else expect(withFile.stdout).toBe('')
  await throughAGateway(cluster)
  const acts = await runHere(['fault', 'byzantine', 'n4', ...all])
  expect(acts.stdout).toMatch(/^n4: wrong-replies \(acted [1-9][0-9]* times\)\n$/)
  expect((await runHere(['status', ...all])).stdout).toContain('  lies: wrong-replies  ')
  const cleared = await runHere(['fault', 'byzantine', 'n4', 'clear', ...all])
  expect(cleared.stdout).toBe('n4: honest\n')
  await runHere(['fault', 'byzantine', 'n4', 'silent', ...all])
  expect((await runHere(['fault', 'clear', 'n4', ...all])).stdout).toBe('n4: cleared\n')
  expect((await runHere(['fault', 'byzantine', 'n4', ...all])).stdout).toBe('n4: honest\n')
  const unknown = await runHere(['fault', 'byzantine', 'n4', 'shouting', ...all])
  expect(unknown.code).not.toBe(0)
  expect(unknown.stderr).toContain('equivocate')
})

it('clients read what they wrote and correct replicas stay equal while one of four shows every Byzantine behaviour', async () => {
  const { cluster } = shared
  const names = cluster.names
  // Some of their sessions have odd numbers, which `starve` ignores. They share a stream to each replica.
  const connections = new Connections()
  const clients = Array.from({ length: 3 }, () =>
    cluster.newClient({ connections, commandTimeoutMs: 20_000 }),
  )
  let written = 0
  const write = async (client: Client) => {
    const key = `key-${written++}`
    await client.put(key, `value of ${key}`)
    const found = await client.get(key)
    expect(found === null ? null : utf8Decode(found.value)).toBe(`value of ${key}`)
  }
  const actsOf = (name: string) => cluster.client.byzantine(cluster.endpoint(name))
  /** Returns whether the replica has shown each of them since this call. */
  const lie = async (name: string, kinds: readonly string[]) => {
    await cluster.client.setByzantine(cluster.endpoint(name), [...kinds])
    const before = new Map((await actsOf(name)).map(({ kind, acted }) => [kind, acted]))
    return async () => {
      const acts = await actsOf(name)
      return kinds.every((kind) =>
        acts.some((one) => one.kind === kind && one.acted > (before.get(kind) ?? 0)),
      )
    }
  }
  /**
   * Cuts the primary off only until the others have left its view: with a faulty replica beside it, two would
   * be missing.
   */
  const changeView = async () => {
    const executed = async () =>
      Math.max(...(await cluster.status()).map(({ appliedIndex }) => appliedIndex))
    const before = await executed()
    await cluster.until('the request timeout to be reset', async () => {
      await Promise.all(clients.map(write))
      return (await executed()) >= before + EXECUTED_TO_RESET ? true : null
    })
    const leads = await cluster.primary()
    const others = names.filter((name) => name !== leads)
    const view = (await cluster.statusOf(leads))?.term ?? 0
    const left = async () => {
      await cluster.client.setPartition(cluster.endpoint(leads), others)
      await cluster.until(`the end of view ${view}`, async () => {
        const ahead = (await cluster.status(others)).filter(({ term }) => term > view)
        return ahead.length === others.length ? true : null
      })
      await cluster.client.setPartition(cluster.endpoint(leads), [])
    }
    await Promise.all([...clients.map(write), left()])
  }
  const lieUntilSeen = async (name: string, kinds: readonly string[]) => {
    const haveActed = await lie(name, kinds)
    await cluster.until(`${name} acting as ${kinds.join()}`, async () => {
      // A client normally subscribes to f+1 replicas, and a new one to all.
      const stranger = cluster.newClient({ commandTimeoutMs: 20_000 })
      await Promise.all([...clients, stranger].map(write)).finally(() => stranger.close())
      if (await haveActed()) return true
      // On a busy machine the replica may have left the view alone: it then does not vote until the next
      // view.
      if ((await cluster.statusOf(name))?.pbft?.active === false) await changeView()
      return null
    })
    await Promise.all(clients.map(write))
    await cluster.client.setByzantine(cluster.endpoint(name), [])
  }
  try {
    await Promise.all(clients.map(write))
    for (const kinds of OF_A_PRIMARY) await lieUntilSeen(await cluster.primary(), kinds)
    // Within a view, replicas send nothing about past or future views. This comes before `flood`, which votes
    // in future views.
    const opener = names[(names.indexOf(await cluster.primary()) + 1) % names.length]!
    const haveActed = await lie(opener, AS_VIEWS_CHANGE)
    await cluster.until(`${opener} acting as views change, and its NewView rejected`, async () => {
      await changeView()
      // Its NEW-VIEW left out prepared requests. Two of the three replicas that expect it are correct.
      const honest = (await cluster.status()).filter(({ name }) => name !== opener)
      const refused = honest.filter((one) => counterOf(one, 'new_views_refused') > 0)
      return refused.length >= 2 && (await haveActed()) ? true : null
    })
    await cluster.client.setByzantine(cluster.endpoint(opener), [])
    await Promise.all(clients.map(write))

    const primary = await cluster.primary()
    const backup = names.find((name) => name !== primary)!
    for (const kinds of OF_A_BACKUP) await lieUntilSeen(backup, kinds)

    const restart = async () => {
      await cluster.node(backup).stop('SIGKILL')
      cluster.node(backup).start()
      await cluster.until(`${backup} again`, () => cluster.statusOf(backup))
    }
    // The replica forgets its votes at each start, so it may vote differently on the same proposals.
    await cluster.client.setByzantine(cluster.endpoint(backup), ['amnesia'])
    await Promise.all([...clients.map(write), restart()])
    await Promise.all(clients.map(write))
    // A node answers before it has read its log.
    await expect.poll(() => actsOf(backup)).toMatchObject([{ kind: 'amnesia', acted: 1 }])
    await cluster.client.setByzantine(cluster.endpoint(backup), [])
    await restart()
    expect(await cluster.client.byzantine(cluster.endpoint(backup))).toEqual([])

    await cluster.converged()
    const { kvs } = await cluster.client.range('key-', { prefix: true, timeoutMs: 10_000 })
    expect(kvs).toHaveLength(written)
    for (const kv of kvs) {
      expect(utf8Decode(kv.value)).toBe(`value of ${utf8Decode(kv.key)}`)
      expect(kv.version).toBe(1)
    }
  } finally {
    for (const client of clients) client.close()
  }
})

/** An etcd client of a gateway gets the replies that f+1 replicas agree on, whatever n4 sends. */
async function throughAGateway(cluster: LocalCluster): Promise<void> {
  const gateway = await startGateway(cluster.root, keyFileOf(cluster.root, 'n1-door'))
  const client = new EtcdClient({
    endpoints: [gateway.endpoint],
    requestTimeoutMs: 20_000,
    attemptTimeoutMs: 20_000,
  })
  try {
    const watch = client.watch('g')
    await watch.created
    await client.put('g', 'first')
    const { revision } = await client.put('g', 'second').then(({ header }) => header!)
    const seen: string[] = []
    while (seen.length < 2) {
      const { value: batch } = await watch.next()
      for (const { kv } of batch?.events ?? [])
        seen.push(`${utf8Decode(kv.value)}@${kv.modRevision}`)
    }
    expect(seen).toEqual([`first@${revision - 1}`, `second@${revision}`])
    const found = await client.get('g', { serializable: true })
    expect(utf8Decode(found!.value)).toBe('second')
    await (await client.lock('l')).release()
  } finally {
    client.close()
    await gateway.close()
  }
}
