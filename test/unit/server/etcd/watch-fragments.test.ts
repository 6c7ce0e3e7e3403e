/** Revisions above 24 MiB, for watches that accept fragments. */
import { expect, it } from 'vitest'
import { WatchCreateRequest, WatchResponse } from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { KvMachine } from '../../../../src/machine/kv/kv-machine.js'
import type { WatchSource } from '../../../../src/machine/watch/events.js'
import { WatchHub } from '../../../../src/machine/watch/hub.js'
import { encodeWatchResponse } from '../../../../src/replica/etcd/watch-response.js'
import { WatchStream } from '../../../../src/replica/etcd/watch-stream.js'
import { Headers } from '../../../../src/server/etcd/header.js'
import { b, command, del, put, t } from '../../machine/helpers.js'

/** Watch 1 is sent the deletion of 26 MB. Its stream is full after each response. */
function deleted(count: number, isGateway = false) {
  const kv = new KvMachine()
  const apply = (bytes: Uint8Array) => kv.apply(bytes, { index: 1, time: 1 })
  const keys = Array.from({ length: count }, (_, i) => `a${10_000 + i}`)
  const value = new Uint8Array(26e6 / count)
  for (const key of [...keys, 'b']) apply(command.put({ ...put({ key }), value }))
  apply(command.del(del({ key: 'a', rangeEnd: 'c' })))
  const startRevision = kv.revision
  apply(command.put(put({ key: 'after' })))
  const { revision, compactRevision } = kv
  const source: WatchSource = isGateway
    ? { revision, compactRevision, eventsSince: kv.eventsSince.bind(kv) }
    : kv
  const tasks: (() => void)[] = []
  const hub = new WatchHub(source, { soon: (task) => tasks.push(task), now: () => 0 })
  const sent: WatchResponse[] = []
  const write = (response: WatchResponse) => {
    const bytes = encodeWatchResponse(response)
    expect(bytes.length).toBeLessThan(1.6e6)
    sent.push(WatchResponse.decode(bytes))
    return false
  }
  const headers = new Headers({ cluster: '1', member: '2' }, () => 1)
  const stream = new WatchStream(
    { write, tooLarge: expect.unreachable },
    { hub, source, headers },
    { left: 9 },
  )
  const watch = (fields: Partial<WatchCreateRequest>) => {
    const value = { ...WatchCreateRequest.decode(b('')), startRevision, ...fields }
    stream.take({ requestUnion: { $case: 'createRequest', value } })
  }
  const read = (responses: number) => {
    for (let i = 0; i < responses; i++) for (stream.drained(); tasks.length > 0;) tasks.shift()?.()
  }
  watch({ watchId: 1, key: b('a'), rangeEnd: b('b'), prevKv: true, fragment: true })
  read(3)
  return { keys, sent, watch, read, apply, revision, hub }
}

it.each([
  [52, false],
  [5_200, false],
  [52, true],
])(
  'sends %i changes as they are read, with nothing between them (gateway: %s)',
  { tags: 'slow' },
  (count, isGateway) => {
    const { keys, sent, watch, read } = deleted(count, isGateway)
    expect(sent).toHaveLength(4)
    watch({ watchId: 2, key: b('b') })
    read(100)
    const keysOf = (id: number) =>
      sent.flatMap(({ watchId, events }) =>
        watchId === id ? events.map(({ kv }) => t(kv!.key)) : [],
      )
    expect([keysOf(1), keysOf(2)]).toEqual([[...keys, 'after'], ['b']])
    const order = sent.map(({ watchId, fragment }) => (fragment ? 'f' : watchId)).join('')
    expect(order).toMatch(/^1f+12(12|21)$/)
  },
)

it('a compaction between two fragments cancels the watch', { tags: 'slow' }, () => {
  const { sent, read, apply, revision, hub } = deleted(52)
  apply(command.compact(revision))
  read(100)
  expect(sent.slice(4)).toMatchObject([{ watchId: 1, canceled: true, compactRevision: revision }])
  expect(hub.idle).toBe(true)
})
