import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { EndpointSync } from '../../src/client/endpoint-sync.js'
import type { MemberListResponse } from '../../src/gen/etcd/api/etcdserverpb/rpc.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** The URLs that the members advertise, the endpoints that do not answer, and those then used. */
type Round = readonly [listed: string, down: string, used: string]

it.each<[string, ...Round[]]>([
  ['follow the members', ['http://a:1 b:1', '', 'a:1 b:1'], ['b:1 c:1', 'given:1 a:1', 'b:1 c:1']],
  ['keep a member that is down', ['a:1 b:1', '', 'a:1 b:1'], ['a:1 b:1', 'a:1', 'a:1 b:1']],
  ['gain a member once it answers', ['a:1 b:1', 'b:1', 'a:1'], ['a:1 b:1', '', 'a:1 b:1']],
  ['stay while nobody answers', ['a:1', '', 'a:1'], ['b:1', 'given:1 a:1', 'a:1']],
  ['are found again by the given one', ['a:1', '', 'a:1'], ['b:1', 'a:1', 'b:1']],
  [
    'are the given ones if no advertised one answers',
    ['a:1', '', 'a:1'],
    ['a:1', 'a:1', 'given:1'],
  ],
  [
    'leave out what must not be used',
    ['a:1 learner:1 foreign:1 https://b:1 unix://s ?', '', 'a:1'],
  ],
])('endpoints %s', async (_, ...rounds) => {
  let [listed, down, used] = ['', '', '']
  const published = vi.fn()
  subscribe('quorate:client:endpoints', published)
  const sync = new EndpointSync(['given:1'], 1_000, {
    memberList: async (endpoint) => {
      if (down.split(' ').includes(endpoint)) throw new Error('refused')
      return {
        header: { clusterId: endpoint === 'foreign:1' ? '2' : '1' },
        members: listed
          .split(' ')
          .map((url) => ({ clientURLs: [url], isLearner: url === 'learner:1' })),
      } as MemberListResponse
    },
    use: (endpoints) => {
      used = endpoints.join(' ')
    },
  })
  for (const round of rounds) {
    ;[listed, down] = round
    await vi.advanceTimersByTimeAsync(1_000)
    expect(used).toBe(round[2])
  }
  sync.close()
  unsubscribe('quorate:client:endpoints', published)
  expect(published).toHaveBeenCalledTimes(new Set(rounds.map((round) => round[2])).size)
  expect(vi.getTimerCount()).toBe(0)
})
