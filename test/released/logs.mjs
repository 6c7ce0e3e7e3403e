// A log for each feature that the state machine checks. Each has similar requests before and after the entry that
// enables the feature, and their outcomes differ. test/unit/machine/released-logs.test.ts replays them.
import { join } from 'node:path'
import { hexOf, joined, replay } from './replay.mjs'

const MODULES = [
  'consensus/admin-change',
  'consensus/features',
  'consensus/maintenance-vote',
  'consensus/raise-command',
  'gen/etcd/api/etcdserverpb/rpc',
  'machine/answers',
  'machine/backup/machine-snapshot',
  'machine/isolated',
  'machine/kv/commands',
  'machine/kv/kv-machine',
  'machine/kv/leases',
  'machine/kv/reserve',
  'machine/kv/store',
  'machine/limits',
  'machine/machine',
]
const EMPTY = new Uint8Array(0)
const START_MS = 1_700_000_000_000
/** A time that a revision raise accepts. It rejects START_MS as too early. */
const RAISE_MS = 1_900_000_000_000
const ENTRY_INTERVAL_MS = 100
const VOTERS = { epoch: 0, needed: 2, formerKeys: [] }
const keyOf = (n) => new Uint8Array(32).fill(n)
/** The sender of a PBFT request. The state machine verifies no signatures. */
const SIGNED = { auth: keyOf(9) }

/** By feature: appends the requests of one half of the log. `half` is 1 before the enabling entry, and 2 after it. */
const RULES = {
  users(log, half) {
    log.open().send('RoleAdd', { name: `role ${half}` })
  },
  senders(log, half) {
    // Requests name their user only once the feature is enabled. A client keeps its session.
    log.first ??= log.open()
    log.first.send('Put', { key: 'key' }, half === 2 && { user: '' })
    log
      .open(half === 2 && { user: 'ann' })
      .send('Put', { key: 'key' }, half === 2 && { user: 'bob' })
  },
  checkpoints(log) {
    log.open().send('Put', { key: 'key' })
  },
  userSessions(log) {
    const ann = log.open({ user: 'ann' })
    ann.send('UserAdd', { name: 'bob', options: { noPassword: true } })
    const bob = log.open({ user: 'bob' })
    ann.send('UserDelete', { name: 'bob' })
    bob.send('Put', { key: 'key' })
  },
  reserve(log, half) {
    const { reserveLeaseId, reserveMark } = log.code
    const client = log.open()
    const put = { request: { $case: 'requestPut', value: log.message('Put', { key: 'key' }) } }
    client.send('Alarm', { action: 1, alarm: 1, memberID: '1' })
    client.send('Txn', { compare: [reserveMark(Buffer.from('key'))], success: [put] })
    client.send('LeaseGrant', { ID: reserveLeaseId(half), TTL: '60' })
    client.send('Put', { key: 'unmarked' })
  },
  maintenanceVotes(log, half) {
    const client = log.open(SIGNED)
    client.send('Put', { key: 'key' })
    for (const replica of [1, 2]) log.vote(replica, { subject: 'compaction', value: half + 1 })
    for (const replica of [1, 2]) log.vote(replica, { subject: 'space', value: 1 })
    client.send('Put', { key: 'key' })
  },
  confirmedBackups(log, half) {
    log.open(SIGNED).sendBytes(Uint8Array.of(log.code.CommandTag.BACKUP, ...Array(16).fill(half)))
  },
  leaseGrace(log, half) {
    const client = log.open(SIGNED)
    client.send('LeaseGrant', { ID: String(half), TTL: '10' })
    client.send('Put', { key: 'leased', lease: String(half) })
    // The first read is within the grace period, and the second after it.
    for (const ms of [11_000, 3_000]) {
      log.time += ms
      client.send('Range', { key: 'leased' })
    }
  },
  governance(log, half) {
    const client = log.open(SIGNED)
    const user = hexOf(keyOf(half))
    client.send('UserAdd', { name: user, options: { noPassword: true } })
    client.send('UserGrantRole', { user, role: 'quorate:backup' })
    client.send('RoleAdd', { name: 'quorate:incidents' })
    client.send('RoleDelete', { role: 'quorate:incidents' })
    log.administer(log.command('RoleAdd', { name: `role ${half}` }))
  },
  keyedFrames(log, half) {
    // Only the keys below the compact revision are split by their hash. These fill several frames.
    const client = log.open(SIGNED)
    for (let i = 0; i < 12; i++) client.send('Put', { key: `key ${i}`, value: 'v'.repeat(20_000) })
    client.send('Compaction', { revision: 1 + 12 * half })
  },
  snapshotHashes(log) {
    log.isCustom = true
    log.open().sendBytes(Buffer.from('command;'))
  },
  concurrentReads(log) {
    log.open(SIGNED).send('Put', { key: 'key' })
    log.append({ ...SIGNED, readOnly: true, command: log.command('Range', { key: 'key' }) })
  },
  revisionRaise(log, half) {
    const client = log.open()
    if (half === 2) log.append(log.code.raiseRequest({ type: 'RequireRaise' }, 1))
    for (const ms of [START_MS, RAISE_MS]) {
      log.append(log.code.raiseRequest({ type: 'Raise', clockUs: ms * 1_000 }, ms))
      client.send('Put', { key: 'key' })
    }
    // The raise also covers the id of a new session.
    log.open()
  },
  oldestCommands(log) {
    // The response to seq 2 fills the session. Enabling the feature ends the first half's session.
    log.limits = { ...log.code.MACHINE_LIMITS, sessionAnswerBytesMax: 1 }
    log.blocked?.send('Put', { key: 'key' }, { seq: 1 })
    log.blocked = log.open(SIGNED)
    log.blocked.send('Put', { key: 'key' }, { seq: 2 })
    log.blocked.send('Put', { key: 'key' }, { seq: 1 })
  },
}

/** Returns the logs, each with the outcomes that the state machine of `build` gives it. */
export async function recordLogs(build) {
  const modules = MODULES.map((name) => import(join(build, `dist/${name}.js`)))
  const code = Object.assign({}, ...(await Promise.all(modules)))
  const logs = Object.entries(RULES).map(([feature, write]) => {
    const log = new Log(code, feature)
    log.enable(featuresBefore(code, feature))
    write(log, 1)
    log.enable([feature])
    write(log, 2)
    return log
  })
  return [...logs, restored(code, false), restored(code, true), raisedByAgreedTime(code)].map(
    (log) => {
      const { name, isCustom, limits, snapshot, entries } = log
      return { name, isCustom, limits, snapshot, entries, outcomes: replay(code, log) }
    },
  )
}

function featuresBefore({ FEATURES }, feature) {
  const all = Object.keys(FEATURES)
  return all.slice(0, all.indexOf(feature))
}

/** The TTL of a restored lease starts at the first entries, so no entry can enable `leaseGrace` before that. */
function restored(code, hasGrace) {
  const log = new Log(code, `a restored lease ${hasGrace ? 'with' : 'without'} leaseGrace`)
  const features = [...featuresBefore(code, 'leaseGrace'), ...(hasGrace ? ['leaseGrace'] : [])]
  const store = new code.Store()
  store.leases.add({ id: '1', ttl: 10, deadline: code.DEADLINE_UNSET })
  log.snapshot = hexOf(joined(code.machineSnapshot(store, 0, new Set(features))))
  for (const [i, time] of [0, START_MS, START_MS + 11_000, START_MS + 14_000].entries())
    log.entries.push({ index: i + 1, time, requests: [] })
  return log
}

/** A restored PBFT cluster raises its revision in the first entry that has a valid time. */
function raisedByAgreedTime(code) {
  const log = new Log(code, 'a revision raise by the agreed time')
  const pending = { clock: 'AgreedTime', revisionMin: 0 }
  const snapshot = code.machineSnapshot(new code.Store(), 0, code.SUPPORTED_FEATURES, pending)
  log.snapshot = hexOf(joined(snapshot))
  for (const time of [START_MS, RAISE_MS]) {
    log.time = time
    log.append({ ...SIGNED, readOnly: true, command: log.command('Range', { key: 'key' }) })
    log.append(SIGNED)
  }
  return log
}

/** Builds a log with one request in each entry. Bytes are in hex. */
class Log {
  entries = []
  time = START_MS
  /** The number of requests other than reads and votes. A session's id is the ordinal of its first request. */
  #ordinal = 0

  constructor(code, name) {
    this.code = code
    this.name = name
  }

  append({ command = EMPTY, auth, ...fields }, voters) {
    const index = this.entries.length + 1
    const request = { session: 0, seq: index, ackedThrough: 0, ...fields, command: hexOf(command) }
    if (auth !== undefined) request.auth = hexOf(auth)
    if (!fields.readOnly && this.code.decodeVote(command) === null) this.#ordinal++
    this.time += ENTRY_INTERVAL_MS
    this.entries.push({ index, time: this.time, requests: [request], voters })
  }

  enable(features) {
    this.append({ command: this.code.encodeFeatures(features), enables: true })
  }

  /** Opens a session, and returns its client. */
  open(sender) {
    this.append({ ...sender })
    const session = this.#ordinal
    const sendBytes = (command, other) => this.append({ session, command, ...sender, ...other })
    return {
      sendBytes,
      send: (name, fields, other) => sendBytes(this.command(name, fields), other),
    }
  }

  vote(replica, vote) {
    const signer = { publicKey: keyOf(replica), sign: () => EMPTY }
    this.append(this.code.signVote({ clusterId: '', signer }, { ...vote, epoch: 0 }, 1), VOTERS)
  }

  administer(...commands) {
    const change = { epoch: 0, number: 1, replacesUsers: false, features: EMPTY, signatures: [] }
    const command = this.code.encodeAdminChange({ ...change, commands })
    this.append({ ...SIGNED, command, enables: true }, VOTERS)
  }

  /** Returns etcd's request of this name, with defaults for the other fields. */
  message(name, fields) {
    const message = { ...this.#codecOf(name).decode(EMPTY), ...fields }
    for (const field of ['key', 'value'])
      if (field in fields) message[field] = Buffer.from(fields[field])
    return message
  }

  command(name, fields) {
    const tag = name === 'Compaction' ? 'COMPACT' : name.replace(/\B[A-Z]/g, '_$&').toUpperCase()
    const message = this.#codecOf(name).encode(this.message(name, fields)).finish()
    return this.code.encodeCommand(this.code.CommandTag[tag], message)
  }

  #codecOf(name) {
    return this.code[`${name}Request`] ?? this.code[`Auth${name}Request`]
  }
}
