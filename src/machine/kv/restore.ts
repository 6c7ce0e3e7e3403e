/** Restores a store from the chunks of a snapshot. Each chunk is checked against the others. */
import { latin1Decode } from '../../base/latin1.js'
import type { Steps } from '../../base/steps.js'
import { Reader } from '../../base/varint.js'
import { AuthReader } from '../auth/records.js'
import type { StoredPages } from '../pages/files.js'
import { demand } from '../state-machine.js'
import { alarmTypeOf } from './alarms.js'
import { isLeaseId } from './lease-id.js'
import { LEASE_TTL_S_MAX, LEASE_TTL_S_MIN } from './leases.js'
import { PagedVersions } from './paged-versions.js'
import { CHUNK, CHUNK_ORDER, FLAG_DELETED, FLAG_LEASE, MAGIC } from './snapshot-format.js'
import type { Store } from './store.js'
import { SUB_MAX, TOMBSTONE, type Version, versionOf } from './version.js'

const { HEADER, TREES, PAGES, BASE, EVENTS, LEASES, ALARMS, USERS, END } = CHUNK

/**
 * Fills an empty store from the chunks of a snapshot, or of a checkpoint with its pages. Throws
 * SnapshotError if they are invalid.
 */
export function* restoreStore(
  store: Store,
  chunks: Iterable<Uint8Array>,
  stored: StoredPages | null,
  isPartial = false,
): Steps<void> {
  const filling = new StoreLoader(store)
  let paged: PagedVersions | null = null
  const users = new AuthReader()
  /** The index in CHUNK_ORDER of the last chunk read. */
  let stage = -1
  let hash = ''
  for (const chunk of chunks) {
    const reader = new Reader(chunk)
    const kind = reader.byte()
    const place = CHUNK_ORDER.indexOf(kind)
    demand(place >= 0, `chunk of unknown kind ${kind}`)
    demand(
      stage < 0 ? kind === HEADER : kind !== HEADER && place >= stage,
      'chunks of the store out of order',
    )
    demand(CHUNK_ORDER[stage] !== END, 'chunks after the end of the store')
    stage = place
    switch (kind) {
      case HEADER:
        hash = readHeader(reader, store)
        break
      case TREES:
        demand(stored !== null && paged === null, 'a checkpoint without its pages')
        paged = new PagedVersions(store.limits, { head: reader, stored })
        store.versions = paged
        break
      case PAGES:
        demand(paged !== null, 'pages without their trees')
        yield* paged.pages.readTable(reader)
        break
      case BASE:
        while (reader.left > 0) filling.addBase(readVersion(reader))
        break
      case EVENTS:
        while (reader.left > 0) filling.addEvent(readVersion(reader))
        break
      case LEASES:
        while (reader.left > 0) readLease(reader, store)
        break
      case ALARMS:
        while (reader.left > 0) readAlarm(reader, store)
        break
      case USERS:
        while (reader.left > 0) users.read(reader)
        break
      case END:
        demand(
          reader.varint() === filling.bases &&
            reader.varint() === filling.events &&
            reader.varint() === store.leases.size,
          'number of keys, events or leases differs from what the snapshot counted',
        )
        break
    }
    demand(reader.ok && reader.left === 0, 'malformed chunk of the store')
    yield
  }
  demand(CHUNK_ORDER[stage] === END, 'the store ends too early')
  const auth = users.finish()
  if (auth !== null) store.auth.restore(auth)
  if (stored === null) yield* filling.end()
  else store.release()
  demand(isPartial || store.hash() === hash, 'hash of the restored store differs from the snapshot')
  paged?.pages.readAhead()
}

function readHeader(reader: Reader, store: Store): string {
  const magic = reader.take(MAGIC.length)
  demand(latin1Decode(magic) === latin1Decode(MAGIC), 'not a snapshot of a key-value store')
  store.revision = reader.varint()
  store.compactRevision = reader.varint() - 1
  const hash = latin1Decode(reader.chunk())
  demand(reader.ok, 'malformed header of the store')
  demand(store.revision >= 1, 'revision 0')
  demand(store.compactRevision <= store.revision, 'compacted above the revision')
  return hash
}

/** Decodes a version. Its value is a view of the chunk. */
function readVersion(reader: Reader): Version {
  const flags = reader.byte()
  const key = latin1Decode(reader.chunk())
  const mod = reader.varint()
  const sub = reader.varint()
  demand(reader.ok && key !== '' && flags <= FLAG_LEASE, 'malformed version')
  if (flags === FLAG_DELETED) return versionOf({ key, mod, sub, ...TOMBSTONE }, null)
  const create = reader.varint()
  const version = reader.varint()
  const lease = flags === FLAG_LEASE ? latin1Decode(reader.chunk()) : '0'
  const value = reader.chunk()
  demand(reader.ok, 'malformed version')
  demand(create >= 2 && create <= mod && version >= 1, 'impossible version')
  demand(isLeaseId(lease), 'malformed lease id')
  return versionOf({ key, mod, sub, create, version, lease }, value)
}

function readLease(reader: Reader, store: Store): void {
  const id = latin1Decode(reader.chunk())
  const ttl = reader.varint()
  const deadline = reader.varint()
  demand(reader.ok && isLeaseId(id) && id !== '0', 'malformed lease')
  demand(ttl >= LEASE_TTL_S_MIN && ttl <= LEASE_TTL_S_MAX, 'impossible TTL of a lease')
  demand(store.leases.get(id) === null, 'duplicate lease')
  store.leases.add({ id, ttl, deadline })
}

function readAlarm(reader: Reader, store: Store): void {
  const memberID = latin1Decode(reader.chunk())
  const alarm = alarmTypeOf(reader.varint())
  demand(reader.ok && /^[0-9]{1,20}$/.test(memberID) && alarm !== null, 'malformed alarm')
  demand(!store.alarms.has({ memberID, alarm }), 'duplicate alarm')
  store.alarms.add({ memberID, alarm })
}

/** Loads the versions of a snapshot or backup into an empty store whose compact revision is set. */
export class StoreLoader {
  bases = 0
  events = 0
  readonly #store: Store
  #last: Version | null = null

  constructor(store: Store) {
    this.#store = store
  }

  /** Adds a version from below the compact revision. */
  addBase(version: Version): void {
    demand(!version.deleted && version.mod < this.#store.compactRevision, 'impossible base version')
    demand(this.#newest(version) === null, 'duplicate key among the base versions')
    this.#add(version)
    this.bases++
  }

  /** Adds a change at or after the compact revision. Changes must be added in order. */
  addEvent(event: Version): void {
    const { mod, sub } = event
    const { compactRevision } = this.#store
    const last = this.#last
    demand(mod >= Math.max(2, compactRevision), 'event below the compact revision')
    if (last !== null)
      demand(mod > last.mod || (mod === last.mod && sub > last.sub), 'events out of order')
    const before = this.#newest(event)
    if (event.deleted) {
      demand(before !== null || mod === compactRevision, 'deletes a key that is not there')
    } else if (mod > compactRevision) {
      demand(event.version === (before?.version ?? 0) + 1, 'version does not follow')
      demand(event.create === (before?.create ?? mod), 'creation does not follow')
    }
    this.#add(event)
    this.#last = event
    this.events++
  }

  /** Finishes and checks the load. The store's revision and leases must be set first. */
  *end(): Steps<void> {
    const { versions, leases, limits, revision, compactRevision } = this.#store
    demand((this.#last?.mod ?? 0) <= revision, 'event above the store revision')
    let strays = versions.attachedCount(null)
    let visited = 0
    for (const { keys } of leases.all()) {
      strays -= keys.size
      if (++visited % limits.stepKeys === 0) yield
    }
    demand(strays === 0, 'a key of a lease that is not there')
    versions.restored(compactRevision)
  }

  #newest({ key }: Version): Version | null {
    return this.#store.versions.get(key, Number.POSITIVE_INFINITY)
  }

  #add(version: Version): void {
    const isPossible = version.deleted || (version.version >= 1 && version.create >= 0)
    demand(isPossible && version.sub < SUB_MAX, 'impossible version')
    demand(this.#store.versions.restore(version), 'two versions at one position')
  }
}
