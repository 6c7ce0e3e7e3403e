/**
 * The relations between limits of different files. They are asserted here, because importing each
 * other's limits would cross the import rules and add modules to the startup.
 */

import { describe, expect, it } from 'vitest'
import { RESPONSE_COPIES } from '../../src/base/response-size.js'
import { TIMER_MS_MAX } from '../../src/base/timers.js'
import { INCIDENT_BYTES_MAX } from '../../src/client/client.js'
import { settingsOf } from '../../src/client/options.js'
import { PAGE_KEYS_MAX, PART_BYTES as RANGE_PART_BYTES } from '../../src/client/range-pages.js'
import { MESSAGE_BYTES_MAX as STREAM_MESSAGE_BYTES_MAX } from '../../src/client/stream.js'
import { PERIOD_MS, WINDOW_PERIODS } from '../../src/consensus/client/pacing.js'
import { BEHIND_BROADCAST_SHARE_MAX } from '../../src/consensus/client/pbft-step.js'
import {
  QUEUE_MS as CLIENT_QUEUE_MS,
  GATHERING_MS_MAX,
} from '../../src/consensus/client/pbft-window.js'
import { REWRITTEN_BYTES_MAX } from '../../src/consensus/out.js'
import { FORWARD_REQUESTS_MAX } from '../../src/consensus/pbft/codec.js'
import { BATCH_REQUESTS_MAX } from '../../src/consensus/pbft/encoding.js'
import { DEFAULT_OPTIONS } from '../../src/consensus/pbft/options.js'
import { WORKING_TIMEOUTS } from '../../src/consensus/pbft/requests/timers.js'
import { DELAYED_TIMEOUTS } from '../../src/consensus/raft/proposals.js'
import {
  CONFIGURATION_BYTES_MAX,
  BYTES_MAX as RAFT_SHAPE_BYTES_MAX,
} from '../../src/consensus/raft/shape.js'
import { BYTES_MAX as RECORDED_BYTES_MAX } from '../../src/diagnostics/incident/decoder.js'
import { KEEP_MS as RECORDS_KEPT_MS } from '../../src/diagnostics/incident/recorder.js'
import { ANSWER_BYTES_MAX, PACKED_BYTES_MAX } from '../../src/machine/kv/replies.js'
import { KEEP_ALIVES_MAX, TXN_OPS_MAX } from '../../src/machine/kv/validate.js'
import { TXN_LIST_MAX } from '../../src/machine/kv/wire-scan.js'
import { MACHINE_LIMITS } from '../../src/machine/limits.js'
import { LATE_MS as LATE_BATCH_MS } from '../../src/node/archive/journal.js'
import { DEFAULT_LIMITS, DEFAULT_TIMING, RECORDER_BYTES_MAX } from '../../src/node/config.js'
import { reserveBytes } from '../../src/node/data/space-reserve.js'
import { PROBE_TIMEOUT_MS as TAKEOVER_PROBE_MS } from '../../src/node/directory/holder-file.js'
import { WAIT_MS as LOCK_WAIT_MS } from '../../src/node/directory/lock.js'
import { CHECK_VALID_MS } from '../../src/node/directory/locked-disk.js'
import { REVISION_BYTES_MAX } from '../../src/node/gateway/change-feed.js'
import { PROOFS_BYTES_MAX } from '../../src/node/protocols/peer-epochs.js'
import { UNLIKELY_SHARE } from '../../src/node/requests/large-writes.js'
import { SHORT_QUERY_BYTES, SHORT_STEPS_MAX } from '../../src/node/requests/reads.js'
import { REASON_CHARS_MAX, SESSIONS } from '../../src/node/requests/requests.js'
import { SEALED_BYTES_MAX } from '../../src/node/requests/signed-replies.js'
import { URGENT_BYTES_MAX } from '../../src/node/requests/urgent.js'
import { REQUEST_BYTES_MAX } from '../../src/node/rules/limits.js'
import { RECALL_MS_MAX as RELEASE_REQUEST_MS_MAX } from '../../src/node/shared/borrow.js'
import { PAUSE_MS as INIT_PAUSE_MS } from '../../src/node/start/init.js'
import { GRANT_MS } from '../../src/node/start/permit.js'
import { ARCHIVE_MS } from '../../src/node/start-node.js'
import { FILE_EVERY_MS, FOLDER_BYTES_MAX } from '../../src/node/status/incident-folder.js'
import { TIMEOUTS_MAX as RESEND_TIMEOUTS_MAX } from '../../src/replica/driver/forwarding.js'
import { QUEUE_MS_MAX } from '../../src/replica/driver/pending.js'
import {
  FRAGMENTS_BYTES_MAX,
  RESPONSE_BYTES_MAX as WATCH_RESPONSE_BYTES_MAX,
} from '../../src/replica/etcd/watch-stream.js'
import { SNAPSHOT_LIMITS } from '../../src/replica/snapshots/setup.js'
import { TIMEOUT_MS_MAX as CALL_TIMEOUT_MS_MAX } from '../../src/rpc/call-head.js'
import { PEER_CHANNEL } from '../../src/rpc/communicator/link.js'
import { RECALL_MS_MAX } from '../../src/rpc/communicator/peer-verifier.js'
import { COMMUNICATOR_LIMITS } from '../../src/rpc/communicator/types.js'
import { JOINED_BYTES_MAX } from '../../src/rpc/grpc-stream.js'
import {
  CHANNEL_LIMITS,
  CLIENT_PORT_LIMITS,
  limitsWithin,
  PEER_PORT_LIMITS,
} from '../../src/rpc/limits.js'
import { HEADER_BYTES_MAX } from '../../src/rpc/link.js'
import { MESSAGE_CHARS_MAX } from '../../src/rpc/metadata.js'
import { HUNG_NAME_PAUSE_MS, LATE_MS as LATE_LOOKUP_MS } from '../../src/rpc/resolver.js'
import { ROW_BYTES_MAX as ROW_BODY_BYTES_MAX } from '../../src/server/dashboard/table-requests.js'
import { TIMEOUT_MS as CALL_TIMEOUT_MS } from '../../src/tables/commit/call.js'
import { NESTED_CONDITIONS_MAX, NESTED_LENGTH } from '../../src/tables/commit/group.js'
import { BYTES_MAX as COMMIT_BYTES_MAX, OPERATIONS_MAX } from '../../src/tables/commit/run.js'
import { CONTENDED_LENGTH } from '../../src/tables/engine/batches.js'
import { ROW_BYTES_MAX } from '../../src/tables/format/json.js'
import { workerConfigOf } from '../../src/tables/jobs/failures.js'
import { TIMEOUT_MS as TABLE_METRICS_MS } from '../../src/tables/monitoring/metrics.js'
import { NODE_METRICS_MS_MAX } from '../../src/tables/open.js'
import { LONG_MS } from '../../src/tables/simulation/plan.js'
import { ARCHIVE_TIMEOUT_MS, BACKGROUND_PAUSE_MS } from '../../src/tables/store/opener.js'
import { PAUSE_MS_MAX as RETRY_PAUSE_MS_MAX } from '../../src/tables/store/waiting.js'
import { RECORD_BYTES_MAX, SHAPE_BYTES_MAX } from '../../src/wal/record.js'

/** What the relation ensures, the smaller value, and the larger one. */
type Relation = readonly [string, number, number]

const MIB = 1024 * 1024
/** The default message limit of gRPC's client libraries. */
const GRPC_MESSAGE_BYTES_MAX = 4 * MIB
const PROMETHEUS_SCRAPE_MS = 10_000
/** A character takes up to three bytes of UTF-8, and each byte three characters. */
const PERCENT_ENCODED_BYTES_MAX = 9
const VARINT_BYTES_MAX = 10
/** The longest that a client delays the broadcast of a PBFT request. */
const BROADCAST_MS = 1_100

const client = settingsOf({})
const { electionTimeoutMs, heartbeatMs } = DEFAULT_TIMING
const { requestBytesMax } = DEFAULT_LIMITS
const { messageBytesMax, backoffMsMax, snapshotStallMs } = COMMUNICATOR_LIMITS
const workingPrimaryMs = WORKING_TIMEOUTS * electionTimeoutMs

const BELOW: Readonly<Record<string, readonly Relation[]>> = {
  messages: [
    ['the largest command fits into a peer message', REQUEST_BYTES_MAX, messageBytesMax],
    ['the peer port accepts a peer message', messageBytesMax, PEER_PORT_LIMITS.receiveBytesMax],
    [
      'the client port accepts a command with a full stream message',
      requestBytesMax + STREAM_MESSAGE_BYTES_MAX,
      CLIENT_PORT_LIMITS.receiveBytesMax,
    ],
    [
      'a client accepts a signed batch of results',
      SEALED_BYTES_MAX,
      CHANNEL_LIMITS.receiveBytesMax,
    ],
    ['merged messages fit into a gRPC message', JOINED_BYTES_MAX, GRPC_MESSAGE_BYTES_MAX],
    [
      "a stream can queue a revision's events",
      WATCH_RESPONSE_BYTES_MAX,
      CLIENT_PORT_LIMITS.streamQueuedBytesMax,
    ],
    ['a peer accepts the epoch proofs', PROOFS_BYTES_MAX, PEER_CHANNEL.receiveBytesMax],
    [
      'a part of a range fits into a gRPC message',
      RANGE_PART_BYTES + requestBytesMax,
      GRPC_MESSAGE_BYTES_MAX,
    ],
    [
      'a page of the largest values fits into a response',
      PAGE_KEYS_MAX * requestBytesMax,
      ANSWER_BYTES_MAX,
    ],
    [
      'a status text fits into the headers',
      PERCENT_ENCODED_BYTES_MAX * MESSAGE_CHARS_MAX,
      HEADER_BYTES_MAX,
    ],
    ["a status text holds a machine's rejection", REASON_CHARS_MAX, MESSAGE_CHARS_MAX],
    [
      'a stream cannot hold a revision that the gateway drops',
      CLIENT_PORT_LIMITS.streamQueuedBytesMax,
      REVISION_BYTES_MAX,
    ],
    [
      'a batch of keep-alives skips the queue',
      KEEP_ALIVES_MAX * VARINT_BYTES_MAX,
      URGENT_BYTES_MAX,
    ],
    ['the scan passes a Txn that is slightly too long', 2 * TXN_OPS_MAX, TXN_LIST_MAX],
    [
      "a session keeps a client's responses in flight",
      client.inflightMax,
      MACHINE_LIMITS.sessionAnswersMax,
    ],
  ],
  timeouts: [
    ['a timer can wait for any call', CALL_TIMEOUT_MS_MAX, TIMER_MS_MAX],
    [
      "other names are looked up during a hung name's pause",
      Math.max(backoffMsMax, CHANNEL_LIMITS.backoffMsMax),
      HUNG_NAME_PAUSE_MS,
    ],
    ['a rejected peer calls again in time', backoffMsMax, RECALL_MS_MAX],
    [
      'a snapshot sender outlasts the pause of its receiver',
      SNAPSHOT_LIMITS.fullPeerPauseMs,
      snapshotStallMs,
    ],
    ['a check of the directory expires before a takeover', CHECK_VALID_MS, TAKEOVER_PROBE_MS],
    ['a request for the directory is renewed in time', LOCK_WAIT_MS.pause, RELEASE_REQUEST_MS_MAX],
    ['a permit to bootstrap is renewed in time', INIT_PAUSE_MS, GRANT_MS],
    ['a heartbeat does not make a batch late for the archive', heartbeatMs, LATE_BATCH_MS],
    ["a client's window exceeds a node's", QUEUE_MS_MAX, WINDOW_PERIODS * PERIOD_MS],
    [
      'a late broadcast outlasts a slow primary',
      workingPrimaryMs,
      (1 - BEHIND_BROADCAST_SHARE_MAX) * client.commandTimeoutMs,
    ],
    [
      'a batched command outlasts a slow primary',
      GATHERING_MS_MAX + BROADCAST_MS + workingPrimaryMs,
      client.commandTimeoutMs,
    ],
  ],
  storage: [
    ['a rewritten log fits into a record', REWRITTEN_BYTES_MAX, RECORD_BYTES_MAX],
    ["a configuration fits into the log's metadata", CONFIGURATION_BYTES_MAX, RAFT_SHAPE_BYTES_MAX],
    ['a recording holds any peer message', PEER_PORT_LIMITS.receiveBytesMax, RECORDED_BYTES_MAX],
    ['incident files have no gaps', FILE_EVERY_MS, RECORDS_KEPT_MS],
  ],
  tables: [
    ["a commit's operations fit into a Txn", OPERATIONS_MAX, TXN_OPS_MAX],
    [
      'nested operations and comparisons fit into a Txn',
      2 * NESTED_LENGTH + NESTED_CONDITIONS_MAX,
      TXN_OPS_MAX,
    ],
    ['a commit fits into a request', COMMIT_BYTES_MAX, requestBytesMax],
    ['a contended batch compares each row', CONTENDED_LENGTH, NESTED_CONDITIONS_MAX],
    ['the dashboard accepts an escaped row', 2 * ROW_BYTES_MAX, ROW_BODY_BYTES_MAX],
    ['all metrics fit into a scrape', NODE_METRICS_MS_MAX + TABLE_METRICS_MS, PROMETHEUS_SCRAPE_MS],
    ['background work pauses for longer than its retries', RETRY_PAUSE_MS_MAX, BACKGROUND_PAUSE_MS],
    ['a long simulated fault outlasts a call', CALL_TIMEOUT_MS, LONG_MS[0]],
    ['a long simulated fault outlasts a claim', workerConfigOf({}, {}).claimMs, LONG_MS[0]],
  ],
}

const AT_MOST: readonly Relation[] = [
  [
    'two copies of a mispredicted response in each session fit into the budget',
    SESSIONS * RESPONSE_COPIES * UNLIKELY_SHARE,
    1,
  ],
  [
    'a short query is charged for what it has packed',
    SHORT_STEPS_MAX * PACKED_BYTES_MAX,
    SHORT_QUERY_BYTES,
  ],
  [
    "the JSON streams of a node with 1 GiB can queue a revision's fragments as base64",
    (4 * FRAGMENTS_BYTES_MAX) / 3,
    limitsWithin(CLIENT_PORT_LIMITS, 1024 * MIB).unreadJsonBytesMax,
  ],
  ['the largest request fits into half of the space reserve', requestBytesMax, reserveBytes(0) / 2],
  ["the WAL accepts Raft's metadata", RAFT_SHAPE_BYTES_MAX, SHAPE_BYTES_MAX],
  ['two recordings fit into the incident folder', 2 * RECORDER_BYTES_MAX, FOLDER_BYTES_MAX],
  ['a client downloads any incident', FOLDER_BYTES_MAX, INCIDENT_BYTES_MAX],
  [
    'a timely lookup leaves half of the connect timeout',
    LATE_LOOKUP_MS,
    PEER_CHANNEL.connectMsMax / 2,
  ],
  [
    'a follower resends a request before the leader drops it',
    RESEND_TIMEOUTS_MAX,
    DELAYED_TIMEOUTS,
  ],
  ['replicas decode a full batch', DEFAULT_OPTIONS.batchRequestsMax, BATCH_REQUESTS_MAX],
  ['replicas decode a full Forward', DEFAULT_OPTIONS.forwardRequestsMax, FORWARD_REQUESTS_MAX],
  ["a PBFT client queues no longer than a replica's target", CLIENT_QUEUE_MS, QUEUE_MS_MAX],
  [
    'a client waits at most half of the time that a primary has',
    client.primaryMs,
    electionTimeoutMs / 2,
  ],
  ["tables wait for the archive as long as a node's shutdown", ARCHIVE_MS.max, ARCHIVE_TIMEOUT_MS],
]

describe.each(Object.entries(BELOW))('the limits of %s', (_, relations) => {
  it.each(relations)('ensure that %s', (_, smaller, larger) => expect(smaller).toBeLessThan(larger))
})

describe('limits that may be equal', () => {
  it.each(AT_MOST)('ensure that %s', (_, smaller, larger) =>
    expect(smaller).toBeLessThanOrEqual(larger),
  )
})
