/** The option names that each client call accepts. */

import { unknownOptions } from '../base/unknown-options.js'
import type { CallTimeout } from './client.js'
import { ClientError } from './errors.js'
import type { InternalCallOptions } from './etcd/calls.js'

const CALL = ['timeoutMs', 'signal']
const SPAN = ['prefix', 'rangeEnd']
const PUT = ['lease', 'prevKv', 'ignoreValue', 'ignoreLease']
const DELETE = [...SPAN, 'prevKv']
const RANGE = [
  ...[...SPAN, 'limit', 'revision', 'keysOnly', 'countOnly', 'sortOrder', 'sortTarget'],
  ...['minModRevision', 'maxModRevision', 'minCreateRevision', 'maxCreateRevision'],
]
const CONNECTION = [
  ...['endpoints', 'syncEndpointsMs', 'keyPrefix', 'tls', 'user', 'dial'],
  ...['dialTimeoutMs', 'attemptTimeoutMs', 'inflightMax'],
]

const KNOWN = {
  Client: [
    ...CONNECTION,
    'commandTimeoutMs',
    'transport',
    'queuedMax',
    'failFast',
    'pbft',
    'primaryMs',
    'connections',
  ],
  EtcdClient: [...CONNECTION, 'requestTimeoutMs'],
  tls: [
    'ca',
    'caFile',
    'cert',
    'certFile',
    'key',
    'keyFile',
    'crl',
    'crlFile',
    'serverName',
    'insecureSkipVerify',
  ],
  call: CALL,
  signal: ['signal'],
  put: [...PUT, ...CALL],
  delete: [...DELETE, ...CALL],
  query: ['consistency', ...CALL],
  range: [...RANGE, 'consistency', ...CALL],
  etcdRange: [...RANGE, 'serializable', ...CALL],
  enable: ['machineVersion', ...CALL],
  fault: ['ttlMs', ...CALL],
  watch: [...SPAN, 'startRevision', 'prevKv', 'progressNotify', 'only', 'signal', 'onDisconnect'],
  lease: ['id', 'keepAlive', ...CALL],
  timeToLive: ['keys', ...CALL],
  hold: ['ttl', 'lease', 'signal'],
  compact: ['physical', ...CALL],
  memberList: ['linearizable', ...CALL],
  snapshot: ['reports', 'consistency', 'signal'],
  putOp: PUT,
  getOp: RANGE,
  deleteOp: DELETE,
}

/** Internal options that tables pass. The type forces every new one to be listed here. */
const OWN: Record<Exclude<keyof InternalCallOptions, keyof CallTimeout>, true> = {
  endsIfSilent: true,
  answerBytesMax: true,
  uploadMsMax: true,
}

const check = unknownOptions(KNOWN, (text) => new ClientError('InvalidRequest', text), isExempt)

function isExempt(name: string, options: object): boolean {
  if (Object.hasOwn(OWN, name)) return true
  // Accept both timeouts together, because one options object may configure both clients.
  const timeouts = ['commandTimeoutMs', 'requestTimeoutMs']
  return timeouts.includes(name) && timeouts.every((one) => one in options)
}

/** Throws ClientError for an option that this kind of call does not accept. */
export function checkOptions(
  call: string,
  options: unknown,
  kind: keyof typeof KNOWN = 'call',
): void {
  check(kind, options, call)
}
