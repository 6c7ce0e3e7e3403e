/**
 * Which signatures of a message a replica verifies. Every test with PbftCluster also checks that a message which a
 * replica ignores would not have changed its core.
 */
import { describe, expect, it } from 'vitest'
import { utf8Decode, utf8Encode } from '../../../src/base/utf8.js'
import { admitMessage } from '../../../src/consensus/authentication/admit-message.js'
import { Evidence } from '../../../src/consensus/authentication/evidence.js'
import { FORGED_PER_FORWARD_MAX, Keyring } from '../../../src/consensus/authentication/keyring.js'
import { signRequests } from '../../../src/consensus/authentication/sealed.js'
import type { Suite } from '../../../src/consensus/authentication/suite.js'
import type { Request } from '../../../src/consensus/contract.js'
import { FORWARD_REQUESTS_MAX } from '../../../src/consensus/pbft/codec.js'
import { batchDigest, INDICES_MAX } from '../../../src/consensus/pbft/encoding.js'
import {
  type Batch,
  type Commit,
  type Message,
  type PrePrepare,
  type Proposed,
  statementsOf,
  type ViewChange,
} from '../../../src/consensus/pbft/messages.js'
import type { State } from '../../../src/consensus/pbft/state.js'
import { fakeSuite, fakeVerify } from '../../../src/sim/fake-suite.js'
import { CLUSTER_ID, PbftCluster, signed } from '../../support/pbft-cluster.js'
import {
  certificate,
  checkpoint,
  commit,
  D1,
  D2,
  IDS,
  newView,
  prepare,
  proposed,
  viewChange,
} from '../../support/pbft-statements.js'

/** A replica's key is its name, as in the cluster of these tests; clients' keys have their real length. */
const SUITE: Suite = {
  ...fakeSuite,
  verifier: (publicKey) =>
    publicKey.length > 8
      ? fakeSuite.verifier(publicKey)
      : {
          publicKey,
          verify: (bytes, signature) => fakeVerify(utf8Decode(publicKey), bytes, signature),
        },
}
const CLIENT = fakeSuite.signer(new Uint8Array(32).fill(9))
const times = <T>(n: number, make: (i: number) => T): T[] =>
  Array.from({ length: n }, (_, i) => make(i))

/** Requests with a signature each. */
const requests = (n: number, from = 1): Request[] =>
  times(n, (i) => {
    const request = { session: 1, seq: from + i, ackedThrough: 0, command: Uint8Array.of(1) }
    return signRequests({ suite: SUITE, signer: CLIENT, clusterId: CLUSTER_ID, epoch: 0 }, [
      request,
    ])[0]!
  })
const forged = (n: number): Request[] => requests(n).map((one) => ({ ...one, ackedThrough: 9 }))

function prePrepare(view: number, index: number, batch: Batch): PrePrepare {
  const digest = batchDigest(SUITE.digest, CLUSTER_ID, batch)
  return { type: 'PrePrepare', proposed: proposed(view, index, digest), batch }
}

class Host {
  readonly evidence: Evidence
  readonly keyring: Keyring
  readonly state: State
  /** No MACs: every request is verified by its signature. */
  readonly isVouchedFor = () => false

  constructor(state: State) {
    this.state = state
    this.keyring = new Keyring({
      suite: SUITE,
      clusterId: CLUSTER_ID,
      epoch: 0,
      replicas: IDS.map((name) => ({ name, publicKey: utf8Encode(name) })),
      clients: [{ name: 'c', publicKey: CLIENT.publicKey }],
      allowAnonymousClients: false,
    })
    this.evidence = new Evidence(
      () => {},
      (statement) => this.keyring.verifyStatement(statement),
    )
  }

  /** Returns what is left of the message, and the number of verified signatures. */
  read(message: Message): { read: Message | null | 'unneeded'; signatures: number } {
    const before = this.keyring.counters.verifications
    const read = admitMessage(this.state, message, this)
    return { read, signatures: this.keyring.counters.verifications - before }
  }
}

/** n3 of a cluster that has executed three batches. */
function host(): { host: Host; cluster: PbftCluster } {
  const cluster = new PbftCluster(4)
  for (let i = 0; i < 3; i++) {
    cluster.ask(['n1'])
    cluster.settle()
  }
  return { host: new Host(cluster.replica('n3').core.state), cluster }
}

/** n3 has left view 0 and waits for n2 to open view 1. */
function leaving(): Host {
  const of = host()
  const { state } = of.host
  state.view = 1
  state.active = false
  return of.host
}

const NOTHING = { read: 'unneeded', signatures: 0 }

const committed = (index: number): Message => ({
  type: 'CommittedBatch',
  commits: ['n1', 'n2', 'n4'].map((id) => commit(id, 9, index, D1)),
  batch: null,
})

describe('no signature is verified', () => {
  it.each<[string, Message]>([
    ['a Prepare beyond the window', prepare('n2', 0, 100)],
    ['a Prepare of another epoch', { ...prepare('n2', 0, 4), epoch: 1 }],
    ['a Commit of what is executed', commit('n2', 7, 2, D1)],
    ['a Commit beyond the window', commit('n2', 0, 100, D1)],
    ['a Checkpoint of no multiple', checkpoint('n2', 7)],
    [
      'checkpoints of one replica',
      { type: 'StableCheckpoint', checkpoints: times(4, () => checkpoint('n4', 4)) },
    ],
    [
      'commits of one replica',
      { type: 'CommittedBatch', commits: times(16, () => commit('n4', 0, 4, D1)), batch: null },
    ],
    [
      'commits of what is executed',
      {
        type: 'CommittedBatch',
        commits: ['n1', 'n2', 'n4'].map((id) => commit(id, 9, 2, D1)),
        batch: null,
      },
    ],
    ['a ViewChange to a view that is over', viewChange('n4', 0)],
    ['commits far ahead', committed(500)],
    ['a StableCheckpoint that is old', { type: 'StableCheckpoint', checkpoints: [] }],
    ['a ViewChange of its own', viewChange('n3', 3)],
    ['a NewView of a view that is over', newView(0, {})],
    ['a NewView of another replica', { ...newView(5, {}), sender: 'n4' }],
  ])('%s', (_, message) => {
    expect(host().host.read(message)).toEqual(NOTHING)
  })

  it('of everything that a replica can put into a ViewChange under its own key, or into an earlier one', () => {
    const own = times(INDICES_MAX, (i) => ({
      proposed: proposed(3, i + 1),
      prepares: times(15, (j) => prepare('n4', 3, i + 1, j % 2 === 0 ? D1 : D2)),
    }))
    const message = viewChange('n4', 8, { prepared: own })
    expect(statementsOf(message).length).toBeGreaterThan(16_000)
    const { host: n3 } = host()
    expect(n3.read(message)).toEqual(NOTHING)
    const good = viewChange('n4', 8, { prepared: [certificate(0, 4)] })
    expect(n3.read(good)).toEqual({ read: good, signatures: 4 })
    n3.state.viewChanges.set('n4', good)
    expect(n3.read(viewChange('n4', 7, { prepared: [certificate(1, 4)] }))).toEqual(NOTHING)
  })

  it('of an accepted proposal, which is verified and hashed only once', () => {
    const { host: n3, cluster } = host()
    const message = prePrepare(0, 4, { time: 1, requests: requests(20) })
    expect(n3.read(message)).toEqual({ read: message, signatures: 21 })
    cluster.replica('n3').step({ type: 'Receive', from: 'n1', message })
    const again = { ...message, batch: { time: 1, requests: requests(20, 50) } }
    expect(n3.read(again)).toEqual(NOTHING)
  })
})

describe('one signature is verified', () => {
  it('of a NewView without a proof: it shows that its primary gave up the view', () => {
    const n3 = leaving()
    const own = times(20, (i) => ({
      proposed: proposed(1, i + 1),
      prepares: times(15, () => prepare('n2', 1, i + 1)),
    }))
    const viewChanges = times(16, () => viewChange('n2', 1, { prepared: own }))
    const message = newView(1, { viewChanges })
    expect(statementsOf(message).length).toBeGreaterThan(5_000)
    expect(n3.read(message)).toEqual({ read: message, signatures: 1 })
    expect(n3.read({ ...message, viewChanges: [] })).toEqual({ read: null, signatures: 1 })
    // A NEW-VIEW of a later view that this replica does not wait for.
    expect(n3.read(newView(2, { viewChanges }))).toEqual(NOTHING)
  })

  it('of a second proposal for an index, and both are kept as evidence', () => {
    const { host: n3, cluster } = host()
    const first = prePrepare(0, 4, { time: 1, requests: requests(20) })
    n3.read(first)
    cluster.replica('n3').step({ type: 'Receive', from: 'n1', message: first })
    const second = prePrepare(0, 4, { time: 1, requests: forged(20) })
    expect(n3.read(second)).toEqual({ read: second, signatures: 1 })
    expect(n3.evidence.contradictions).toHaveLength(1)
    cluster.replica('n3').step({ type: 'Receive', from: 'n1', message: second })
    expect(n3.state.primarySuspected).toBe(true)
  })

  it.each<[string, Message]>([
    ['in another view', prePrepare(4, 4, { time: 1, requests: requests(20) })],
    ['beyond the window', prePrepare(0, 100, { time: 1, requests: requests(20) })],
    ['of nothing', { type: 'PrePrepare', proposed: proposed(0, 4), batch: null }],
    [
      'of another replica',
      { type: 'PrePrepare', proposed: proposed(0, 4, D1, 'n2'), batch: { time: 1, requests: [] } },
    ],
  ])('of a proposal %s', (_, message) => {
    expect(host().host.read(message)).toEqual({ read: 'unneeded', signatures: 1 })
  })

  it('of a proposal that comes too late, to inform the operators', () => {
    const { host: n3 } = host()
    const batch = (seq: number): Batch => ({ time: 1, requests: requests(20, seq) })
    n3.read(prePrepare(0, 4, batch(1)))
    n3.state.view = 1
    expect(n3.read(prePrepare(0, 4, batch(100)))).toEqual({ read: 'unneeded', signatures: 1 })
    expect(n3.evidence.contradictions).toMatchObject([{ replica: 'n1', kind: 'Proposed' }])
  })
})

it('does not verify what has become stable or was executed in the meantime', () => {
  const cluster = new PbftCluster(4)
  for (let i = 0; i < 6; i++) {
    cluster.ask(['n1'])
    cluster.settle()
  }
  const n3 = new Host(cluster.replica('n3').core.state)
  expect(n3.state.stable.index).toBe(4)
  const { checkpoints } = n3.state.stable
  expect(n3.read({ type: 'StableCheckpoint', checkpoints })).toEqual(NOTHING)
  const slot = n3.state.slots.get(6)
  const message: Message = { type: 'CommittedBatch', commits: slot!.committed!, batch: null }
  expect(n3.read(message)).toEqual(NOTHING)
  // Committed with a known batch, but not executed yet: nothing is missing here either.
  n3.state.lastExecuted = 5
  expect(n3.read(message)).toEqual(NOTHING)
  slot!.batches.clear()
  expect(n3.read(message)).toEqual({ read: message, signatures: 3 })
  // Deleted because a snapshot covers it.
  n3.state.slots.delete(6)
  n3.state.lastExecuted = 6
  expect(n3.read(message)).toEqual(NOTHING)
  n3.state.view = 2
  expect(n3.read(viewChange('n4', 1))).toEqual(NOTHING)
  expect(n3.read(viewChange('n4', 2))).toEqual(NOTHING)
  n3.state.active = false
  expect(n3.read(viewChange('n4', 2)).signatures).toBe(1)
})

it('a vote without effect is stored unverified, and verified if its sender contradicts it', () => {
  const { host: n3 } = host()
  n3.state.view = 2
  expect(n3.read(prepare('n4', 1, 5, D1))).toEqual(NOTHING)
  expect(n3.read(prepare('n4', 1, 5, D1))).toEqual(NOTHING)
  // The conflicting vote arrives in a certificate.
  const other = {
    proposed: proposed(1, 5, D2),
    prepares: [prepare('n3', 1, 5, D2), prepare('n4', 1, 5, D2)],
  }
  expect(n3.read(viewChange('n4', 3, { prepared: [other] })).signatures).toBe(5)
  expect(n3.evidence.contradictions).toMatchObject([{ replica: 'n4', kind: 'Prepare', index: 5 }])
})

it('a message from outside the cluster leaves no trace', () => {
  const { host: n3 } = host()
  const of = (sender: string): Commit => signed<Commit>({ ...commit('n4', 1, 2, D1), sender })
  for (let i = 0; i < 10; i++) expect(n3.read(of(`x${i}`))).toEqual(NOTHING)
  expect(n3.evidence.contradictions).toEqual([])
})

describe('a Forward', () => {
  it('with a request that already waits here is not verified again, whatever its signature', () => {
    const { host: n3, cluster } = host()
    const known = requests(FORWARD_REQUESTS_MAX, 100)
    cluster.isolate('n3')
    cluster.replica('n3').step({ type: 'Propose', requests: known })
    const [news] = requests(1, 1_000)
    const message = { type: 'Forward', requests: [...forgedOf(known), news!] } as const
    expect(n3.read(message)).toEqual({ read: { type: 'Forward', requests: [news] }, signatures: 1 })
  })

  it('is not verified if there is no space for its requests', () => {
    // One client may use half of it.
    const cluster = new PbftCluster(4, { waitingRequestsMax: 8 })
    const n3 = new Host(cluster.replica('n3').core.state)
    cluster.isolate('n3')
    cluster.replica('n3').step({ type: 'Propose', requests: requests(4, 100) })
    expect(n3.read({ type: 'Forward', requests: requests(5) }).signatures).toBe(5)
    cluster.replica('n3').step({ type: 'Propose', requests: requests(1, 200) })
    const message = { type: 'Forward', requests: requests(5) } as const
    expect(n3.read(message)).toEqual({ read: { type: 'Forward', requests: [] }, signatures: 0 })
  })

  it('29: with forged requests is worthless, because the sender should have verified them', () => {
    const { host: n3 } = host()
    const good = requests(3, 500)
    const bad = forged(FORWARD_REQUESTS_MAX)
    const one = [good[0]!, bad[0]!, good[1]!]
    expect(n3.read({ type: 'Forward', requests: one }).read).toEqual({
      type: 'Forward',
      requests: [good[0], good[1]],
    })
    expect(n3.read({ type: 'Forward', requests: [...bad, good[2]!] })).toEqual({
      read: null,
      signatures: FORGED_PER_FORWARD_MAX,
    })
    // Another replica may know a client that this one does not know, so the request is dropped without a
    // consequence for its sender.
    const stranger = fakeSuite.signer(new Uint8Array(32).fill(7))
    const voice = { suite: SUITE, signer: stranger, clusterId: CLUSTER_ID, epoch: 0 }
    const strange = times(10, (i) => signRequests(voice, [{ ...good[2]!, seq: 900 + i }])[0]!)
    expect(n3.read({ type: 'Forward', requests: [...strange, good[2]!] })).toEqual({
      read: { type: 'Forward', requests: [good[2]] },
      signatures: 1,
    })
  })
})

describe('a Forward with a budget', () => {
  function read(forwarded: Request[]) {
    const { state, keyring, evidence, isVouchedFor } = host().host
    const deferred: Request[] = []
    const isSpent = () => keyring.counters.verifications >= 4
    const budget = {
      isSpent,
      forged: 0,
      defer: (rest: readonly Request[]) => deferred.push(...rest),
    }
    const verifiers = { keyring, evidence, isVouchedFor, budget }
    const admitted = admitMessage(state, { type: 'Forward', requests: forwarded }, verifiers)
    return { admitted, deferred }
  }

  it('defers the requests that need more signature checks', () => {
    const all = requests(10, 100)
    expect(read(all)).toEqual({
      admitted: { type: 'Forward', requests: all.slice(0, 4) },
      deferred: all.slice(4),
    })
  })

  it('stays whole if its requests share a signature', () => {
    const voice = { suite: SUITE, signer: CLIENT, clusterId: CLUSTER_ID, epoch: 0 }
    const all = signRequests(voice, requests(10, 100))
    expect(read(all)).toEqual({ admitted: { type: 'Forward', requests: all }, deferred: [] })
  })
})

const forgedOf = (of: readonly Request[]): Request[] =>
  of.map((one) => ({ ...one, ackedThrough: 9 }))

/** For a cluster of four with L = 256. More signatures could not prove anything else. */
it('a replica verifies no more signatures for a proof than its window contains', () => {
  const cluster = new PbftCluster(4, { windowIndices: 256, checkpointInterval: 128 })
  const n3 = new Host(cluster.replica('n3').core.state)
  n3.state.view = 1
  n3.state.active = false
  const cast = (view: number, index: number) => {
    const of = proposed(view, index)
    const backups = IDS.filter((id) => id !== of.sender)
    return { proposed: of, prepares: backups.slice(0, 2).map((id) => prepare(id, view, index)) }
  }
  const shown = (sender: string, view: number, by: number): ViewChange =>
    viewChange(sender, by, {
      stable: 128,
      checkpoints: IDS.slice(0, 3).map((id) => checkpoint(id, 128)),
      prepared: times(256, (i) => cast(view, 129 + i)),
    })
  const all = shown('n4', 0, 1)
  expect(n3.read(all)).toEqual({ read: all, signatures: 1 + 3 + 256 * 3 })
  const more = { ...all, prepared: [...all.prepared, cast(0, 129 + 256)] }
  expect(n3.read(signed<ViewChange>(more))).toEqual(NOTHING)
  // A NewView whose view changes each contain certificates of another view.
  n3.state.view = 16
  const viewChanges = IDS.slice(0, 3).map((id, i) => shown(id, 4 + i, 16))
  const proposals = times(256, (i) => signed<Proposed>({ ...proposed(16, 129 + i, D1) }))
  const message = newView(16, { viewChanges, proposals })
  expect(n3.read(message).read).toBe(message)
  expect(n3.keyring.counters.verifications - (1 + 3 + 256 * 3)).toBe(1 + 256 + 3 * (1 + 256 * 3))
})
