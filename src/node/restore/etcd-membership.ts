/**
 * Finds the members of an etcd cluster as etcd does when it starts. Before 3.6 they are in the v2
 * store of the newest `.snap` file, since the db bucket `members` is wrong after a restore or a
 * change. From 3.6 on, that bucket is authoritative. Later log entries are applied in both cases.
 */
import { z } from 'zod'
import { crc32c } from '../../base/crc32c.js'
import { latin1Decode } from '../../base/latin1.js'
import { BackupError, type BoltReader } from '../../machine/backup/bolt-reader.js'
import { BUCKETS } from '../../machine/backup/etcd-file.js'
import { UnknownOutcome } from '../../machine/backup/etcd-replay.js'
import {
  type EtcdEntry,
  type EtcdLog,
  type Fields,
  fieldsOf,
  type WalFiles,
} from '../../machine/backup/etcd-wal.js'

const CHANGE = { add: 0, remove: 1, update: 2, addLearner: 3 } as const
/** The field of InternalRaftRequest with which a member of etcd 3.6 publishes its name. */
const SET_ATTRIBUTES = 1301
const ATTRIBUTES_PATH = /^\/0\/members\/([0-9a-f]{1,16})\/attributes$/

const ATTRIBUTES = z.object({ name: z.string().default('') })
const MEMBER = ATTRIBUTES.extend({
  peerURLs: z
    .array(z.string())
    .nullable()
    .transform((urls) => urls ?? []),
  isLearner: z.boolean().default(false),
})
const CONTEXT = MEMBER.extend({ isPromote: z.boolean().default(false) })

const folder = <T extends z.ZodType>(Children: T) => z.object({ Children })
const VALUE = z.object({ Value: z.string() })
const V2_MEMBER = folder(z.object({ raftAttributes: VALUE, attributes: VALUE.optional() }))
const V2_CLUSTER = z.object({
  members: folder(z.record(z.string(), V2_MEMBER)),
  removed_members: folder(z.record(z.string(), z.unknown())).optional(),
})
const V2_STORE = z.object({ Root: folder(z.object({ 0: folder(V2_CLUSTER) })) })

export interface EtcdMember {
  /** The member's name. Empty if the member was added and has never started. */
  readonly name: string
  readonly peerURLs: readonly string[]
  readonly isLearner: boolean
}

/** The members after the entry `index`. Ids are in hex. */
interface Membership {
  readonly index: number
  readonly members: Map<string, EtcdMember>
  readonly removed: Set<string>
  /** From etcd 3.6 on, a flag may allow more than one learner. */
  readonly hasLearnersFlag?: true
}

interface Sources {
  readonly db: Pick<BoltReader, 'entries'>
  /** The last entry that the db contains. */
  readonly appliedIndex: number
  /** `log.earlier` must include the entries for which `affectsMembership` is true. */
  readonly log: EtcdLog
  /** The folder `member/snap`. */
  readonly snap: WalFiles
}

export function affectsMembership(entry: EtcdEntry): boolean {
  return entry.change.length > 0 || publishedBy(entry) !== null
}

/** Returns the members at the end of the log, by id. Throws BackupError. */
export function membersOf(sources: Sources): ReadonlyMap<string, EtcdMember> {
  const state = ofBucket(sources) ?? ofSnapshot(sources)
  for (const entry of [...sources.log.earlier, ...sources.log.entries]) {
    if (entry.index <= state.index) continue
    if (entry.change.length > 0) applyChange(state, entry)
    const published = publishedBy(entry)
    if (published === null || state.removed.has(published.id)) continue
    const member = state.members.get(published.id)
    if (member === undefined)
      throw new BackupError(`entry ${entry.index} of its log names an unknown member`)
    state.members.set(published.id, { ...member, name: published.name })
  }
  return state.members
}

/** Reads the members from the db file's bucket. Returns null for etcd before 3.6. */
function ofBucket({ db, appliedIndex, log }: Sources): Membership | null {
  const texts = (bucket: string) =>
    new Map([...db.entries(bucket)].map(({ key, value }) => [latin1Decode(key), textOf(value)]))
  if (/^3\.[0-5]\./.test(texts(BUCKETS.cluster).get('clusterVersion') ?? '3.0.0')) return null
  const members = new Map(
    [...texts(BUCKETS.members)].map(([id, text]) => [id, parse(MEMBER, text)]),
  )
  const removed = new Set(texts(BUCKETS.membersRemoved).keys())
  // The bucket does not list this member, so an older etcd has restored the file and has not
  // written its own version into it yet.
  if (!members.has(log.memberId) && !removed.has(log.memberId)) return null
  return { index: appliedIndex, members, removed, hasLearnersFlag: true }
}

/**
 * Reads the members from the newest `.snap` file. Like etcd, skips files that are corrupted or that
 * the log does not name.
 */
function ofSnapshot({ log, snap }: Sources): Membership {
  const hex = (number: number) => number.toString(16).padStart(16, '0')
  for (const { term, index } of log.snapshots.toReversed()) {
    const name = `${hex(term)}-${hex(index)}.snap`
    if (index < log.wholeAfter || !snap.names.includes(name)) continue
    const file = fieldsOf(snap.read(name))
    if (file === null || file.bytes(2).length === 0) continue
    if (BigInt(crc32c(file.bytes(2)) >>> 0) !== file.number(1)) continue
    const store = parse(V2_STORE, textOf(message(file.bytes(2)).bytes(1)))
    const cluster = store.Root.Children[0].Children
    const members = new Map<string, EtcdMember>()
    for (const [id, { Children }] of Object.entries(cluster.members.Children)) {
      const attributes = parse(ATTRIBUTES, Children.attributes?.Value ?? '{}')
      members.set(id, { ...parse(MEMBER, Children.raftAttributes.Value), ...attributes })
    }
    return {
      index,
      members,
      removed: new Set(Object.keys(cluster.removed_members?.Children ?? {})),
    }
  }
  if (log.wholeAfter === 0) return { index: 0, members: new Map(), removed: new Set() }
  throw new BackupError('its members are unknown: the newest .snap file is missing or damaged')
}

/**
 * Applies a membership change, unless etcd's `ValidateConfigurationChange` would reject it. The log
 * contains rejected changes too.
 */
function applyChange({ members, removed, hasLearnersFlag }: Membership, entry: EtcdEntry): void {
  const change = message(entry.change)
  const type = Number(change.number(2))
  const id = change.number(3).toString(16)
  if (removed.has(id)) return
  if (type === CHANGE.remove) {
    if (members.delete(id)) removed.add(id)
    return
  }
  const { isPromote, ...given } = parse(CONTEXT, textOf(change.bytes(4)))
  const known = members.get(id)
  const others = [...members.values()].filter((one) => one !== known)
  if (others.some(({ peerURLs }) => peerURLs.some((url) => given.peerURLs.includes(url)))) return
  if (type === CHANGE.update || isPromote) {
    if (known === undefined) return
    members.set(id, isPromote ? { ...known, isLearner: false } : { ...given, name: known.name })
  } else if (known === undefined) {
    if (!given.isLearner || !others.some(({ isLearner }) => isLearner)) members.set(id, given)
    else if (hasLearnersFlag)
      throw new UnknownOutcome(entry.index, 'it adds a learner, which --max-learners may forbid')
  }
}

/**
 * Returns the member name that a log entry publishes, or null. A member publishes its name at each
 * startup; before etcd 3.6 it uses a request of the v2 API.
 */
function publishedBy({ request }: EtcdEntry): { id: string; name: string } | null {
  const fields = fieldsOf(request)
  if (fields?.messages.includes(SET_ATTRIBUTES)) {
    const set = message(fields.bytes(SET_ATTRIBUTES))
    return { id: set.number(1).toString(16), name: textOf(message(set.bytes(2)).bytes(1)) }
  }
  if (fields === null || latin1Decode(fields.bytes(2)) !== 'PUT') return null
  const [, id] = ATTRIBUTES_PATH.exec(latin1Decode(fields.bytes(3))) ?? []
  return id === undefined ? null : { id, ...parse(ATTRIBUTES, textOf(fields.bytes(4))) }
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString()
}

function message(bytes: Uint8Array): Fields {
  const fields = fieldsOf(bytes)
  if (fields === null) throw new BackupError('it has a malformed member')
  return fields
}

function parse<T>(schema: z.ZodType<T>, json: string): T {
  try {
    return schema.parse(JSON.parse(json))
  } catch {
    throw new BackupError('it has a malformed member')
  }
}
