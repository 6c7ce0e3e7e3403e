/** Watches over a revision with very many changes, which is sent in parts. */
import { expect, test } from 'vitest'
import { WatchCreateRequest, WatchResponse } from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import type { Event } from '../../../src/gen/etcd/api/mvccpb/kv.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { WATCH_LIMITS, WatchHub } from '../../../src/machine/watch/hub.js'
import { encodeWatchResponse } from '../../../src/replica/etcd/watch-response.js'
import { WatchStream } from '../../../src/replica/etcd/watch-stream.js'
import { b, speak, t } from './helpers.js'

const KEYS = 200

/** A store with watches, and what they have received. `batchEvents`: 1,000 sends everything at once. */
function watched(batchEvents: number) {
  const talk = speak(new KvMachine())
  const { machine } = talk
  const tasks: (() => void)[] = []
  const host = { soon: (task: () => void) => tasks.push(task), now: () => Date.now() }
  const hub = new WatchHub(machine, host, { ...WATCH_LIMITS, batchEvents, sliceMs: 0 })
  machine.listen(hub)
  for (let i = 0; i < KEYS; i++) talk.put({ key: `k${String(i).padStart(3, '0')}`, value: 'v' })
  const responses: WatchResponse[] = []
  const output = {
    write: (response: WatchResponse) => {
      responses.push(WatchResponse.decode(encodeWatchResponse(response)))
      return true
    },
    tooLarge: (message: string) => {
      throw new Error(message)
    },
  }
  const headers = {
    of: (revision: number) => ({ clusterId: '0', memberId: '0', revision, raftTerm: 0 }),
  }
  const stream = new WatchStream(output, { hub, source: machine, headers }, { left: 10 })
  let longest = 0
  const partOf = machine.partOf.bind(machine)
  machine.partOf = (revision, from, max) => {
    const part = partOf(revision, from, max)
    longest = Math.max(longest, part.length)
    return part
  }
  return {
    ...talk,
    responses,
    longest: () => longest,
    watch(fields: { key: string; rangeEnd?: string; startRevision?: number; prevKv?: boolean }) {
      const { key, rangeEnd = '', ...more } = fields
      const value = {
        ...WatchCreateRequest.decode(b('')),
        ...more,
        key: b(key),
        rangeEnd: b(rangeEnd),
      }
      stream.take({ requestUnion: { $case: 'createRequest', value } })
    },
    cancel(watchId: number) {
      stream.take({ requestUnion: { $case: 'cancelRequest', value: { watchId } } })
    },
    run(slices = Number.POSITIVE_INFINITY) {
      for (let i = 0; i < slices && tasks.length > 0; i++) tasks.shift()?.()
    },
  }
}

const textOf = ({ type, kv, prevKv }: Event) =>
  `${type === 1 ? '-' : ''}${t(kv?.key ?? b(''))}@${kv?.modRevision} ${t(prevKv?.value ?? b(''))}`

function receivedBy(responses: readonly WatchResponse[]): Map<number, string[][]> {
  const byWatch = new Map<number, string[][]>()
  for (const { watchId, events } of responses) {
    if (events.length === 0) continue
    byWatch.set(watchId, [...(byWatch.get(watchId) ?? []), events.map(textOf)])
  }
  return byWatch
}

test('a deletion of many keys arrives whole, in step and from the past', () => {
  const runs = [10, 1_000].map((batchEvents) => {
    const store = watched(batchEvents)
    const { revision } = store.machine
    store.watch({ key: 'k', rangeEnd: 'l', prevKv: true })
    store.watch({ key: 'k007' })
    store.watch({ key: 'k1', rangeEnd: 'k2' })
    store.watch({ key: 'other' })
    store.run()
    store.del({ key: 'k', rangeEnd: 'l' })
    store.put({ key: 'k007', value: 'again' })
    store.watch({ key: 'k', rangeEnd: 'l', startRevision: revision + 1 })
    store.run()
    store.put({ key: 'k100', value: 'last' })
    store.run()
    return { received: receivedBy(store.responses), longest: store.longest() }
  })
  const [inParts, atOnce] = runs
  expect(inParts?.longest).toBe(10)
  expect(atOnce?.longest).toBe(0)
  for (const [id, lists] of atOnce?.received ?? [])
    expect(inParts?.received.get(id)?.flat(), `watch ${id}`).toEqual(lists.flat())
  // A revision is never divided among responses.
  for (const id of [0, 4])
    expect(inParts?.received.get(id)?.find((events) => events.length >= KEYS)).toBeDefined()
})

test('a watch that is cancelled during a large revision does not hold up the next', () => {
  const store = watched(10)
  store.watch({ key: 'k', rangeEnd: 'l' })
  store.watch({ key: 'k', rangeEnd: 'l' })
  store.run()
  store.del({ key: 'k', rangeEnd: 'l' })
  store.run(8)
  store.cancel(0)
  store.run()
  const received = receivedBy(store.responses)
  expect(received.get(0)).toBeUndefined()
  expect(received.get(1)?.map(({ length }) => length)).toEqual([KEYS])
})
