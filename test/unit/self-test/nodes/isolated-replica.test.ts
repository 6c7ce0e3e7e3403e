/** A PBFT replica without a quorum still knows its view's primary, but receives no more events. */
import { describe, expect, it } from 'vitest'
import { EtcdClient } from '../../../../src/client/index.js'
import { etcdWatch } from '../../../../src/rpc/etcd-services.js'
import { WITH_NOT_EXECUTED } from '../../../../src/rpc/status.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import { played, type Scene, sleep } from './client-scene.js'

const PBFT = { protocol: 'pbft' } as const

/** Opens a watch stream. Returns a list that receives the error with which the stream ends. */
function openStream({ cluster }: Scene, at: Member, metadata: Record<string, string>): unknown[] {
  const ends: unknown[] = []
  const stream = cluster.dialFrom('client')(at.endpoint).stream(etcdWatch.watch, { metadata })
  stream.onMessage(() => {})
  stream.onClose((error) => ends.push(error))
  stream.write({ requestUnion: { $case: 'progressRequest', value: {} } })
  return ends
}

describe('a PBFT replica', { tags: 'slow' }, () => {
  it.each([
    ['follower', 'send'],
    ['follower', 'receive'],
    ['leader', 'send'],
    ['leader', 'receive'],
  ] as const)('ends its watches if it is a %s that cannot %s', (role, lost) =>
    played(PBFT, async (scene) => {
      const { members, network } = scene.cluster
      const isolated = scene[role]
      const others = members.filter((one) => one !== isolated)
      const event = (await scene.watch(isolated)).next()
      const withoutLeader = openStream(scene, isolated, {})
      for (const { machine } of others)
        if (lost === 'send') network.cut(isolated.machine, machine)
        else network.cut(machine, isolated.machine)
      await sleep(15_000)

      const endpoints = others.map(({ endpoint }) => endpoint)
      await new EtcdClient({ ...scene.options(), endpoints, requestTimeoutMs: 20_000 }).put(
        'watched',
        '',
      )
      expect(await Promise.race([event, sleep(1_000)])).toMatchObject({ done: false })
      expect(withoutLeader).toEqual([])
    }),
  )

  it('finishes a range stream after it has lost its quorum', () =>
    played(PBFT, async (scene) => {
      const client = new EtcdClient({ ...scene.options(), endpoints: [scene.follower.endpoint] })
      for (let i = 0; i < 24; i++) await client.put(`large/${i}`, new Uint8Array(500_000))
      let keys = 0
      for await (const { kvs } of client.rangeStream('large/', { prefix: true })) {
        if (keys === 0) {
          for (const one of scene.cluster.members) if (one !== scene.follower) one.kill('process')
          await sleep(10_000)
        }
        keys += kvs.length
      }
      expect(keys).toBe(24)
    }))

  it('keeps its watches while one other replica is down', () =>
    played(PBFT, async (scene) => {
      await scene.watch(scene.follower)
      scene.cluster.members.at(-1)!.kill('process')
      await sleep(20_000)
      expect(scene.movedWatches).toBe(0)
    }))

  it('ends a stream with a retryable error if it has had no quorum since its startup', () =>
    played(PBFT, async (scene) => {
      for (const member of scene.cluster.members) member.kill('process')
      scene.follower.start()
      await sleep(8_000)
      const ends = openStream(scene, scene.follower, { hasleader: 'true' })
      await sleep(4_000)
      expect(ends).toMatchObject([{ trailers: WITH_NOT_EXECUTED }])
    }))
})
