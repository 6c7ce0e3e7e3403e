/** Votes for maintenance: which ones the replicas accept, and what the machine does for them. */

import { describe, expect, it } from 'vitest'
import { EMPTY } from '../../../src/base/bytes.js'
import { Keyring } from '../../../src/consensus/authentication/keyring.js'
import { signRequests } from '../../../src/consensus/authentication/sealed.js'
import type { Request, Voters } from '../../../src/consensus/contract.js'
import { SUPPORTED_FEATURES } from '../../../src/consensus/features.js'
import { raisesVersionAbove } from '../../../src/consensus/machine-version.js'
import { decodeVote, type Subject, signVote } from '../../../src/consensus/maintenance-vote.js'
import type { State } from '../../../src/consensus/pbft/state.js'
import { countNewRequests } from '../../../src/consensus/pbft/tenure.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import { AlarmRequest } from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { customMachineSnapshot } from '../../../src/machine/backup/machine-snapshot.js'
import type { MachineBackup } from '../../../src/machine/backup/own-machine.js'
import { isolateMachine } from '../../../src/machine/isolated.js'
import { VOTED_ALARM } from '../../../src/machine/kv/alarms.js'
import { CommandTag, encodeCommand } from '../../../src/machine/kv/commands.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { MACHINE_LIMITS } from '../../../src/machine/limits.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import type { StateMachine } from '../../../src/machine/state-machine.js'
import { Journal } from '../../../src/self-test/nodes/journal.js'
import { command, put, speak } from './helpers.js'

const REALM = { suite: nodeSuite, clusterId: 'c', epoch: 0 }
const FOUR: Voters = { epoch: 0, needed: 2, formerKeys: [] }
const CLIENT = 9
const signerOf = (n: number) => nodeSuite.signer(new Uint8Array(32).fill(n))
const voteOf = (n: number, subject: Subject, value: number, epoch = 0) =>
  signVote({ ...REALM, signer: signerOf(n) }, { subject, value, epoch }, 1)

function around(inner: StateMachine) {
  const machine = new SessionMachine(
    isolateMachine(inner, (bytes) => Buffer.from(bytes)),
    MACHINE_LIMITS,
    SUPPORTED_FEATURES,
  )
  const order = (request: Request, voters = FOUR) =>
    machine.applyEntry({ index: machine.appliedIndex + 1, time: 0, requests: [request], voters })
  const vote = (n: number, subject: Subject, value: number, voters = FOUR) =>
    order(voteOf(n, subject, value), voters)
  return { machine, order, vote }
}

function store() {
  const kv = new KvMachine()
  for (let i = 0; i < 20; i++) speak(kv).put({ key: 'key', value: `${i}` })
  const alarm = (request: AlarmRequest) =>
    speak(kv).apply(encodeCommand(CommandTag.ALARM, AlarmRequest.encode(request).finish()))
  return { kv, alarm, ...around(kv) }
}

describe('the machine', () => {
  it.each([2, 3])('has the alarm while f+1 = %i ask for it', (needed) => {
    const { kv, vote } = store()
    const voters = { ...FOUR, needed }
    for (let n = 1; n < needed; n++) for (const value of [1, 3]) vote(n, 'space', value, voters)
    expect(kv.alarms).toEqual([])
    vote(needed, 'space', 1, voters)
    vote(needed + 1, 'space', 2, voters)
    expect(kv.alarms).toEqual([VOTED_ALARM])
    vote(1, 'space', 4, voters)
    expect(kv.alarms).toEqual([])
  })

  it('compacts as far as f+1 have asked', () => {
    const { kv, vote } = store()
    const reached = [20, 5, 2, 9].map((revision, at) => {
      vote(at + 1, 'compaction', revision)
      return kv.compactRevision
    })
    expect(reached).toEqual([-1, 5, 5, 9])
  })

  it('ignores a vote that is replayed after its withdrawal', () => {
    const { kv, vote } = store()
    for (const value of [1, 2, 1]) vote(1, 'space', value)
    vote(4, 'space', 1)
    expect(kv.alarms).toEqual([])
  })

  it('counts neither a former key nor a future one', () => {
    const { kv, vote, order } = store()
    for (const n of [1, 4]) vote(n, 'space', 1)
    const later = { ...FOUR, epoch: 1, formerKeys: [signerOf(4).publicKey] }
    vote(4, 'space', 3, later)
    order(voteOf(5, 'space', 1, 2), later)
    expect(kv.alarms).toEqual([])
    order(voteOf(5, 'space', 1, 1), later)
    expect(kv.alarms).toEqual([VOTED_ALARM])
  })

  it('needs new votes after an operator has cleared the alarm', () => {
    const { kv, vote, alarm, machine } = store()
    for (const n of [1, 2]) vote(n, 'space', 1)
    vote(4, 'space', Number.MAX_SAFE_INTEGER)
    alarm({ action: 2, ...VOTED_ALARM })
    vote(1, 'space', 3)
    expect(kv.alarms).toEqual([])
    vote(2, 'space', 3)
    expect(kv.alarms).toEqual([VOTED_ALARM])
    store().machine.restore(machine.snapshot())
  })

  it("leaves an operator's alarms, and keeps the history of a corrupt store", () => {
    const { kv, vote, alarm } = store()
    for (const type of [1, 2] as const) alarm({ action: 1, memberID: '0', alarm: type })
    for (const n of [1, 2]) vote(n, 'compaction', 9)
    expect([kv.alarms.length, kv.compactRevision]).toEqual([2, -1])
  })

  it('asks for one snapshot, however many steps a faulty vote takes', () => {
    const { kv, vote } = store()
    for (const n of [1, 2]) vote(n, 'compaction', 9)
    vote(1, 'snapshot', 9)
    expect(kv.space.snapshotAsked).toBeNull()
    for (const value of [1, 2, 3]) vote(4, 'snapshot', value)
    expect(kv.space.snapshotAsked).toEqual({ index: 4, compactRevision: 9 })
  })

  it('keeps the votes in its snapshot and its hash', () => {
    const [first, second] = [store(), store()]
    first.vote(1, 'space', 1)
    expect(second.machine.fullHash()).not.toBe(first.machine.fullHash())
    second.machine.restore(first.machine.snapshot())
    expect(second.machine.fullHash()).toBe(first.machine.fullHash())
    second.vote(2, 'space', 1)
    expect(second.kv.alarms).toEqual([VOTED_ALARM])
  })

  const journal = () => new Journal({ name: 'j', version: 2 }, { advanced() {}, applied() {} })

  it('raises its version for f+1, and never above that of the last vote', () => {
    const { machine, vote } = around(journal())
    vote(1, 'version', 2)
    expect(machine.version).toBe(1)
    vote(2, 'version', 3, { ...FOUR, needed: 3 })
    // A smaller cluster needs fewer, but no quorum has confirmed that it still has the version.
    vote(3, 'space', 0)
    expect(machine.version).toBe(1)
    vote(3, 'version', 2)
    expect(machine.version).toBe(2)
  })

  it('takes no vote into a restored cluster', () => {
    const { machine, vote } = around(journal())
    vote(1, 'version', 2)
    const place = {
      appliedIndex: 1,
      time: 0,
      ordinal: 0,
      features: SUPPORTED_FEATURES,
      tally: machine.tally,
    }
    const backup: Partial<MachineBackup> = {
      clusterId: 'c',
      place,
      chunks: [...journal().snapshot()],
    }
    machine.restore(customMachineSnapshot(backup as MachineBackup, 0))
    expect(machine.tally.ballots.size).toBe(0)
  })
})

describe('a replica', () => {
  const named = (n: number) => ({ name: `n${n}`, publicKey: signerOf(n).publicKey })
  const accepts = (request: Request, more = {}) =>
    new Keyring({
      ...REALM,
      ...{ replicas: [1, 2, 3, 4].map(named), clients: [named(CLIENT)] },
      ...{ allowAnonymousClients: false, acceptsVotes: () => true, ...more },
    }).verifyRequest(request)
  const asClient = (n: number, request: Request) =>
    signRequests({ ...REALM, signer: signerOf(n) }, [request])[0]!
  const vote = voteOf(1, 'space', 1)

  it('accepts a vote only once the cluster has enabled them', () => {
    expect(accepts(vote)).toBe(true)
    expect(accepts(vote, { acceptsVotes: () => false })).toBe(false)
  })

  const { enables: _, ...unmarked } = vote
  it.each([
    ['of a client', voteOf(CLIENT, 'space', 1)],
    ["that is signed as a client's request", asClient(CLIENT, vote)],
    ['with another value', { ...vote, command: voteOf(1, 'space', 3).command }],
    ['with another number', { ...vote, seq: 2 }],
    ['of an unknown epoch', voteOf(1, 'space', 1, 1)],
    ['with padding', { ...vote, manifest: new Uint8Array(99) }],
    ['without its mark', unmarked],
  ])('rejects a vote %s', (_, request) => {
    expect(accepts(request, { allowAnonymousClients: true })).toBe(false)
  })

  it('rejects the votes of the cluster that it was restored from', () => {
    expect(accepts(vote, { clusterId: 'restored' })).toBe(false)
  })

  it("accepts no other request with a replica's key", () => {
    const open = { session: 0, seq: 1, ackedThrough: 0, command: EMPTY }
    for (const request of [open, { ...open, session: 1, command: command.put(put({ key: 'k' })) }])
      expect([CLIENT, 1].map((n) => accepts(asClient(n, request)))).toEqual([true, false])
  })

  it('prepares no vote for a version that it lacks', () => {
    expect([1, 2].map((own) => raisesVersionAbove(own, [voteOf(1, 'version', 2)]))).toEqual([
      true,
      false,
    ])
  })

  it("does not count votes as a primary's work", () => {
    const state = { lastSeqs: new Map(), options: { sessionsMax: 9 } }
    expect(countNewRequests(state as State, [vote])).toBe(0)
  })

  it('decodes no vote that is cut short, too long or about something unknown', () => {
    const { command } = voteOf(1, 'compaction', 2 ** 40, 200)
    expect(decodeVote(command)).toEqual({ subject: 'compaction', value: 2 ** 40, epoch: 200 })
    const cut = Array.from(command, (_, end) => command.subarray(0, end))
    for (const bytes of [...cut, Uint8Array.of(...command, 0), command.with(3, 4)])
      expect(decodeVote(bytes)).toBeNull()
  })
})
