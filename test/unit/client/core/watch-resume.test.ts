import { describe, expect, it } from 'vitest'
import {
  readResponse,
  type WatchMessage,
  watchFrom,
  withoutFragments,
} from '../../../../src/consensus/client/watch-resume.js'
import { WatchResponse } from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { Event } from '../../../../src/gen/etcd/api/mvccpb/kv.js'

const EMPTY = WatchResponse.decode(new Uint8Array(0))

function response(revision: number, more: Partial<WatchResponse> = {}): WatchResponse {
  const header = { clusterId: '1', memberId: '1', revision, raftTerm: 1 }
  return { ...EMPTY, header, ...more }
}

const created = (revision: number) => response(revision, { created: true })

/** Events at these revisions. A revision that occurs twice is a transaction with two changes. */
function events(...revisions: number[]): Event[] {
  return revisions.map((modRevision) => {
    const kv = { key: new Uint8Array(0), value: new Uint8Array(0), lease: '0' }
    const made = Event.decode(new Uint8Array(0))
    return { ...made, kv: { ...kv, modRevision, createRevision: 1, version: 1 } }
  })
}

function told(heard: WatchMessage): string {
  if (heard.type !== 'Events') return heard.type
  return heard.events.map((event) => event.kv?.modRevision).join(' ')
}

/** Returns the events of each response, and the revision at which the watch would continue. */
function play(start: number, ...steps: readonly (WatchResponse | 'reopen')[]) {
  let place = watchFrom(start)
  const heard: string[] = []
  for (const step of steps) {
    if (step === 'reopen') place = withoutFragments(place)
    else {
      const next = readResponse(place, step)
      place = next.place
      heard.push(told(next.heard))
    }
  }
  return { heard, next: place.next }
}

describe('a watch', () => {
  it('from now on continues after the revision at which it first started, even at another server', () => {
    expect(play(0, created(7), 'reopen', created(12))).toMatchObject({ next: 8 })
    // A server that is behind the first one repeats nothing.
    expect(play(0, created(7), 'reopen', created(3))).toMatchObject({ next: 8 })
  })

  it('continues after the last event that it received', () => {
    const seen = play(3, created(9), response(9, { events: events(4, 4, 6) }), 'reopen', created(9))
    expect(seen).toEqual({ heard: ['Created', '4 4 6', 'Created'], next: 7 })
  })

  it('does not skip anything because the store is ahead', () => {
    // 1. The store is at 9. 2. A batch of old events ends at 5. 3. The stream breaks: 6 to 9 have not been
    // received.
    expect(play(3, created(9), response(9, { events: events(5) })).next).toBe(6)
  })

  it('advances with its own progress notices, but not with those for the whole stream', () => {
    expect(play(3, created(2), response(8)).next).toBe(9)
    expect(play(3, created(2), response(8, { watchId: -1 })).next).toBe(3)
    expect(play(9, created(2), response(4)).next).toBe(9)
  })

  it('omits events that it has already received', () => {
    const repeat = response(6, { events: events(4, 5, 6) })
    expect(play(0, created(4), response(5, { events: events(5) }), repeat).heard).toEqual([
      'Created',
      '5',
      '6',
    ])
    expect(play(7, created(7), response(6, { events: events(6) })).heard).toEqual([
      'Created',
      'Nothing',
    ])
  })

  it('delivers whole revisions, also after the stream broke within one', () => {
    const part = response(5, { events: events(5, 5), fragment: true })
    const rest = response(5, { events: events(5) })
    expect(play(5, created(4), part, rest)).toEqual({
      heard: ['Created', 'Nothing', '5 5 5'],
      next: 6,
    })
    expect(play(5, created(4), part, 'reopen', created(5), part, rest)).toEqual({
      heard: ['Created', 'Nothing', 'Created', 'Nothing', '5 5 5'],
      next: 6,
    })
  })

  it('distinguishes compaction, rejection and an end without a reason', () => {
    const compacted = response(0, { canceled: true, compactRevision: 5 })
    expect(play(2, created(9), compacted).heard).toEqual(['Created', 'Compacted'])
    const refused = response(9, { created: true, canceled: true, cancelReason: 'empty range' })
    expect(play(2, refused).heard).toEqual(['Refused'])
    expect(play(2, created(9), response(9, { canceled: true })).heard).toEqual(['Created', 'Ended'])
  })
})
