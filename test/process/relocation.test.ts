/** Volumes that are started at other addresses: members that have moved, and copies of running ones. */
import { cp, rename, rm } from 'node:fs/promises'
import { basename } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { LocalCluster, type LocalOptions } from '../../src/cli/local/cluster.js'
import { type LocalNode, QUORATE } from '../../src/cli/local/node.js'

/** Returns a cluster whose log has the addresses, and machines for its members elsewhere. */
async function prepared(options: LocalOptions) {
  const flags = ['--election-timeout=500', ...(options.flags ?? [])]
  const cluster = await LocalCluster.start({ ...options, flags, waitMsMax: 90_000 })
  onTestFinished(() => cluster.close())
  const first = [...cluster.nodes]
  const run = async (args: string[], env = {}) => {
    const command = cluster.spawn(process.execPath, [QUORATE, ...args], env)
    return { code: await command.ended, text: command.log }
  }
  const at = ({ endpoint }: LocalNode) => ({ QUORATE_ENDPOINTS: endpoint })
  await run(['member', 'update', 'n1', '--peer-urls', first[0]!.peerUrl], at(first[0]!))
  await cluster.client.put('key', 'kept')
  await cluster.converged()
  await cluster.until('all have saved the members', async () =>
    first.every(({ log }) => log.includes('the present members')) ? true : null,
  )
  const second = first.map(({ name }) => cluster.add(`other-${name}`))
  const secret = first[0]!.flags.flatMap((flag, i, all) =>
    flag === '--cluster-secret-file' ? [flag, all[i + 1]!] : [],
  )
  return {
    ...{ cluster, first, second },
    /** Starts the node as the member of its place in the list. */
    start(node: LocalNode, list: readonly LocalNode[], ...more: string[]) {
      const members = list.map(({ peerUrl }, i) => `n${i + 1}=${peerUrl}`).join()
      const name = `--name=n${list.indexOf(node) + 1}`
      node.start({ flags: [name, `--initial-cluster=${members}`, ...more] })
    },
    ask: (node: LocalNode, ...args: string[]) => run(args, at(node)),
    relocate: (kind: string, node: LocalNode) => run(['relocate', kind, node.peerUrl, ...secret]),
    says: (node: LocalNode, text: string) =>
      cluster.until(`${node.name} to say "${text}"`, async () => node.log.includes(text) || null),
    clusterIdOf: async ({ clientUrl }: LocalNode) => {
      const page = await fetch(`${clientUrl}/v3/maintenance/status`, { method: 'POST', body: '{}' })
      return ((await page.json()) as { header: { cluster_id: string } }).header.cluster_id
    },
  }
}

const like = (pattern: RegExp) => expect.stringMatching(pattern)

const copy = (from: LocalNode, to: { dataDir: string }) =>
  cp(from.dataDir, to.dataDir, {
    recursive: true,
    filter: (path) => !/lock|\.tmp$/.test(basename(path)),
  })

it('copies of all volumes leave the originals alone, and become a cluster on command', {
  tags: 'long',
}, async () => {
  const { cluster, first, second, start, ask, relocate, says, clusterIdOf } = await prepared({
    secret: true,
  })
  const [n1, c1] = [first[0]!, second[0]!]
  for (const [i, node] of second.entries()) await copy(first[i]!, node)
  for (const node of second) start(node, second)
  for (const node of second) await says(node, 'is a copy')
  const { text } = await ask(c1, 'status')
  expect(text.replace(/\s+/g, ' ')).toMatch(/n1 still runs at.*quorate relocate copy/)
  expect(await relocate('moved', c1)).toMatchObject({ code: 1, text: like(/has not moved/) })
  expect(await relocate('copy', n1)).toMatchObject({ code: 1, text: like(/does not wait/) })
  await n1.restart()

  const made = await relocate('copy', c1)
  const id = BigInt(await clusterIdOf(c1)).toString(16)
  expect(made).toMatchObject({ code: 0, text: like(new RegExp(`the new cluster ${id}\\.`)) })
  expect(await relocate('copy', c1)).toMatchObject({ code: 0, text: like(/nothing was changed/) })
  expect((await ask(c1, 'get', 'key')).text).toContain('kept')
  expect((await ask(c1, 'put', 'key', 'drill')).code).toBe(0)
  expect((await ask(n1, 'get', 'key')).text).toContain('kept')
  expect(await clusterIdOf(c1)).not.toBe(await clusterIdOf(n1))

  await c1.stop('SIGKILL')
  start(c1, second)
  await c1.ready()
  expect(first.filter(({ log }) => /refused the connection|old copy/.test(log))).toEqual([])
  expect(cluster.failures).toEqual([])
})

it('the copy of one volume goes on alone with --force-new-cluster, at its own address', async () => {
  const { first, second, start, ask, relocate, says } = await prepared({})
  const c1 = second[0]!
  await copy(first[0]!, c1)
  start(c1, [c1])
  await says(c1, 'is a copy')
  expect(await relocate('copy', c1)).toMatchObject({ code: 1, text: like(/--force-new-cluster/) })
  expect(await c1.stop('SIGTERM')).toBe(0)
  start(c1, [c1], '--force-new-cluster')
  await says(c1, "recorded a member's new address")
  expect((await ask(c1, 'member', 'list')).text).toContain(c1.peerUrl)
  expect((await ask(c1, 'get', 'key')).text).toContain('kept')
})

it('a volume that is newer than the rolled back ones of a majority is refused', async () => {
  const cluster = await LocalCluster.start({ waitMsMax: 90_000 })
  onTestFinished(() => cluster.close())
  const [newest, ...others] = cluster.nodes as [LocalNode, ...LocalNode[]]
  const snapshotOf = ({ dataDir }: LocalNode) => ({ dataDir: `${dataDir}-snapshot` })
  await cluster.client.put('key', 'old')
  await cluster.converged()
  for (const node of others) await copy(node, snapshotOf(node))
  for (let i = 0; i < 30; i++) await cluster.client.put('key', 'new')
  await cluster.converged()
  for (const node of [newest, ...others]) await node.stop('SIGTERM')
  for (const node of others) {
    await rm(node.dataDir, { recursive: true })
    await rename(snapshotOf(node).dataDir, node.dataDir)
    node.start()
  }
  for (const node of others) await node.ready()

  newest.start()
  await expect.poll(() => newest.log).toContain('has committed another entry')
  expect(await newest.process?.ended).toBe(7)
  await cluster.client.put('key', 'goes on')
})

it('one member moves by itself, and a majority on command', async () => {
  const { first, second, start, ask, relocate, says, clusterIdOf } = await prepared({
    secret: true,
  })
  const id = await clusterIdOf(first[0]!)
  const move = async (i: number) => {
    await first[i]!.stop('SIGTERM')
    await rename(first[i]!.dataDir, second[i]!.dataDir)
  }
  const [m1, m2, m3] = second as [LocalNode, LocalNode, LocalNode]
  await move(2)
  start(m3, [first[0]!, first[1]!, m3])
  await m3.ready()
  expect(m3.log).toContain('overrides the configured')

  await Promise.all([move(0), move(1)])
  for (const node of [m1, m2]) start(node, second)
  for (const node of [m1, m2]) await says(node, 'quorate relocate moved')
  expect(await relocate('moved', m1)).toMatchObject({ code: 0, text: like(/new addresses/) })
  expect((await ask(m1, 'get', 'key')).text).toContain('kept')
  expect(await clusterIdOf(m1)).toBe(id)
  const { text } = await ask(m3, 'member', 'list')
  for (const { peerUrl } of second) expect(text).toContain(peerUrl)
})
