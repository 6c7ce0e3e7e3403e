/** A member that stops applying committed entries sheds its clients. A slow one keeps them. */
import { describe, expect, it } from 'vitest'
import { EtcdClient } from '../../../../src/client/index.js'
import type { Wal } from '../../../../src/wal/wal.js'
import { played, type Scene, sleep } from './client-scene.js'

const WRITES = 400

/** Watches at the follower while each of its syncs takes `syncMs`. Counts the events. */
async function writeWithSlowDisk(scene: Scene, syncMs: number): Promise<{ events: number }> {
  const client = new EtcdClient({ ...scene.options(), endpoints: [scene.leader.endpoint] })
  const watch = await scene.watch(scene.follower)
  const seen = { events: 0 }
  void (async () => {
    for await (const { events } of watch) seen.events += events.length
  })()
  const wal = scene.follower.node!.data.wal as Wal
  const sync = wal.sync.bind(wal)
  wal.sync = (done) => void setTimeout(() => sync(done), syncMs)
  for (let i = 0; i < WRITES; i++) await client.put('watched', '')
  setTimeout(() => Object.assign(wal, { sync }), 10_000)
  return seen
}

describe('a Raft follower', { tags: 'slow' }, () => {
  it('ends its watches and reports the cause while a sync hangs, and then recovers', () =>
    played({}, async (scene) => {
      const { status } = scene.follower.node!
      const behind = () => status.problems.list().filter(({ kind }) => kind === 'member-behind')
      const seen = await writeWithSlowDisk(scene, 20_000)
      await sleep(8_000)
      expect(seen.events).toBe(WRITES)
      expect(status.notReady()).not.toBeNull()
      expect(behind()).toMatchObject([{ cause: expect.stringContaining('sync') }])
      await sleep(20_000)
      expect([status.notReady(), behind()]).toEqual([null, []])
    }))

  it('keeps its watches while its disk is only slow', () =>
    played({}, async (scene) => {
      const seen = await writeWithSlowDisk(scene, 2_000)
      await sleep(12_000)
      expect([seen.events, scene.movedWatches]).toEqual([WRITES, 0])
    }))
})
