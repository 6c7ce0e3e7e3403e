/** The responses of one watch stream to the requests of its client. */
import { expect, it } from 'vitest'
import { utf8Encode } from '../../../../src/base/utf8.js'
import type { WatchRequest, WatchResponse } from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { KvMachine } from '../../../../src/machine/kv/kv-machine.js'
import type { WatchSource } from '../../../../src/machine/watch/events.js'
import { WatchHub } from '../../../../src/machine/watch/hub.js'
import type { ServerStream } from '../../../../src/rpc/types.js'
import { Headers } from '../../../../src/server/etcd/header.js'
import { serveWatches } from '../../../../src/server/etcd/watch-service.js'
import { command, put } from '../../machine/helpers.js'

const nothing = () => {}
const PENDING = { revision: 1, compactRevision: -1, eventsSince: () => 'pending' as const }

/** An open stream with its responses. Work waits until `run` is called. */
function opened(source: WatchSource = PENDING) {
  const answers: WatchResponse[] = []
  const tasks: (() => void)[] = []
  let ask: (request: WatchRequest) => void = nothing
  const flow = { held: false, resumed: nothing }
  const stream: ServerStream<WatchRequest, WatchResponse> = {
    write: (response) => answers.push(response) > 0,
    queuedBytes: 0,
    onMessage: (callback) => {
      ask = callback
    },
    ...{ onDrain: nothing, onEnd: nothing, onClose: nothing },
    pause: () => {
      flow.held = true
    },
    resume: () => {
      flow.held = false
      flow.resumed()
    },
    ...{ end: nothing, fail: nothing },
  }
  const hub = new WatchHub(source, { soon: (task) => tasks.push(task), now: () => 0 })
  const headers = new Headers({ cluster: '1', member: '2' }, () => 1)
  serveWatches(stream, { hub, source, headers, progressMs: 2 ** 30 }, { left: 10 })
  const create = (watchId: number, startRevision = 0) => {
    const flags = { progressNotify: false, prevKv: false, fragment: false, filters: [] }
    const range = { key: utf8Encode('k'), rangeEnd: new Uint8Array(0), startRevision }
    ask({ requestUnion: { $case: 'createRequest', value: { ...range, ...flags, watchId } } })
    const { watchId: id, canceled, cancelReason } = answers.at(-1)!
    return canceled ? cancelReason : id
  }
  const askProgress = () => ask({ requestUnion: { $case: 'progressRequest', value: {} } })
  return { answers, tasks, source, hub, create, askProgress, flow }
}

it('a watch from a negative revision is cancelled as compacted, as in etcd', () => {
  expect(opened().create(0, -1)).toBe('etcdserver: mvcc: required revision has been compacted')
})

it('watch id 0 requests a free id, and a given id that is taken is rejected', () => {
  const { create } = opened()
  expect([0, 0, 7, 7, 0].map((id) => create(id))).toEqual([
    0,
    1,
    7,
    'mvcc: duplicate watch ID provided on the WatchStream',
    2,
  ])
})

it('a client that creates thousands of watches does not block others', async () => {
  const { create, flow } = opened()
  let asked = 0
  for (; asked < 10_000 && !flow.held; asked++) create(0)
  expect(asked).toBeLessThan(1_000)
  await new Promise<void>((resolve) => {
    flow.resumed = resolve
  })
  expect(flow.held).toBe(false)
})

it('reports progress once when no watch of the stream is behind', () => {
  const { answers, tasks, source, hub, create, askProgress } = opened()
  let waiting = 0
  const { onStep } = hub
  hub.onStep = (callback) => {
    waiting++
    const forget = onStep.call(hub, callback)
    return () => {
      waiting--
      return forget()
    }
  }
  const work = () => {
    for (const task of tasks.splice(0)) task()
  }
  create(0, 1)
  work()
  expect(waiting).toBe(0)
  askProgress()
  askProgress()
  work()
  expect(waiting).toBe(1)
  expect(answers).toHaveLength(1)
  Object.assign(source, { eventsSince: () => [] })
  hub.changed()
  work()
  expect(answers.slice(1)).toMatchObject([{ watchId: -1, header: { revision: 1 } }])
  expect(waiting).toBe(0)
  hub.changed()
  work()
  expect(answers).toHaveLength(2)
})

it('reports no progress from before the start of a watch', () => {
  const kv = new KvMachine()
  const { answers, tasks, hub, create, askProgress } = opened(kv)
  const change = () => {
    kv.apply(command.put(put({ key: 'k' })), { index: kv.revision, time: 0 })
    hub.changed()
    for (const task of tasks.splice(0)) task()
  }
  create(1)
  create(2, 4)
  askProgress()
  for (let i = 0; i < 3; i++) change()
  const revisions = answers.map(({ watchId, header }) => [watchId, header?.revision])
  const created = [1, 2].map((id) => [id, 1])
  expect(revisions).toEqual([...created, [1, 2], [1, 3], [1, 4], [2, 4], [-1, 4]])
})

it("reports progress just before the start of a watch only to Quorate's client", () => {
  const { answers, create, askProgress } = opened(new KvMachine())
  const progress = () => answers.filter(({ watchId, created }) => watchId === -1 && !created)
  create(1, 2)
  askProgress()
  expect(progress()).toEqual([])
  create(Number.MAX_SAFE_INTEGER)
  askProgress()
  expect(progress().map(({ header }) => header?.revision)).toEqual([1])
})

it('reports no progress for a stream without watches', () => {
  const { answers, askProgress } = opened()
  askProgress()
  expect(answers).toEqual([])
})
