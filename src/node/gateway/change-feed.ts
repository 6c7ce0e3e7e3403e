/**
 * The changes in the store, as confirmed by f+1 replicas. They are requested in pages while someone
 * watches. A limited number of pages is kept for slower watchers; older pages are requested again.
 */
import { isDeepStrictEqual } from 'node:util'
import { assert } from '../../base/assert.js'
import { copyBytes } from '../../base/bytes.js'
import { latin1Decode } from '../../base/latin1.js'
import type { Event, KeyValue } from '../../gen/etcd/api/mvccpb/kv.js'
import { ChangesQuery, ChangesResponse } from '../../gen/quorate/kv/v1/kv.js'
import { AUTH_ERRORS } from '../../machine/auth/errors.js'
import { allows } from '../../machine/auth/rights.js'
import { CommandTag, encodeCommand } from '../../machine/kv/commands.js'
import { ABOVE_ALL_KEYS, type Interval } from '../../machine/kv/intervals.js'
import type { KeyRange } from '../../machine/kv/store.js'
import { TOMBSTONE, type Version, versionOf } from '../../machine/kv/version.js'
import { eventSize, type Pending, type WatchSource } from '../../machine/watch/events.js'
import { Code, RpcError } from '../../rpc/status.js'

/** Limits on the cached pages of changes. The oldest pages are dropped, but never the newest. */
const PAGES_MAX = 64
const PAGES_BYTES_MAX = 32 * 1024 * 1024
const FETCHES_MAX = 4
/** A larger revision is treated as compacted, because it could not be sent on any stream. */
export const REVISION_BYTES_MAX: number = 96 * 1024 * 1024
const AGAIN_MS = 200
/** Start revision for a request that asks only for the current revision and no changes. */
const NOTHING = Number.MAX_SAFE_INTEGER
const DELETE = 1
const ALL_KEYS: readonly Interval[] = [{ low: '', high: ABOVE_ALL_KEYS }]
/** The error for a denied watch. etcd's clients expect this wording, from Go's gRPC. */
const DENIED = `rpc error: code = PermissionDenied desc = ${AUTH_ERRORS.denied.message}`

export interface FeedParts {
  /** Runs a linearizable query. Returns a status byte followed by the response. Throws RpcError. */
  ask(query: Uint8Array): Promise<Uint8Array>
  /** Called when new revisions are known. */
  changed(): void
  /** Called when permissions change. Watches that `refuses` now rejects must be cancelled. */
  rightsChanged(): void
}

interface Page {
  /** The page contains all changes of the revisions `from` to `through`. */
  readonly from: number
  readonly through: number
  readonly versions: readonly Version[]
  readonly bytes: number
}

export class ChangeFeed implements WatchSource {
  readonly #parts: FeedParts
  /** The cached pages of changes, in the order in which they were fetched. */
  #pages: Page[] = []
  readonly #fetching = new Set<number>()
  #again: NodeJS.Timeout | null = null
  #closed = false
  /** The key ranges that the gateway may read. The pages contain only these. */
  #readable = ALL_KEYS
  revision = 0
  compactRevision = -1

  constructor(parts: FeedParts) {
    this.#parts = parts
  }

  eventsSince(revision: number, eventsMax: number): Version[] | Pending | null {
    if (revision < this.compactRevision) return null
    if (revision > this.revision) return []
    const page = this.#pageOf(revision)
    if (page !== null) {
      const first = page.versions.findIndex(({ mod }) => mod >= revision)
      return page.versions.slice(first, first + eventsMax)
    }
    if (this.#fetching.size < FETCHES_MAX) this.#fetch(revision)
    return 'pending'
  }

  /** Returns why the range cannot be watched, according to the last reply, or null. */
  refuses(range: KeyRange): string | null {
    return allows({ isRoot: false, read: this.#readable, write: [] }, 'read', range) ? null : DENIED
  }

  /** Reports that a reply contained this revision. */
  saw(revision: number): void {
    if (revision <= this.revision) return
    this.revision = revision
    this.#parts.changed()
  }

  /** Raises `revision` to at least the cluster's at the time of the call. Throws RpcError. */
  async refresh(): Promise<void> {
    this.#note(await this.#ask(NOTHING, 0))
  }

  /** Polls for changes after `sent`, the last revision that all watchers have received. */
  poll(sent: number): void {
    if (this.#pageOf(sent + 1) === null) this.#fetch(sent + 1)
  }

  close(): void {
    this.#closed = true
    if (this.#again !== null) clearTimeout(this.#again)
  }

  #pageOf(revision: number): Page | null {
    return this.#pages.find(({ from, through }) => from <= revision && revision <= through) ?? null
  }

  #fetch(from: number): void {
    if (this.#closed || this.#fetching.has(from)) return
    this.#fetching.add(from)
    this.#load(from).then(
      () => {
        this.#fetching.delete(from)
        this.#parts.changed()
      },
      () => {
        this.#fetching.delete(from)
        if (this.#closed) return
        this.#again ??= setTimeout(() => {
          this.#again = null
          this.#parts.changed()
        }, AGAIN_MS)
      },
    )
  }

  /**
   * Fetches the page of changes that starts at revision `from`. A page has only whole revisions, so
   * a large first revision takes several requests.
   */
  async #load(from: number): Promise<void> {
    const versions: Version[] = []
    const readable = this.#readable
    let bytes = 0
    for (let place = 0; ;) {
      const response = await this.#ask(from, place)
      this.#note(response)
      if (from < response.compactRevision || readable !== this.#readable) return
      for (const event of response.events) {
        const version = changeOf(event, versions.length)
        bytes += eventSize(version, true, this.compactRevision)
        versions.push(version)
      }
      const { nextRevision, nextPlace } = response
      if (nextPlace === 0) {
        const through = nextRevision - 1
        if (versions.length > 0) this.#keep({ from, through, versions, bytes })
        return
      }
      assert(nextRevision === from && nextPlace > place, 'a part of a revision goes on within it')
      if (bytes > REVISION_BYTES_MAX) {
        this.compactRevision = Math.max(this.compactRevision, from + 1)
        return
      }
      place = nextPlace
    }
  }

  #keep(page: Page): void {
    this.#pages = this.#pages.filter(({ from }) => from !== page.from)
    this.#pages.push(page)
    let bytes = this.#pages.reduce((sum, one) => sum + one.bytes, 0)
    while (this.#pages.length > 1 && (this.#pages.length > PAGES_MAX || bytes > PAGES_BYTES_MAX))
      bytes -= this.#pages.shift()?.bytes ?? 0
  }

  async #ask(fromRevision: number, fromPlace: number): Promise<ChangesResponse> {
    const request = ChangesQuery.encode({ fromRevision, fromPlace, readableOnly: true }).finish()
    for (;;) {
      const before = this.#readable
      try {
        const result = await this.#parts.ask(encodeCommand(CommandTag.CHANGES, request))
        // The permissions changed during the request, so this reply may be outdated.
        if (before !== this.#readable) continue
        const response = ChangesResponse.decode(result)
        const readable = readableIn(response)
        if (!isDeepStrictEqual(readable, before)) this.#setReadable(readable)
        return response
      } catch (error) {
        const isDenied = error instanceof RpcError && error.code === Code.PERMISSION_DENIED
        if (isDenied && before === this.#readable) this.#setReadable([])
        throw error
      }
    }
  }

  #setReadable(readable: readonly Interval[]): void {
    this.#readable = readable
    this.#pages = []
    this.#parts.rightsChanged()
  }

  #note({ header, compactRevision }: ChangesResponse): void {
    this.compactRevision = Math.max(this.compactRevision, compactRevision)
    this.saw(header?.revision ?? 0)
  }
}

/**
 * Converts an event into a version that links to the previous key-value pair, if there was one. The
 * hub may keep a version longer than its page, so its values must not keep the whole reply alive.
 */
function changeOf({ type, kv, prevKv }: Event, sub: number): Version {
  assert(kv !== undefined, 'an event is of a key')
  const key = latin1Decode(kv.key)
  const before =
    prevKv === undefined ? null : versionOf(fieldsOf(key, prevKv, 0), copyBytes(prevKv.value))
  if (type !== DELETE) return versionOf(fieldsOf(key, kv, sub), copyBytes(kv.value), before)
  return versionOf({ key, mod: kv.modRevision, sub, ...TOMBSTONE }, null, before)
}

function fieldsOf(key: string, kv: KeyValue, sub: number) {
  const { createRevision: create, modRevision: mod, version, lease } = kv
  return { key, mod, sub, create, version, lease }
}

function readableIn({ readable }: ChangesResponse): readonly Interval[] {
  if (readable.length === 0) return ALL_KEYS
  return readable.map(({ key, end }) => ({
    low: latin1Decode(key),
    high: latin1Decode(end) || ABOVE_ALL_KEYS,
  }))
}
