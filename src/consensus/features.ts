/**
 * Features that this release can read and an earlier one cannot: records, messages, commands and
 * parts of a snapshot. None is written or sent before the cluster has enabled it. A log entry
 * enables it, so that all members do it at the same index. The entry is proposed only when every
 * member has reported that it can read the feature.
 *
 * Until the first feature is enabled, each member can go back to the release before. After that
 * older ones are rejected.
 *
 * A rule that changes the result of an entry is a feature, too. A new cluster enables all features
 * by itself (genesis.ts, node/requests/first-features.ts), and an upgraded one when the upgrade is
 * finished.
 */
import { utf8DecodeBounded } from '../base/utf8.js'
import { Reader, Writer } from '../base/varint.js'

/**
 * Each feature with its first release, newest last. Logs and snapshots contain the names, so none
 * is renamed or removed.
 */
export const FEATURES = {
  /**
   * The request that enables features, and their list in a snapshot. Enabled together with any
   * other.
   */
  upgrade: '0.2.0',
  /** Leases whose time has not started, in the first snapshot of a restored cluster. */
  restingLeases: '0.2.0',
  /** Configurations other than the initial one, with names and addresses of the members. */
  memberChanges: '0.2.0',
  /** Users and roles: their commands, commands with a caller, and their part of a snapshot. */
  users: '0.2.0',
  /** Configurations, and so shapes of the log, that are larger than 0.2.0 accepts. */
  longMemberLists: '0.3.0',
  /**
   * Who sent a request over Raft, so that a session is used by its own client only; and whether a
   * change of users ends what proves the caller of a command.
   */
  senders: '0.3.0',
  /** Snapshots of the store over Raft that refer to files of pages, on disk and between members. */
  checkpoints: '0.3.0',
  /** Commands that add or remove a PBFT replica. */
  replicaChanges: '0.3.0',
  /** Sessions end with their user, and at a limit the client that holds the most loses its own. */
  userSessions: '0.4.0',
  /** The command that raises the version of an embedder's machine, and that version in a snapshot. */
  machineVersions: '0.4.0',
  /** Configurations with the wanted members, or with a learner that has joined by itself. */
  autoJoin: '0.4.0',
  /** Commands with the mark of tables pass the alarm NOSPACE. */
  reserve: '0.5.0',
  /** A state before the first entry that the cluster file of PBFT names (genesis.ts). */
  genesis: '0.6.0',
  /** Votes of PBFT's replicas for alarms, compactions and other maintenance, and their tally in a snapshot. */
  maintenanceVotes: '0.6.0',
  /** The command that fixes the state of a backup which f+1 PBFT replicas confirm. */
  confirmedBackups: '0.6.0',
  /** Leases over PBFT last longer than their TTL, by what faulty replicas can take from it. */
  leaseGrace: '0.6.0',
  /** Administrative changes that Q PBFT replicas sign, their counter in a snapshot, and built-in roles. */
  governance: '0.7.0',
  /** The frames of the store's whole snapshots end at keys that a hash selects, which changes their digest. */
  keyedFrames: '0.7.0',
  /** The hash of a custom state machine in its snapshots, which a restore verifies. */
  snapshotHashes: '0.8.0',
  /** The store's ordered reads over PBFT finish beside apply, and get no reply instead of Overloaded. */
  concurrentReads: '0.8.0',
} as const satisfies { readonly [name: string]: string }

/** The name of a feature. */
export type Feature = keyof typeof FEATURES

/** The names in types that programs for 0.3.0 see. With a further one they would not compile. */
export type ExportedFeature = {
  [Name in Feature]: (typeof FEATURES)[Name] extends '0.2.0' | '0.3.0' ? Name : never
}[Feature]

/**
 * The formats that a cluster has enabled. Never modified, only replaced. Programs see this type in
 * the state of a simulated core. It lists the names of 0.2.0 only, so that programs for that
 * release compile with every later one.
 */
export interface Features
  extends ReadonlySet<'upgrade' | 'restingLeases' | 'memberChanges' | 'users'> {
  /** Returns whether the feature is enabled, also for the names of later releases. */
  has(feature: Feature): boolean
}

/** All features that this release can read. */
export const READABLE: Features = featureSet(Object.keys(FEATURES).filter(isFeature))

export const NO_FEATURES: Features = featureSet([])

/** A longer name is not decoded, which would cost much time and memory. */
const NAME_BYTES_MAX = 64

/** The last release without any of them. */
const FIRST_RELEASE = '0.1.0'

export function featureSet(names: Iterable<Feature>): Features {
  return new Set(names) as ReadonlySet<Feature> as Features
}

export function isFeature(name: string): name is Feature {
  return Object.hasOwn(FEATURES, name)
}

/** Returns the oldest release that can read all of these features. */
export function releaseOf(features: Features): string {
  const newest = [...READABLE].findLast((feature) => features.has(feature))
  return newest === undefined ? FIRST_RELEASE : FEATURES[newest]
}

/** Returns the features of a release and of those before it. */
export function featuresUpTo(release: string): Features {
  const all = [...READABLE]
  return featureSet(all.slice(0, 1 + all.findLastIndex((feature) => FEATURES[feature] === release)))
}

/** Returns the features that are not in `readable`. */
export function unreadable(features: Features, readable: Features): Features {
  return featureSet([...features].filter((feature) => !readable.has(feature)))
}

/** Returns the command that enables these features. The same features give the same bytes. */
export function encodeFeatures(features: Iterable<string>): Uint8Array {
  const names = [...new Set(['upgrade', ...features])].sort()
  const w = new Writer(64).varint(names.length)
  for (const name of names) w.text(name)
  return w.finish()
}

/** Returns null if the bytes are invalid, or name a feature that this release cannot read. */
export function decodeFeatures(bytes: Uint8Array): Features | null {
  const r = new Reader(bytes)
  const features = new Set<Feature>()
  for (let left = r.varint(); left > 0; left--) {
    const name = utf8DecodeBounded(r.chunk(), NAME_BYTES_MAX) ?? ''
    if (!isFeature(name)) return null
    features.add(name)
  }
  return r.ok && r.left === 0 && features.size > 0 ? featureSet(features) : null
}
