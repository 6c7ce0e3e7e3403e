/** Three correct PBFT replicas beside n4, which seals and signs false handshakes with its own key. */
import { afterEach, describe, expect, it, vi } from 'vitest'
import { EMPTY } from '../../../../src/base/bytes.js'
import {
  type Announcement,
  decodeAnnouncement,
  encodeAnnouncement,
  ownStatementBytes,
} from '../../../../src/consensus/formation/announcement.js'
import { startBytes } from '../../../../src/consensus/formation/member-starts.js'
import { newGenesis } from '../../../../src/consensus/genesis.js'
import { encodeEpochProof } from '../../../../src/consensus/pbft/codec.js'
import {
  type Hello,
  type HelloReply,
  RefusalCode,
} from '../../../../src/gen/quorate/peer/v1/peer.js'
import { peer, quorate } from '../../../../src/rpc/services.js'
import type { Cluster } from '../../../../src/self-test/nodes/cluster.js'
import { ReplicaOperator } from '../../../../src/self-test/nodes/replica-operator.js'
import { simulated } from './simulated.js'

const PLAN = {
  protocol: 'pbft',
  members: 4,
  nameLength: 0,
  load: 'votes',
  timing: { electionTimeoutMs: 1_000, heartbeatMs: 500, tickMs: 100 },
  network: { latencyMs: 1, bytesPerMs: 100_000, bufferBytes: 256 * 1024, splitRate: 0 },
} as const
const HUGE = Number.MAX_SAFE_INTEGER
const UINT32_MAX = 2 ** 32 - 1
/** A cut at an even length splits a surrogate pair. */
const LONG = `\0${'😀'.repeat(5_000)}`
const JUNK = new Uint8Array(1_000).fill(0xff)

interface Fault {
  readonly hello?: Partial<Hello>
  readonly reply?: Partial<HelloReply>
  readonly challenge?: Partial<HelloReply>
  readonly announcement?: (real: Announcement) => Partial<Announcement>
}

afterEach(() => void vi.restoreAllMocks())

/** Changes what n4 sends from now on, before it is sealed. */
function inject(cluster: Cluster, fault: Fault): void {
  const { communicator, protocol } = cluster.members[3]!.node!
  const { request, response } = peer.exchange
  const [encodeRequest, encodeResponse] = [request.encode, response.encode]
  let real: Announcement | null = null
  vi.spyOn(request, 'encode').mockImplementation(({ content }) => {
    if (content?.$case !== 'hello' || content.value.nodeId !== 'n4')
      return encodeRequest({ content })
    real ??= decodeAnnouncement(content.value.bootstrap)
    return encodeRequest({ content: { ...content, value: { ...content.value, ...fault.hello } } })
  })
  vi.spyOn(response, 'encode').mockImplementation(({ hello }) => {
    if (hello?.nodeId !== 'n4') return encodeResponse({ hello })
    const changed = hello.challenge.length > 0 ? fault.challenge : fault.reply
    return encodeResponse({ hello: { ...hello, ...changed } })
  })
  communicator.announce()
  if (fault.announcement === undefined) return
  const said = { ...real!, ...fault.announcement(real!) }
  const start = { ...said.start!, seal: protocol.seals.seal('start', startBytes(said.start!)) }
  communicator.setBootstrap((to) => {
    const seal = protocol.seals.seal('announcement', ownStatementBytes(said, to))
    return encodeAnnouncement({ ...said, start, seal })
  })
  vi.spyOn(communicator, 'setBootstrap').mockImplementation(() => {})
}

/** The run fails if a correct replica exits, or anything throws. */
function tolerates(fault: (cluster: Cluster) => Fault): Promise<void> {
  return simulated(PLAN, async (cluster) => {
    cluster.healedAt = 0
    for (const member of cluster.members) {
      member.config = { ...member.config, pbft: { ...member.config.pbft!, genesis: newGenesis() } }
      member.start()
    }
    const ready = (count: number) =>
      cluster.until('ready', () =>
        cluster.members.slice(0, count).every(({ node }) => node?.status.notReady() === null),
      )
    await ready(4)
    const client = await cluster.loadedQuorate('client')
    const [n1, n2, n3, n4] = cluster.members
    const disconnects = () =>
      n1!.node!.communicator.traffic().find(({ id }) => id === 'n3')?.disconnects
    const before = disconnects()
    n4!.mayEnd = true
    inject(cluster, fault(cluster))
    await cluster.sleep(6_000)
    n2!.kill('process')
    n2!.start()
    await ready(3)
    await cluster.sleep(3_000)
    await client.put('key', 'value')
    expect(disconnects()).toBe(before)
    for (const member of [n1, n2, n3]) {
      const status = quorate.status.response.encode(member!.node!.status.report())
      expect(status.length).toBeLessThan(LONG.length)
    }
  })
}

const inBoth = (fields: Partial<Hello & HelloReply>): Fault => ({ hello: fields, reply: fields })

const FAULTS: Record<string, Fault> = {
  'the name of another replica': inBoth({ nodeId: 'n3' }),
  'a long name': inBoth({ nodeId: LONG }),
  'a long uid': inBoth({ uid: LONG }),
  'an incarnation above 2^53': inBoth({ incarnation: 2 ** 60 }),
  'an empty nonce': inBoth({ nonce: EMPTY }),
  'a malformed announcement': inBoth({ bootstrap: JUNK }),
  'unknown features': inBoth({ features: ['__proto__', '', LONG] }),
  'another state machine': inBoth({ machine: { name: LONG, version: 0, clusterVersion: 0 } }),
  'a later version of the state machine': inBoth({
    machine: { name: '(key-value store)', version: UINT32_MAX, clusterVersion: UINT32_MAX },
  }),
  'another cluster': { hello: { clusterId: LONG, label: LONG } },
  'another genesis': { hello: { genesis: LONG } },
  'a later epoch': { hello: { configurationEpoch: HUGE } },
  "Raft's fields": {
    hello: {
      ...{ endpoint: LONG, label: LONG, leaderPriority: UINT32_MAX },
      address: { peerUrls: [LONG], index: HUGE, calledAt: [''] },
    },
  },
  'a full disk and a failed backup': {
    hello: {
      condition: {
        isDiskFull: true,
        backupSavedAtMs: HUGE,
        backupFailedAtMs: 1,
        backupError: LONG,
      },
    },
  },
  'the largest time': { reply: { wallMs: Number.MAX_VALUE } },
  'a time that is not a number': { reply: { wallMs: Number.NaN } },
  'malformed epoch proofs': { challenge: { epochProofs: [EMPTY, JUNK] } },
  'a long client endpoint': { announcement: () => ({ clientEndpoint: LONG }) },
  'the last possible start': {
    announcement: ({ start }) => ({ start: { ...start!, number: HUGE } }),
  },
  'later starts of the others': {
    announcement: ({ met }) => ({ met: met.map((one) => ({ ...one, number: HUGE })) }),
  },
  'other directories of all replicas': {
    announcement: ({ formation: { members } }) => ({
      formation: { formed: true, members: members.map(({ id }) => ({ id, uid: 'other' })) },
    }),
  },
}

describe('correct replicas keep serving and can restart', { tags: 'slow' }, () => {
  it.each(Object.entries(FAULTS))('if a handshake has %s', (_, fault) => tolerates(() => fault))

  it.each(['UID', 'START', 'REMOVED', 'COPY', 'UNCONFIRMED', 'VERSION'] as const)(
    'if one replica rejects them with %s',
    (code) => tolerates(() => ({ reply: { refusal: { code: RefusalCode[code], text: LONG } } })),
  )

  it('if one replica shows an unproven replacement of a key', () =>
    tolerates(({ members }) => {
      const { signer, client } = members[1]!.config.pbft!
      const change = {
        ...{ epoch: 1, replica: 'n2', formerKey: signer.publicKey, publicKey: client!.publicKey },
        signatures: ['n1', 'n3', 'n4'].map((name) => ({ signer: name, signature: EMPTY })),
      }
      const proof = encodeEpochProof({ change, state: '\0'.repeat(32), checkpoints: [] })
      return { challenge: { epochProofs: [proof] } }
    }))
})

it('a replica of a grown cluster exits as a copy only after f+1 reports', { tags: 'slow' }, () =>
  simulated(PLAN, async (cluster) => {
    cluster.healedAt = 0
    const { members } = cluster
    for (const member of members) member.start()
    await cluster.until('ready', () =>
      members.every(({ node }) => node?.status.notReady() === null),
    )
    const [operator, client] = [new ReplicaOperator(cluster), await cluster.loadedQuorate('client')]
    // The added replicas never start, so their features stay unknown.
    for (const { node } of members) vi.spyOn(node!.members, 'cannotEnable').mockReturnValue(null)
    for (const n of [5, 6, 7]) await operator.orderKey(client, n)
    await cluster.sleep(2_000)
    for (const member of members) member.kill('process')
    // Its cluster file still lists four replicas.
    const n1 = members[0]!
    n1.mayEnd = true
    n1.start()
    const node = await cluster.until('n1 runs', () => n1.node)
    expect(node.members.list).toHaveLength(7)
    for (const id of ['n3', 'n4']) node.members.forming.copyDetector.heardCopy(id)
    expect(node.life.hasEnded).toBe(false)
    node.members.forming.copyDetector.heardCopy('n5')
    expect(node.life.hasEnded).toBe(true)
  }),
)
