import { describe, expect, it } from 'vitest'
import { detectFormatter } from '../../../src/cli/wal-view/wal-view.js'
import { compare, op } from '../../../src/client/etcd/txn.js'
import { encodeFeatures } from '../../../src/consensus/features.js'
import { encodeVersion } from '../../../src/consensus/machine-version.js'
import { pbft, type WalRecord } from '../../../src/consensus/pbft/index.js'
import type { Checkpoint, Proposed } from '../../../src/consensus/pbft/messages.js'
import { raft } from '../../../src/consensus/raft/index.js'
import {
  AuthenticateRequest,
  AuthUserAddRequest,
  AuthUserChangePasswordRequest,
  PutRequest,
  TxnRequest,
} from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { encodeCall } from '../../../src/machine/auth/caller.js'
import { CommandTag, encodeCommand } from '../../../src/machine/kv/commands.js'

type Items = Parameters<typeof detectFormatter>[0]

const MEMBERS = ['n1', 'n2', 'n3', 'n4'].map((id) => ({ id, uid: `uid-${id}` }))
const DIGEST = 'ab'.repeat(32)
const signed = { epoch: 0, signature: new Uint8Array(64) }

function items(payloads: readonly Uint8Array[]): Items {
  return payloads.map((payload, i) => ({
    kind: 'batch',
    file: 'wal-1.seg',
    offset: 512 * i,
    batch: i + 1,
    durableBatch: i,
    payload,
  })) as unknown as Items
}

function proposed(index: number): Proposed {
  return { type: 'Proposed', view: 2, index, digest: DIGEST, sender: 'n3', ...signed }
}

function linesOf(record: WalRecord): string[] {
  const payload = pbft.encodeRecords([record])
  const words = detectFormatter(items([payload]))
  expect(words.protocol).toBe('pbft')
  return (words.decode(payload) ?? []).map(({ line }) => line)
}

describe('printed records', () => {
  it('are those of the protocol that wrote the log', () => {
    const ofRaft = items([raft.encodeRecords([raft.bootstrap(MEMBERS)])])
    const ofPbft = items([pbft.encodeRecords([pbft.bootstrap(MEMBERS)])])
    expect(detectFormatter(ofRaft).protocol).toBe('raft')
    expect(detectFormatter(ofPbft).protocol).toBe('pbft')
  })

  it('PBFT: show accepted, prepared and committed batches, views and senders', () => {
    const request = { session: 4, seq: 9, ackedThrough: 8, command: new Uint8Array(15) }
    const batch = { time: 1_000, requests: [request] }
    expect(linesOf({ type: 'Accepted', proposed: proposed(7), batch })).toEqual([
      'Accepted 7@2 abababababab (1 requests, 15 bytes)',
    ])
    expect(linesOf({ type: 'Accepted', proposed: proposed(8), batch: null })).toEqual([
      'Accepted 8@2 abababababab (null batch)',
    ])
    const vote = { view: 2, index: 7, digest: DIGEST, ...signed }
    const prepares = ['n1', 'n2'].map((sender) => ({ type: 'Prepare' as const, ...vote, sender }))
    expect(linesOf({ type: 'Prepared', certificate: { proposed: proposed(7), prepares } })).toEqual(
      ['Prepared 7@2 abababababab by n3,n1,n2'],
    )
    const commits = ['n1', 'n2', 'n4'].map((sender) => ({
      type: 'Commit' as const,
      ...vote,
      sender,
    }))
    expect(linesOf({ type: 'Committed', commits })).toEqual([
      'Committed 7@2 abababababab by n1,n2,n4',
    ])
    const checkpoints = ['n1', 'n2', 'n4'].map(
      (sender): Checkpoint => ({
        type: 'Checkpoint',
        index: 128,
        digest: DIGEST,
        sender,
        ...signed,
      }),
    )
    expect(linesOf({ type: 'Stable', checkpoints })).toEqual(['Stable 128 by n1,n2,n4'])
    expect(linesOf({ type: 'ViewLeft', view: 3 })).toEqual(['ViewLeft for view 3'])
  })
})

describe.each(['raft', 'pbft'])('the commands in a log of %s', (protocol) => {
  const STORE = { isOwnMachine: false, showsValues: false }
  const VALUES = { ...STORE, showsValues: true }
  const empty = new Uint8Array()
  const put = (key: string | Uint8Array, value: string) =>
    encodeCommand(
      CommandTag.PUT,
      PutRequest.encode(op.put(key, value).request!.value as PutRequest).finish(),
    )

  function shown(command: Uint8Array, view = STORE, more = {}) {
    const requests = [{ session: 1, seq: 1, ackedThrough: 0, command, ...more }]
    const entry = { index: 7, term: 2, time: 1, requests, configuration: null, sizeBytes: 0 }
    const payload =
      protocol === 'raft'
        ? raft.encodeRecords([{ type: 'Append', entries: [entry] }])
        : pbft.encodeRecords([{ type: 'Accepted', proposed: proposed(7), batch: entry }])
    const [record] = detectFormatter(items([payload])).decode(payload, view)!
    return {
      lines: record!.commands,
      json: JSON.stringify(record!.json),
      all: JSON.stringify(record),
    }
  }

  it('have their operation, key and user, and a value only on demand', () => {
    const command = encodeCall({ type: 'User', name: 'ada', revision: 3 }, put('größe', 'secret'))
    expect(shown(command).lines).toEqual(['  7@2 Put key="größe" valueBytes=6 by="ada"'])
    expect(shown(command).json).toContain(
      '{"operation":"Put","key":"größe","valueBytes":6,"by":"ada"}',
    )
    expect(shown(command, VALUES).lines).toEqual(['  7@2 Put key="größe" value="secret" by="ada"'])
  })

  it('withhold the values in the comparisons and branches of a nested Txn', () => {
    const inner = { compare: [], success: [op.put('b', 'secret')], failure: [] }
    const txn = TxnRequest.encode({
      compare: [compare.value('a', '=', 'secret'), compare.version('a', '>', 1)],
      success: [{ request: { $case: 'requestTxn', value: inner } }],
      failure: [op.delete('c/', { prefix: true })],
    })
    const { lines, all } = shown(encodeCommand(CommandTag.TXN, txn.finish()))
    expect(lines).toEqual([
      '  7@2 Txn',
      '  7@2   compare: EQUAL key="a" valueBytes=6',
      '  7@2   compare: GREATER key="a" version=1',
      '  7@2   success: Txn',
      '  7@2     success: Put key="b" valueBytes=6',
      '  7@2   failure: DeleteRange key="c/" rangeEnd="c0"',
    ])
    expect(all).not.toContain('secret')
  })

  it.each([
    ['Authenticate', CommandTag.AUTHENTICATE, AuthenticateRequest],
    ['AuthUserAdd', CommandTag.USER_ADD, AuthUserAddRequest],
    ['AuthUserChangePassword', CommandTag.USER_CHANGE_PASSWORD, AuthUserChangePasswordRequest],
  ])('never have the secret of %s, even if it is malformed', (name, tag, codec) => {
    const request = {
      name: 'ada',
      password: 'secret',
      hashedPassword: 'secret',
      options: undefined,
    }
    const command = encodeCommand(tag, codec.encode(request).finish())
    expect(shown(command, VALUES).lines).toEqual([`  7@2 ${name} name="ada"`])
    expect(shown(command, VALUES).all).not.toContain('secret')
    expect(shown(command.subarray(0, -1), VALUES).lines).toEqual(['  7@2 Unknown'])
  })

  it('show control characters and other encodings as text', () => {
    expect(shown(put('a\n"\\\u001b[2J\u202e', '\r\t'), VALUES).lines).toEqual([
      String.raw`  7@2 Put key="a\n\"\\\x1b[2J\xe2\x80\xae" value="\x0d\t"`,
    ])
    const latin1 = shown(put(Uint8Array.of(0x61, 0xe4), ''))
    expect(latin1.lines).toEqual([String.raw`  7@2 Put key="a\xe4" valueBytes=0`])
    expect(latin1.json).toContain('"keyBase64":"YeQ="')
  })

  it("are not taken for the store's if the machine is a program's", () => {
    const own = { ...STORE, isOwnMachine: true }
    expect(shown(put('a', 'b'), own).lines).toEqual(['  7@2 Command valueBytes=7'])
    expect(shown(Buffer.from('sell 7'), { ...own, showsValues: true }).lines).toEqual([
      '  7@2 Command value="sell 7"',
    ])
  })

  if (protocol === 'pbft')
    it('include the query with which `dev` probes a primary', () => {
      expect(shown(Uint8Array.of(0), STORE, { readOnly: true }).lines).toEqual(['  7@2 Probe'])
      expect(shown(Uint8Array.of(0)).lines).toEqual(['  7@2 Unknown'])
    })

  it('include those of sessions and of the cluster', () => {
    const ofCluster = (command: Uint8Array) =>
      shown(command, STORE, { session: 0, enables: true }).lines
    expect(shown(empty, STORE, { session: 0 }).lines).toEqual(['  7@2 OpenSession'])
    expect(ofCluster(encodeFeatures(['upgrade']))).toEqual([
      '  7@2 EnableFeatures features="upgrade"',
    ])
    expect(ofCluster(encodeVersion(3))).toEqual(['  7@2 RaiseMachineVersion version=3'])
  })
})
