/**
 * Clients with watches, each on one member and served by the real code (etcd/watch-stream.ts). From
 * time to time a client resumes on another member, after the last revision that it received. All
 * events are kept and checked against the guarantees of a watch.
 */
import { present } from '../../base/assert.js'
import { latin1Decode, latin1Encode } from '../../base/latin1.js'
import { checkWatches } from '../../check/watch.js'
import type { WatchEvent, WatchLine } from '../../check/watch-lines.js'
import type { WatchResponse } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { Event } from '../../gen/etcd/api/mvccpb/kv.js'
import { type WatchQuota, WatchStream } from '../../replica/etcd/watch-stream.js'
import type { Member } from '../application.js'
import { check } from '../checkers/violation.js'
import type { World } from '../world.js'
import { ObservedKv } from './observed-kv.js'
import type { Change } from './truth.js'

/** Mean time before a client moves its watch to a random member (ms). */
const STAY_MS_MEAN = 700
/** Interval of progress requests and notifications (ms). */
const NOTICE_MS_MEAN = 300
const DELETE = 1

/** The watched ranges, one per client. An `end` of '' is unbounded, and null means one key. */
const WATCHED: readonly { readonly key: string; readonly end: string | null }[] = [
  { key: '\0', end: '' },
  { key: '\0', end: '' },
  { key: 'k1', end: 'k4' },
  { key: 'k1', end: null },
]

interface Client {
  readonly number: number
  readonly range: { readonly key: string; readonly end: string | null }
  /** A unique name for the client's current watch. */
  name: string
  /** The client has received all changes up to this revision. Null if it knows no revision. */
  receivedThrough: number | null
  stop: () => void
}

export class WatchClients {
  readonly #world: World
  readonly #members: readonly Member[]
  readonly #lines: WatchLine[] = []
  readonly #clients: readonly Client[]
  readonly #quota: WatchQuota = { left: 1_000 }
  #opened = 0

  constructor(world: World, members: readonly Member[]) {
    this.#world = world
    this.#members = members
    this.#clients = WATCHED.map((range, number) => ({
      number,
      range,
      name: '',
      receivedThrough: null,
      stop: () => {},
    }))
    for (const client of this.#clients) this.#move(client)
  }

  /** Stops the watches and checks their events against `changes`. Throws a Violation. */
  judge(changes: readonly Change[]): void {
    for (const client of this.#clients) client.stop()
    const events = changes.map(eventOf)
    const { violations } = checkWatches([{ type: 'write', line: 0, events }, ...this.#lines])
    const [first] = violations
    check(
      first === undefined,
      `watch-${first?.rule ?? ''}`,
      () => `watch ${first?.watch}: ${first?.message}`,
    )
  }

  #move(client: Client): void {
    const world = this.#world
    world.after(world.exponential(STAY_MS_MEAN), () => {
      client.stop()
      const life = this.#members[world.int(0, Math.max(0, this.#members.length - 1))]?.life
      if (life?.machine instanceof ObservedKv && life.caughtUp()) this.#open(client, life.machine)
      this.#move(client)
    })
  }

  #open(client: Client, { kv, hub }: ObservedKv): void {
    const { key, end } = client.range
    client.name = `${client.number}#${++this.#opened}`
    const start = client.receivedThrough === null ? null : client.receivedThrough + 1
    this.#addLine({ type: 'start', watch: client.name, line: 0, key, end, revision: start })
    const output = {
      write: (response: WatchResponse) => {
        this.#receive(client, start, response)
        return true
      },
      tooLarge: (message: string) => check(false, 'watch-response', () => message),
    }
    const headers = {
      of: (revision: number) => ({ clusterId: '1', memberId: '1', revision, raftTerm: 1 }),
    }
    const stream = new WatchStream(output, { hub, source: kv, headers }, this.#quota)
    const value = {
      key: latin1Encode(key),
      // As in etcd, no end means a single key, and a zero byte means all keys from this one on.
      rangeEnd: latin1Encode(end === null ? '' : end === '' ? '\0' : end),
      startRevision: start ?? 0,
      progressNotify: true,
      filters: [],
      prevKv: false,
      watchId: 0,
      fragment: false,
    }
    stream.take({ requestUnion: { $case: 'createRequest', value } })
    let open = true
    client.stop = () => {
      open = false
      stream.close()
    }
    const notice = () => {
      if (!open) return
      if (this.#world.chance(0.5)) stream.sendProgressNotifications()
      else stream.take({ requestUnion: { $case: 'progressRequest', value: {} } })
      this.#world.after(this.#world.exponential(NOTICE_MS_MEAN), notice)
    }
    this.#world.after(this.#world.exponential(NOTICE_MS_MEAN), notice)
  }

  /** Records a watch response. `start` is the watch's first revision, or null for "from now". */
  #receive(client: Client, start: number | null, response: WatchResponse): void {
    const { header, events, created, canceled } = response
    const revision = header?.revision ?? 0
    if (canceled) {
      // The watch's revision was compacted, so the next watch starts from the current revision.
      client.receivedThrough = null
      client.stop()
      return
    }
    if (created) {
      client.receivedThrough ??= revision
      return
    }
    const watch = client.name
    if (events.length > 0)
      this.#addLine({
        type: 'events',
        watch,
        line: 0,
        events: events.map(decodeEvent),
        fragment: false,
      })
    else {
      check(
        start === null || revision >= start,
        'watch-progress',
        () => `watch ${watch} begins at ${start}, and is told of progress at ${revision}`,
      )
      this.#addLine({ type: 'progress', watch, line: 0, revision })
    }
    client.receivedThrough = revision
  }

  #addLine(line: WatchLine): void {
    this.#lines.push({ ...line, line: this.#lines.length + 1 })
  }
}

function decodeEvent({ type, kv }: Event): WatchEvent {
  const { key, value, modRevision, version, createRevision } = present(kv)
  return eventOf({
    key: latin1Decode(key),
    value: type === DELETE ? null : latin1Decode(value),
    revision: modRevision,
    version,
    create: createRevision,
  })
}

function eventOf({ key, value, revision, version, create }: Omit<Change, 'lease'>): WatchEvent {
  return value === null
    ? { type: 'delete', key, value, revision, version: null, create: null }
    : { type: 'put', key, value, revision, version, create }
}
