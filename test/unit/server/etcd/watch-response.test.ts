import { expect, it } from 'vitest'
import { WatchResponse } from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { Event, KeyValue } from '../../../../src/gen/etcd/api/mvccpb/kv.js'
import {
  encodeSharedWatchResponse,
  encodeWatchResponse,
  newWatchResponse,
} from '../../../../src/replica/etcd/watch-response.js'
import { Headers } from '../../../../src/server/etcd/header.js'

const NOTHING = new Uint8Array(0)
const eventWith = (bytes: number): Event => ({
  ...Event.decode(NOTHING),
  kv: { ...KeyValue.decode(NOTHING), value: new Uint8Array(bytes).fill(7) },
})

it('gives the bytes of the generated encoder, whatever was encoded before', () => {
  let term = 1
  const headers = new Headers({ cluster: '18446744073709551615', member: '2' }, () => term)
  const lists = [[], [eventWith(1)], [eventWith(2_000), eventWith(0)]]
  for (const revision of [1, 1, 300, 2 ** 40]) {
    term++
    expect(headers.of(revision)).toMatchObject({ revision, raftTerm: term })
    for (const watchId of [0, 1, 128, 2 ** 53 - 2, -1, -7])
      for (const events of lists)
        for (const fragment of [false, true]) {
          const response = { ...newWatchResponse(headers.of(revision), watchId, events), fragment }
          expect(encodeWatchResponse(response)).toEqual(WatchResponse.encode(response).finish())
        }
  }
})

it('gives all watchers of the same events the same encoded bytes', () => {
  const header = { clusterId: '0', memberId: '0', revision: 0, raftTerm: 0 }
  const events = [eventWith(2_000)]
  const [first, second] = [newWatchResponse(header, 1, events), newWatchResponse(header, 2, events)]
  const bytes = encodeSharedWatchResponse(first)?.bytes
  expect(bytes).toBeDefined()
  expect(encodeSharedWatchResponse(second)?.bytes).toBe(bytes)
  expect(encodeWatchResponse(first)).toEqual(WatchResponse.encode(first).finish())
})
