/** Watches that share a stream lose, repeat and reorder nothing on etcd or on the last release. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { LocalCluster } from '../../../src/cli/local/cluster.js'
import { EtcdClient, type Watch } from '../../../src/client/index.js'
import { TcpProxy } from '../interop/support/tcp-proxy.js'
import { buildLastRelease } from '../upgrade/last-release.mjs'

const KEYS = 10
/** Cuts after these times, of which the longer ones include heartbeats. */
const CONNECTED_MS = [300, 5_050, 50, 11_000, 1_000, 5_500]

function release(): string {
  const checkouts = mkdtempSync(join(tmpdir(), 'quorate-release-'))
  onTestFinished(() => rmSync(checkouts, { recursive: true }))
  return join(buildLastRelease(checkouts), 'bin/quorate.js')
}

it.each([
  ['etcd', () => 'etcd'],
  ['the last release', release],
])('on %s, each watch delivers each event once and in order', async (_, programOf) => {
  const cluster = await LocalCluster.start({ program: programOf(), nodes: 1 })
  const proxy = await TcpProxy.start(cluster.endpoints[0]!)
  const writer = new EtcdClient({ endpoints: cluster.endpoints, requestTimeoutMs: 30_000 })
  const client = new EtcdClient({ endpoints: [proxy.endpoint] })
  onTestFinished(async () => {
    for (const one of [client, writer]) one.close()
    await Promise.all([proxy.close(), cluster.close()])
  })

  const written: { key: string; revision: number }[] = []
  const followers: { prefix: string; from: number; seen: number[]; error?: unknown }[] = []
  const follow = (prefix: string, from: number, paused?: Promise<unknown>): Watch => {
    const follower: (typeof followers)[number] = { prefix, from, seen: [] }
    const watch = client.watch(prefix, { prefix: true, startRevision: from })
    const read = async () => {
      await paused
      for await (const { events } of watch)
        follower.seen.push(...events.map(({ kv }) => kv.modRevision))
    }
    followers.push(follower)
    read().catch((error) => Object.assign(follower, { error }))
    return watch
  }

  let isWriting = true
  const write = async () => {
    for (let i = 0; isWriting; i++, await sleep(10)) {
      // One key changes rarely.
      const key = i % 300 === 299 ? 'rare' : `k${i % KEYS}`
      const { header } = await writer.put(key, new Uint8Array(key === 'k0' ? 30_000 : 10))
      written.push({ key, revision: header!.revision })
      // Watches from the past are behind when progress is requested. Others come and go.
      if (i % 25 === 0) follow(`k${1 + (i % (KEYS - 1))}`, Math.max(1, header!.revision - i / 5))
      const brief = client.watch('k')
      setTimeout(() => brief.close(), i % 7)
    }
  }
  follow('rare', 1)
  follow('k', 1)
  follow('k', 1, sleep(15_000))
  const writing = write()
  for (const ms of CONNECTED_MS) {
    await sleep(ms)
    proxy.cut()
  }
  isWriting = false
  await writing

  expect(written.length).toBeGreaterThan(300)
  const expected = followers.map(({ prefix, from }) => {
    const own = written.filter(({ key, revision }) => key.startsWith(prefix) && revision >= from)
    return { prefix, from, seen: own.map(({ revision }) => revision) }
  })
  await expect.poll(() => followers).toEqual(expected)
})
