/** Members that share a secret, on real sockets, and callers without it or with recorded messages. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { PeerSession } from '../../../src/consensus/authentication/peer-session.js'
import { digest, gmac, mac } from '../../../src/crypto/hashing.js'
import { type Hello, type HelloReply, RefusalCode } from '../../../src/gen/quorate/peer/v1/peer.js'
import { connect } from '../../../src/rpc/channel.js'
import { makeHello, makeReply } from '../../../src/rpc/communicator/handshake.js'
import type { MemberProof, NodeIdentity } from '../../../src/rpc/communicator/types.js'
import { PEER_PORT_LIMITS } from '../../../src/rpc/limits.js'
import { createServer } from '../../../src/rpc/server.js'
import { peer } from '../../../src/rpc/services.js'
import { type Channel, type Server, streaming } from '../../../src/rpc/types.js'
import { freePorts } from '../../support/ports.js'
import { addresses, META, memorySource, others, Seen, TestNode } from './support.js'

let all: Map<string, string>
let running: { stop(): Promise<void> }[]
let channels: Channel[]

beforeEach(async () => {
  all = addresses(await freePorts(2))
  running = []
  channels = []
})
afterEach(async () => {
  for (const channel of channels) channel.close()
  await Promise.all(running.map((one) => one.stop()))
})

const hashing = { digest, mac }
const secret = Buffer.from('what only members know')
const proof = (isRequired = true, of = secret): MemberProof => ({
  hashing,
  secretWith: () => of,
  isRequired,
})
const required = { proof: proof() }
const optional = { proof: proof(false) }

type Options = ConstructorParameters<typeof TestNode>[3]

async function node(id: string, options: Options): Promise<TestNode> {
  const port = Number(all.get(id)?.split(':')[1])
  const limits = { backoffMsMin: 5, backoffMsMax: 20, snapshotChunkBytes: 1_000 }
  const made = new TestNode(id, port, others(all, id), { limits, ...options })
  running.push(made)
  return made.start()
}

const identity: NodeIdentity = {
  clusterId: 'c1',
  nodeId: 'n2',
  uid: 'u-n2',
  incarnation: 5,
  protocol: 'raft',
  groupId: 0,
}

/** A caller that connects to n1 and claims to be n2. */
class Caller {
  readonly replies = new Seen<HelloReply>()
  readonly ended = new Seen<string>()
  readonly stream

  constructor() {
    const channel = connect(all.get('n1') ?? '', { receiveBytesMax: 1e6 })
    channels.push(channel)
    this.stream = channel.stream(peer.exchange)
    this.stream.onMessage(({ hello }) => hello !== undefined && this.replies.add(hello))
    this.stream.onClose((error) => this.ended.add(error?.message ?? 'OK'))
  }

  async says(hello: Hello): Promise<HelloReply | undefined> {
    const count = this.replies.all.length + 1
    this.stream.write({ content: { $case: 'hello', value: hello } })
    await Promise.race([this.replies.count(count), this.ended.count(1)])
    return this.replies.all[count - 1]
  }

  sealsFor(hello: Hello, challenge: HelloReply): void {
    const ends = {
      clusterId: 'c1',
      dialler: { id: hello.nodeId, incarnation: hello.incarnation, nonce: hello.nonce },
      listener: { id: 'n1', incarnation: challenge.incarnation, nonce: challenge.challenge },
    }
    this.stream.sealWith?.(new PeerSession(hashing, secret, ends, 'dialler'))
  }
}

const hello = (changed: Partial<NodeIdentity> = {}, proves = true): Hello =>
  makeHello({ ...identity, ...changed }, 'n1', () => Buffer.from('boot'), proves)

describe('members with the same secret', () => {
  it('exchange messages and snapshots', async () => {
    const [n1, n2] = [await node('n1', required), await node('n2', required)]
    await Promise.all([n1.reaches(n2), n2.reaches(n1)])
    for (let i = 0; i < 50; i++) n1.send(n2, `${i}`)
    n2.send(n1, 'x'.repeat(100_000))
    await Promise.all([n2.messages.count(50), n1.messages.count(1)])
    expect(n2.messages.all.at(-1)).toBe('n1: 49')
    const bytes = Buffer.from('snapshot '.repeat(1_000))
    n1.source = memorySource(bytes)
    const sent = await new Promise((done) => n1.communicator.sendSnapshot('n2', META, done))
    expect(sent).toBe('delivered')
    expect(n2.sinks.all[0]?.sink.bytes.equals(bytes)).toBe(true)
  })

  it.each([
    ['both have', true, 4],
    ['only one has', false, 0],
  ])('exchange long messages if %s GMAC', async (_, isInBoth, expected) => {
    let count = 0
    const counting: typeof gmac = (...input) => {
      count++
      return gmac(...input)
    }
    const newer = { proof: { ...proof(), hashing: { ...hashing, gmac: counting } } }
    const [n1, n2] = [await node('n1', newer), await node('n2', isInBoth ? newer : required)]
    await Promise.all([n1.reaches(n2), n2.reaches(n1)])
    const long = 'x'.repeat(100_000)
    n1.send(n2, long)
    n2.send(n1, long)
    await Promise.all([n1.messages.count(1), n2.messages.count(1)])
    expect([...n1.messages.all, ...n2.messages.all]).toEqual([`n2: ${long}`, `n1: ${long}`])
    expect(count).toBe(expected)
  })

  it('accept a member without it only if proof is optional', async () => {
    const [n1, old] = [await node('n1', optional), await node('n2', {})]
    await Promise.all([n1.reaches(old), old.reaches(n1)])
    old.send(n1, 'of an earlier release')
    await n1.messages.count(1)
  })
})

describe('a member of another secret', () => {
  it('is disconnected, and both report the reason', async () => {
    const other = { proof: proof(true, Buffer.from('of another cluster')) }
    const [n1, n2] = [await node('n1', required), await node('n2', other)]
    for (const one of [n1, n2])
      await one.events.until((events) =>
        events.some((event) => event.type === 'peer-refused' && event.code === 'proof'),
      )
    expect([n1.hellos.all, n2.hellos.all]).toEqual([[], []])
  })
})

describe('a caller', () => {
  it('without proof is rejected, and its messages are ignored', async () => {
    const said: string[] = []
    const objection = ({ nodeId }: { nodeId: string }) => {
      said.push(nodeId)
      return null
    }
    const n1 = await node('n1', { ...required, objection })
    const reply = await new Caller().says(hello({}, false))
    expect(reply).toMatchObject({ uid: '', refusal: { code: RefusalCode.PROOF } })
    expect(reply?.bootstrap).toHaveLength(0)
    expect([said, n1.hellos.all]).toEqual([[], []])
    expect(n1.events.all).toContainEqual(
      expect.objectContaining({ type: 'peer-refused', peer: 'n2', code: 'proof' }),
    )
  })

  it('that answers the challenge is accepted', async () => {
    const n1 = await node('n1', required)
    const [caller, said] = [new Caller(), hello()]
    const challenge = await caller.says(said)
    expect(challenge).toMatchObject({ uid: '', refusal: undefined })
    expect(n1.hellos.all).toEqual([])
    if (challenge !== undefined) caller.sealsFor(said, challenge)
    expect(await caller.says(said)).toMatchObject({ uid: 'u-n1', refusal: undefined })
    expect(n1.hellos.all).toEqual(['n2 u-n2 boot'])
  })

  it('that replays messages of another stream is disconnected', async () => {
    const n1 = await node('n1', required)
    const [member, said] = [new Caller(), hello()]
    const first = await member.says(said)
    const replay = new Caller()
    await replay.says(said)
    // The keys of the first stream: a recording has no others.
    if (first !== undefined) replay.sealsFor(said, first)
    expect(await replay.says(said)).toBeUndefined()
    expect(replay.ended.all[0]).toContain('seal')
    expect(n1.hellos.all).toEqual([])
  })

  it('that does not seal its messages after the challenge is disconnected', async () => {
    const n1 = await node('n1', required)
    const caller = new Caller()
    await caller.says(hello())
    expect(await caller.says(hello())).toBeUndefined()
    expect(caller.ended.all[0]).toContain('seal')
    expect(n1.hellos.all).toEqual([])
  })

  it('cannot speak for another member or start than it has proved', async () => {
    const n1 = await node('n1', required)
    for (const changed of [{ nodeId: 'n3' }, { incarnation: 6 }]) {
      const [caller, said] = [new Caller(), hello()]
      const challenge = await caller.says(said)
      if (challenge !== undefined) caller.sealsFor(said, challenge)
      expect((await caller.says(hello(changed)))?.refusal).toBeDefined()
    }
    expect(n1.hellos.all).toEqual([])
  })
})

describe('a stranger at the address of a member', () => {
  /** Replies to each Hello of n1 without proof. */
  async function impostor(change: Partial<HelloReply>): Promise<void> {
    const bootstrap = () => Buffer.from('n1 was wiped')
    const route = streaming(peer.exchange, (stream) => {
      stream.onMessage(({ content }) => {
        if (content?.$case !== 'hello') return
        const reply = makeReply(identity, content.value, bootstrap, null)
        stream.write({ hello: { ...reply, ...change } })
      })
    })
    const server: Server = createServer({ routes: [route], limits: PEER_PORT_LIMITS })
    running.push({ stop: () => server.close(0) })
    await server.listen('127.0.0.1', Number(all.get('n2')?.split(':')[1]))
  }

  it.each<[string, Partial<HelloReply>]>([
    ['accepts the connection', {}],
    ['reports that our data was rejected', { refusal: { code: RefusalCode.UID, text: 'wiped' } }],
    ['does so after a challenge', { challenge: new Uint8Array(16) }],
  ])('is not trusted when it %s', async (_, change) => {
    await impostor(change)
    const n1 = await node('n1', required)
    await n1.events.until((events) => events.some(({ type }) => type !== 'peer-connected'))
    expect(n1.hellos.all).toEqual([])
    expect(n1.communicator.connected('n2')).toBe(false)
  })
})
