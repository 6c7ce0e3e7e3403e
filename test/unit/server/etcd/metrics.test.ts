/** Each metric under etcd's name changes by the right amount when the event that it counts happens. */
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { EtcdClient } from '../../../../src/client/etcd/client.js'
import { op } from '../../../../src/client/etcd/txn.js'
import { putRequest } from '../../../../src/client/kv.js'
import { PutRequest } from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { CommandTag, encodeCommand } from '../../../../src/machine/kv/commands.js'
import { RevisionCollector } from '../../../../src/node/data/revision-collector.js'
import { COUNTER_HELP } from '../../../../src/node/status/metrics/counters.js'
import { Metrics } from '../../../../src/node/status/metrics/metrics.js'
import type { PeerNumbers } from '../../../../src/node/status/metrics/network.js'
import { CallTally } from '../../../../src/rpc/call-tally.js'
import { connect } from '../../../../src/rpc/channel.js'
import { etcdMaintenance } from '../../../../src/rpc/etcd-services.js'
import { CLIENT_PORT_LIMITS } from '../../../../src/rpc/limits.js'
import { createServer } from '../../../../src/rpc/server.js'
import type { Channel, Server } from '../../../../src/rpc/types.js'
import { piecesOf } from '../../../support/snapshot.js'
import { Member } from './member.js'

const metrics = new Metrics()
const member = new Member(null, undefined, metrics.times)
const tally = new CallTally(member.routes)
const numbers = {
  leader: null as string | null,
  isLeader: false,
  isLearner: false,
  leaderChanges: 0,
  term: 0,
  committed: 0,
  applied: 0,
  behind: 0,
  catchUpMs: null,
  pending: 0,
  unsyncedBatches: 0,
}
let peer: PeerNumbers = {
  memberId: '10',
  connected: false,
  bytesSent: 0,
  bytesReceived: 0,
  sendsFailed: 0,
  disconnects: 0,
}
const counters = new Map([['wal_bytes', 0]])
let server: Server
let client: EtcdClient
let channel: Channel

beforeAll(async () => {
  metrics.read({
    version: '1',
    protocol: 'raft',
    memberId: '255',
    quotaBytes: () => 7,
    tally,
    server: () => numbers,
    store: member.kv,
    etcd: {
      watch: () => member.hub.numbers,
      outcomes: member.outcomes,
    },
    backups: member.backups,
    peers: () => [peer],
    certificates: () => [{ file: 'n1.crt', daysLeft: 12.5 }],
    counters: () => counters,
  })
  server = createServer({ routes: member.routes, limits: CLIENT_PORT_LIMITS, tally })
  const { port } = await server.listen('127.0.0.1', 0)
  client = new EtcdClient({ endpoints: [`127.0.0.1:${port}`] })
  channel = connect(`127.0.0.1:${port}`)
})

afterAll(async () => {
  client.close()
  channel.close()
  await server.close(0)
})

/** Values by name and labels, as printed. */
async function read(): Promise<Map<string, number>> {
  const { text } = await metrics.text()
  const lines = text.split('\n').filter((line) => line !== '' && !line.startsWith('#'))
  return new Map(
    lines.map((line) => {
      const at = line.lastIndexOf(' ')
      return [line.slice(0, at), Number(line.slice(at + 1))]
    }),
  )
}

async function moved(act: () => unknown): Promise<(name: string) => number> {
  const before = await read()
  await act()
  const after = await read()
  return (name) => {
    const value = after.get(name)
    if (value === undefined) throw new Error(`there is no ${name}`)
    return value - (before.get(name) ?? 0)
  }
}

const both = (name: string) => [`etcd_mvcc_${name}`, `etcd_debugging_mvcc_${name}`]

describe('metrics of the store', () => {
  test('count puts and their bytes, and report the revision, keys and size', async () => {
    const by = await moved(() => client.put('key', 'value'))
    for (const name of both('put_total')) expect(by(name)).toBe(1)
    expect(by('etcd_debugging_mvcc_total_put_size_in_bytes')).toBe(8)
    expect(by('etcd_debugging_mvcc_current_revision')).toBe(1)
    expect(by('etcd_debugging_mvcc_keys_total')).toBe(1)
    const held = by('etcd_mvcc_db_total_size_in_use_in_bytes')
    for (const name of both('db_total_size_in_bytes')) expect(by(name)).toBe(held)
    // Includes the overhead of a key and a version, besides their 8 bytes.
    expect(held).toBeGreaterThan(70)
    expect(held).toBeLessThan(1_000)
  })

  test('count a put that requests the previous value', async () => {
    const by = await moved(() => client.put('key', 'value', { prevKv: true }))
    for (const name of both('put_total')) expect(by(name)).toBe(1)
    for (const name of both('txn_total')) expect(by(name)).toBe(0)
  })

  test('count ranges and deletions', async () => {
    const by = await moved(async () => {
      await client.range('key')
      await client.delete('key')
    })
    for (const name of both('range_total')) expect(by(name)).toBe(1)
    for (const name of both('delete_total')) expect(by(name)).toBe(1)
  })

  test('count transactions with more than one operation, and their operations', async () => {
    const one = await moved(() => client.txn().success(op.put('a', '1')).commit())
    for (const name of both('txn_total')) expect(one(name)).toBe(0)
    const inner = client.txn().success(op.put('b', '1'), op.put('c', '1'))
    const two = await moved(() => client.txn().success(op.txn(inner)).commit())
    for (const name of both('txn_total')) expect(two(name)).toBe(1)
    for (const name of both('put_total')) expect(two(name)).toBe(2)
  })

  test('count a compaction and the revisions that it went through', async () => {
    for (let i = 0; i < 3; i++) await client.put('often', `${i}`)
    const by = await moved(async () => {
      await client.compact(member.kv.revision)
      while (member.kv.collect(64));
    })
    expect((await read()).get('etcd_debugging_mvcc_compact_revision')).toBe(member.kv.revision)
    expect(by('etcd_debugging_mvcc_db_compaction_keys_total')).toBeGreaterThanOrEqual(3)
    expect(by('etcd_mvcc_db_total_size_in_bytes')).toBeLessThan(0)
  })

  test('count leases that were granted, renewed, revoked and expired', async () => {
    const by = await moved(async () => {
      await client.grant(10, '71')
      await client.grant(10, '72')
      await client.keepAliveOnce('71')
      await client.revoke('71')
      member.at(3_600_000)
    })
    expect(by('etcd_debugging_lease_granted_total')).toBe(2)
    expect(by('etcd_debugging_lease_renewed_total')).toBe(1)
    expect(by('etcd_debugging_lease_revoked_total')).toBe(1)
    expect(by('etcd_debugging_server_lease_expired_total')).toBe(1)
  })

  test('do not change when a snapshot replaces the store', async () => {
    const snapshot = piecesOf(member.kv.snapshot())
    const by = await moved(() => member.kv.restore(snapshot))
    for (const name of both('put_total')) expect(by(name)).toBe(0)
  })
})

describe('metrics of durations', () => {
  test('count the two kinds of hashes separately', async () => {
    const by = await moved(async () => {
      await channel.unary(etcdMaintenance.hash, {})
      await channel.unary(etcdMaintenance.hashKV, { revision: 0 })
      await channel.unary(etcdMaintenance.hashKV, { revision: 0 })
    })
    expect(by('etcd_mvcc_hash_duration_seconds_count')).toBe(1)
    expect(by('etcd_mvcc_hash_rev_duration_seconds_count')).toBe(2)
  })

  test('group granted leases by their TTL', async () => {
    const by = await moved(() => client.grant(100, '73'))
    expect(by('etcd_debugging_lease_ttl_total_count')).toBe(1)
    expect(by('etcd_debugging_lease_ttl_total_sum')).toBe(100)
    expect(by('etcd_debugging_lease_ttl_total_bucket{le="64"}')).toBe(0)
    expect(by('etcd_debugging_lease_ttl_total_bucket{le="128"}')).toBe(1)
  })

  test('contain each slice of a compaction, and the whole', async () => {
    const host = { now: () => (now += 3), soon: (task: () => void) => tasks.push(task) }
    const tasks: (() => void)[] = []
    let now = 0
    let left = 3
    const garbage = new RevisionCollector(() => --left > 0, host, metrics.times)
    const by = await moved(() => {
      garbage.start()
      for (let task = tasks.shift(); task !== undefined; task = tasks.shift()) task()
    })
    expect(by('etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds_count')).toBe(3)
    expect(by('etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds_sum')).toBe(9)
    expect(by('etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count')).toBe(1)
    expect(by('etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_sum')).toBe(15)
  })

  test('contain snapshots, health checks, and late heartbeats of a leader', async () => {
    const by = await moved(() => {
      metrics.times.snapshotSaved(0.5)
      metrics.times.probed(true)
      metrics.times.probed(false)
      metrics.times.probed(false)
      for (const [at, leads] of [
        [0, true],
        [200, true],
        [401, true],
        [700, false],
      ] as const)
        metrics.times.ticked(at, 200, () => leads)
    })
    expect(by('etcd_debugging_snap_save_total_duration_seconds_sum')).toBe(0.5)
    expect(by('etcd_server_health_success')).toBe(1)
    expect(by('etcd_server_health_failures')).toBe(2)
    expect(by('etcd_server_heartbeat_send_failures_total')).toBe(1)
  })
})

describe('metrics of watches', () => {
  test('count streams, watches and events', async () => {
    const watch = client.watch('w', { prefix: true })
    const events = watch[Symbol.asyncIterator]()
    await watch.created
    const by = await moved(async () => {
      await client.put('w1', '')
      await events.next()
    })
    expect(by('etcd_debugging_mvcc_events_total')).toBe(1)
    const now = await read()
    expect(now.get('etcd_debugging_mvcc_watcher_total')).toBe(1)
    expect(now.get('etcd_debugging_mvcc_watch_stream_total')).toBe(1)
    expect(now.get('etcd_debugging_mvcc_slow_watcher_total')).toBe(0)
    const closed = await moved(async () => {
      await watch.close()
      while (member.hub.numbers.watchers > 0) await new Promise(setImmediate)
    })
    expect(closed('etcd_debugging_mvcc_watcher_total')).toBe(-1)
  })

  test('count watches that are behind, and revisions that are not delivered yet', async () => {
    const sink = { writable: false, events: () => {}, compacted: () => {} }
    const range = { key: 'k', end: '' }
    const flags = { noPut: false, noDelete: false, prevKv: false, fragment: false }
    const watcher = { id: 1, range, ...flags, progressNotify: false, sink, next: 1 }
    const by = await moved(() => member.hub.add(watcher))
    expect(by('etcd_debugging_mvcc_slow_watcher_total')).toBe(1)
    member.hub.remove(watcher)
    const pending = await moved(() => {
      member.apply(put('untold'))
      // The hub delivers in a later turn.
      expect(member.hub.numbers.pending).toBe(1)
    })
    expect(pending('etcd_debugging_mvcc_put_total')).toBe(1)
  })
})

describe('metrics of clients', () => {
  const put = 'grpc_method="Put",grpc_type="unary"'
  const service = 'grpc_service="etcdserverpb.KV"'

  test('count requests, their messages and bytes', async () => {
    const by = await moved(() => client.put('key', 'x'.repeat(1_000)))
    expect(by(`grpc_server_started_total{${service},${put}}`)).toBe(1)
    expect(by(`grpc_server_msg_received_total{${service},${put}}`)).toBe(1)
    expect(by(`grpc_server_msg_sent_total{${service},${put}}`)).toBe(1)
    expect(by(`grpc_server_handled_total{${service},${put},grpc_code="OK"}`)).toBe(1)
    const took = (rest: string) => by(`grpc_server_handling_seconds${rest}`)
    expect(took(`_bucket{${service},${put},le="+Inf"}`)).toBe(1)
    expect(took(`_count{${service},${put}}`)).toBe(1)
    expect(took(`_sum{${service},${put}}`)).toBeGreaterThan(0)
    const received = by('etcd_network_client_grpc_received_bytes_total')
    expect(received).toBeGreaterThan(1_000)
    expect(received).toBeLessThan(1_100)
    expect(by('etcd_network_client_grpc_sent_bytes_total')).toBeGreaterThan(10)
  })

  test("time requests by etcd's types and their success", async () => {
    const by = await moved(async () => {
      await client.put('key', 'value')
      await client.compact(1e9).catch(() => {})
    })
    const took = (rest: string) => by(`etcd_server_request_duration_seconds${rest}`)
    expect(took('_count{success="false",type="Compaction"}')).toBe(1)
    const seconds = took('_sum{success="true",type="Put"}')
    for (let le = 0.001; le < 9; le *= 2)
      expect(took(`_bucket{success="true",type="Put",le="${le}"}`)).toBe(Number(seconds <= le))
  })

  test("group requests by the client's API version, with a limited number of versions", async () => {
    const calls = (version: string) =>
      `etcd_server_client_requests_total{type="unary",client_api_version="${version}"}`
    const by = await moved(async () => {
      await client.put('key', 'x')
      for (let i = 0; i < 100; i++) tally.started('/etcdserverpb.KV/Put', `3.${i}`)
    })
    expect(by(calls('unknown'))).toBe(1)
    expect(by(calls('3.1'))).toBe(1)
    expect(by(calls('other'))).toBeGreaterThan(30)
    expect((await read()).has(calls('3.99'))).toBe(false)
  })

  test('count messages of streams', async () => {
    const by = await moved(() => client.keepAliveOnce('99'))
    const labels =
      'grpc_service="etcdserverpb.Lease",grpc_method="LeaseKeepAlive",grpc_type="bidi_stream"'
    expect(by(`grpc_server_msg_received_total{${labels}}`)).toBe(1)
    expect(by(`grpc_server_msg_sent_total{${labels}}`)).toBe(1)
  })

  test('count requests that were not executed, and reads that failed or were slow', async () => {
    member.orders = false
    const refused = await moved(async () => {
      await client.put('key', 'x', { timeoutMs: 500 }).catch(() => {})
      await client.range('key', { timeoutMs: 500 }).catch(() => {})
    })
    member.orders = true
    expect(refused('etcd_server_proposals_failed_total')).toBeGreaterThanOrEqual(1)
    expect(refused('etcd_server_read_indexes_failed_total')).toBeGreaterThanOrEqual(1)
    member.readMs = 501
    const slow = await moved(() => client.range('key'))
    member.readMs = 0
    expect(slow('etcd_server_slow_read_indexes_total')).toBe(1)
    expect(slow('etcd_server_read_indexes_failed_total')).toBe(0)
  })
})

describe('metrics of server, disk and peers', () => {
  test('report what the node knows', async () => {
    const by = await moved(() => {
      Object.assign(numbers, { leader: 'n1', isLeader: true, leaderChanges: 2, term: 3 })
      Object.assign(numbers, { committed: 9, applied: 8, pending: 4, unsyncedBatches: 5 })
      counters.set('wal_bytes', 77)
    })
    expect(by('etcd_server_has_leader')).toBe(1)
    expect(by('etcd_server_is_leader')).toBe(1)
    expect(by('etcd_server_leader_changes_seen_total')).toBe(2)
    expect(by('etcd_server_proposals_committed_total')).toBe(9)
    expect(by('etcd_server_proposals_applied_total')).toBe(8)
    expect(by('etcd_server_proposals_pending')).toBe(4)
    expect(by('etcd_disk_wal_write_bytes_total')).toBe(77)
    expect((await read()).get('etcd_server_quota_backend_bytes')).toBe(7)
    expect((await read()).get('etcd_server_id{server_id="ff"}')).toBe(1)
  })

  test('count entries that took more than 0.1 s to apply', async () => {
    const by = await moved(() => {
      metrics.applied(0.1)
      metrics.applied(0.11)
    })
    expect(by('etcd_server_slow_apply_total')).toBe(1)
  })

  test('count the traffic with each peer', async () => {
    const by = await moved(() => {
      const traffic = { bytesSent: 1, bytesReceived: 2, sendsFailed: 3, disconnects: 4 }
      peer = { ...peer, connected: true, ...traffic }
      metrics.roundTrip('10', 0.003)
    })
    expect(by('etcd_network_peer_sent_bytes_total{To="a"}')).toBe(1)
    expect(by('etcd_network_peer_received_bytes_total{From="a"}')).toBe(2)
    expect(by('etcd_network_peer_sent_failures_total{To="a"}')).toBe(3)
    expect(by('etcd_network_disconnected_peers_total{Local="ff",Remote="a"}')).toBe(4)
    expect(by('etcd_network_active_peers{Local="ff",Remote="a"}')).toBe(1)
    expect(by('etcd_network_peer_round_trip_time_seconds_count{To="a"}')).toBe(1)
    const bucket = 'etcd_network_peer_round_trip_time_seconds_bucket'
    expect(by(`${bucket}{le="0.0032",To="a"}`)).toBe(1)
  })
})

function put(key: string): Uint8Array {
  const request = putRequest(key, '')
  return encodeCommand(CommandTag.PUT, PutRequest.encode(request).finish())
}

test('a counter that is first used after a scrape appears in the next one', async () => {
  expect((await read()).has('quorate_wal_syncs_total')).toBe(false)
  counters.set('wal_syncs', 3)
  expect((await read()).get('quorate_wal_syncs_total')).toBe(3)
  expect((await metrics.text()).text).toContain('quorate_wal_syncs_total Syncs of the log.')
})

test.each(Object.keys(COUNTER_HELP))('docs/reference/metrics.md lists the counter %s', (name) => {
  const page = readFileSync(
    resolve(import.meta.dirname, '../../../../docs/reference/metrics.md'),
    'utf8',
  )
  // Counters of peers are in a separate table, without their common prefix.
  expect(page).toContain(
    name.startsWith('peer_') ? `\`${name.slice(5)}\`` : `\`quorate_${name}_total\``,
  )
})

test('the event loop lag has a plausible value even without samples', async () => {
  const seen = [await read(), await read()].map((all) =>
    all.get('nodejs_eventloop_lag_min_seconds'),
  )
  for (const seconds of seen) expect(seconds).toBeLessThan(60)
})
