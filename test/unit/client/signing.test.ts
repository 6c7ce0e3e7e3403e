/**
 * Who signs the requests that the clients of one program send in a turn of the event loop: each client, or the
 * program for all.
 */
import { afterEach, describe, expect, it } from 'vitest'
import { Client, Connections } from '../../../src/client/index.js'
import type { ConnectedCluster } from '../../../src/client/pbft/connect-cluster.js'
import { InFlightRequests } from '../../../src/client/pbft/in-flight-requests.js'
import {
  ProcessSigner,
  SigningBatcher,
  type SigningClient,
} from '../../../src/client/pbft/signing.js'
import { principalOf, proofOf } from '../../../src/consensus/auth.js'
import { Keyring } from '../../../src/consensus/authentication/keyring.js'
import { MAC_BYTES } from '../../../src/consensus/authentication/macs.js'
import { signatureIn } from '../../../src/consensus/authentication/manifest.js'
import { RequestMacs } from '../../../src/consensus/authentication/request-macs.js'
import { type SigningIdentity, signRequests } from '../../../src/consensus/authentication/sealed.js'
import { readWarrantProof } from '../../../src/consensus/authentication/warrants.js'
import type { Request } from '../../../src/consensus/contract.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import { FakePbft } from './fake-pbft.js'

const signerOf = (n: number) => nodeSuite.signer(new Uint8Array(32).fill(n))
const REPLICAS = [1, 2, 3, 4].map((n) => ({ name: `n${n}`, publicKey: signerOf(n).publicKey }))

const isWarranted = ({ auth }: Request): boolean => readWarrantProof(proofOf(auth!)) !== null
const hasMacs = ({ auth }: Request): boolean =>
  proofOf(auth!).length === 1 + REPLICAS.length * MAC_BYTES
const signatureOf = ({ manifest }: Request): string =>
  Buffer.from(signatureIn(manifest!)).toString('hex')
const unsignedOf = ({ auth, manifest, ...rest }: Request): Request => rest

function keyringOf(clusterId = 'c'): Keyring {
  const anybody = { clients: [], allowAnonymousClients: true }
  return new Keyring({ suite: nodeSuite, clusterId, epoch: 0, replicas: REPLICAS, ...anybody })
}

it('a signed request keeps what it asks for', () => {
  const suite = { suite: nodeSuite, signer: signerOf(100), clusterId: 'c', epoch: 0 }
  const request = { session: 0, seq: 1, ackedThrough: 0, command: Uint8Array.of(1) }
  const all = [request, { ...request, enables: true }, { ...request, readOnly: true }] as const
  expect(signRequests(suite, all).map(unsignedOf)).toEqual(all)
})

class FakeAsker implements SigningClient {
  readonly voice: SigningIdentity
  session: number
  /** The signed requests that it got, by turn. */
  readonly turns: (readonly Request[])[] = []
  asked: readonly Request[] = []
  #seq = 0

  constructor(n: number, clusterId = 'c') {
    const of = { suite: nodeSuite, signer: signerOf(100 + n), clusterId, epoch: 0 }
    this.voice = { ...of, macs: new RequestMacs({ ...of, replicas: REPLICAS }, 0) }
    this.session = 50 + n
  }

  get last(): readonly Request[] {
    return this.turns.at(-1) ?? []
  }

  ask(signing: SigningBatcher, requests: number): void {
    this.asked = Array.from({ length: requests }, () => {
      const seq = ++this.#seq
      return { session: this.session, seq, ackedThrough: 0, command: Uint8Array.of(seq) }
    })
    signing.ask(this)
  }

  unsigned(): readonly Request[] {
    return this.asked
  }

  signed(requests: readonly Request[]): void {
    this.turns.push([...requests].sort((a, b) => a.seq - b.seq))
  }
}

const askers = (count: number): FakeAsker[] =>
  Array.from({ length: count }, (_, i) => new FakeAsker(i))

/**
 * Each client sends this number of requests in one turn, and is notified once. Returns the signed requests, client
 * by client.
 */
async function turn(
  signing: SigningBatcher,
  all: readonly FakeAsker[],
  requests = 1,
): Promise<Request[]> {
  const before = all.map(({ turns }) => turns.length)
  for (const one of all) one.ask(signing, requests)
  await new Promise((done) => setImmediate(done))
  expect(all.map(({ turns }) => turns.length)).toEqual(before.map((turns) => turns + 1))
  for (const { last, asked, voice } of all) {
    expect(last.map(unsignedOf)).toEqual(asked)
    for (const one of last) expect(principalOf(one.auth)).toEqual(voice.signer.publicKey)
  }
  return all.flatMap(({ last }) => last)
}

/** Returns the errors that nobody catches in this turn and the next few. */
async function uncaught(work: () => void): Promise<unknown[]> {
  const thrown: unknown[] = []
  const listeners = process.listeners('uncaughtException')
  process.removeAllListeners('uncaughtException')
  process.on('uncaughtException', (error) => thrown.push(error))
  work()
  for (let i = 0; i < 4; i++) await new Promise((done) => setImmediate(done))
  process.removeAllListeners('uncaughtException')
  for (const one of listeners) process.on('uncaughtException', one)
  return thrown
}

describe('the requests of a turn', () => {
  it('from fewer than five clients are signed by each client, with its MACs', async () => {
    const signing = new SigningBatcher(new ProcessSigner())
    const four = askers(4)
    for (let i = 1; i <= 3; i++) {
      const signed = await turn(signing, four)
      expect(signed.map(isWarranted)).not.toContain(true)
      expect(signed.map(hasMacs)).not.toContain(false)
    }
  })

  it('from clients without a shared program key are signed by each client, however many there are', async () => {
    expect((await turn(new SigningBatcher(), askers(6), 3)).map(isWarranted)).not.toContain(true)
  })

  it('from five clients are signed once by the program', async () => {
    const signing = new SigningBatcher(new ProcessSigner())
    const five = askers(5)
    const keys = keyringOf()
    for (let i = 1; i <= 3; i++) {
      const signed = await turn(signing, five, i)
      expect(signed.map(isWarranted)).not.toContain(false)
      expect(new Set(signed.map(signatureOf)).size).toBe(1)
      for (const one of signed) expect(keys.verifyRequest(one)).toBe(true)
      // One warrant for each client, once, and one signature for each turn.
      expect(keys.counters.verifications).toBe(five.length + i)
    }
    // In a turn with few clients, each signs its own requests again.
    const few = await turn(signing, five.slice(1))
    expect(few.map(isWarranted)).not.toContain(true)
  })

  it('in a new session are signed with a warrant for that session', async () => {
    const signing = new SigningBatcher(new ProcessSigner())
    const five = askers(5)
    await turn(signing, five)
    five[0]!.session = 77
    const keys = keyringOf()
    const signed = await turn(signing, five)
    expect(signed.map(isWarranted)).not.toContain(false)
    for (const one of signed) expect(keys.verifyRequest(one)).toBe(true)
  })

  it('that open a session are always signed by the client', async () => {
    const signing = new SigningBatcher(new ProcessSigner())
    const [a, b, ...others] = askers(7)
    for (const one of [a!, b!]) one.session = 0
    const keys = keyringOf()
    const signed = await turn(signing, [a!, b!, ...others])
    expect(signed.map(isWarranted)).toEqual([false, false, true, true, true, true, true])
    for (const one of signed) expect(keys.verifyRequest(one)).toBe(true)
  })

  it('from fewer than five clients with sessions are signed by each, even if others open sessions at the same time', async () => {
    const signing = new SigningBatcher(new ProcessSigner())
    const [opening, ...others] = askers(5)
    opening!.session = 0
    const signed = await turn(signing, [opening!, ...others])
    expect(signed.map(isWarranted)).not.toContain(true)
    expect(signed.map(hasMacs)).not.toContain(false)
  })

  it('from cancelled clients do not delay the others', async () => {
    for (const signing of [new SigningBatcher(), new SigningBatcher(new ProcessSigner())]) {
      const five = askers(5)
      expect(await turn(signing, five, 0)).toEqual([])
      await turn(signing, five)
      expect(await turn(signing, five, 0)).toEqual([])
      const [gone, ...others] = five
      gone!.ask(signing, 0)
      expect(await turn(signing, others)).toHaveLength(4)
      expect(gone!.last).toEqual([])
    }
  })

  it('that cannot be signed for one client affect no other client and no later request', async () => {
    for (const count of [3, 6]) {
      const signing = new SigningBatcher(new ProcessSigner())
      const all = askers(count)
      const [broken, ...others] = all
      const { voice } = broken!
      const fail = () => {
        throw new Error('the key is gone')
      }
      Object.assign(broken!, { voice: { ...voice, signer: { ...voice.signer, sign: fail } } })
      const thrown = await uncaught(() => {
        for (const one of all) one.ask(signing, 1)
      })
      expect(thrown).toMatchObject([{ message: 'the key is gone' }])
      for (const one of others) expect(one.last.map(unsignedOf)).toEqual(one.asked)
      Object.assign(broken!, { voice })
      expect(await turn(signing, all)).toHaveLength(count)
    }
  })

  it('to two clusters are valid in each', async () => {
    const signing = new SigningBatcher(new ProcessSigner())
    const six = Array.from({ length: 6 }, (_, i) => new FakeAsker(i, i < 3 ? 'c' : 'd'))
    const signed = await turn(signing, six)
    expect(new Set(signed.map(signatureOf)).size).toBe(1)
    for (const [clusterId, good] of [
      ['c', [true, true, true, false, false, false]],
      ['d', [false, false, false, true, true, true]],
    ] as const) {
      const keys = keyringOf(clusterId)
      expect(signed.map((one) => keys.verifyRequest(one))).toEqual(good)
    }
  })
})

describe('a client', () => {
  it('whose key fails once can sign its next request', async () => {
    let fails = true
    const signer = signerOf(7)
    const sign = (bytes: Uint8Array): Uint8Array => {
      if (!fails) return signer.sign(bytes)
      fails = false
      throw new Error('once')
    }
    const voice = { suite: nodeSuite, signer: { ...signer, sign }, clusterId: 'c', epoch: 0 }
    const sent: Request[] = []
    const link = {
      name: 'n1',
      claim: () => {},
      flush: () => {},
      send: (one: Request) => sent.push(one),
    }
    const byNumber = { has: () => true, get() {} }
    const met = { voice, links: [link], core: { byNumber } } as unknown as ConnectedCluster
    const asked = new InFlightRequests(met, new SigningBatcher())
    const ask = (seq: number) =>
      asked.send({
        to: 'n1',
        request: { session: 4, seq, ackedThrough: 0, command: Uint8Array.of(seq) },
      })
    const thrown = await uncaught(() => ask(1))
    expect(thrown).toMatchObject([{ message: 'once' }])
    ask(2)
    await new Promise((done) => setImmediate(done))
    expect(sent.map(({ seq }) => seq)).toEqual([2])
  })
})

describe('a request that follows others', () => {
  /** Returns whether it is sent before the turn ends. */
  async function isSentEarly(
    before: { requests: number; isAnswered: boolean },
    signing: SigningBatcher,
  ) {
    const voice = { suite: nodeSuite, signer: signerOf(100), clusterId: 'c', epoch: 0 }
    const sent: Request[] = []
    const link = { name: 'n1', claim() {}, flush() {}, forget() {}, send: sent.push.bind(sent) }
    const met = { voice, links: [link], core: { byNumber: { has: () => true, get() {} } } }
    const asked = new InFlightRequests(met as unknown as ConnectedCluster, signing)
    const command = Uint8Array.of(1)
    const ask = (seq: number) =>
      asked.send({ to: 'n1', request: { session: 4, seq, ackedThrough: 0, command } })
    for (let seq = 1; seq <= before.requests; seq++) ask(seq)
    await new Promise((done) => setImmediate(done))
    for (const request of sent.splice(0)) {
      if (before.isAnswered) asked.of(request)!.answers.push({ link, answer: command } as never)
      asked.forget(request)
    }
    ask(9)
    await new Promise((done) => process.nextTick(done))
    return sent.length > 0
  }

  it('leaves early after one that was alone and answered', async () => {
    expect(await isSentEarly({ requests: 1, isAnswered: true }, new SigningBatcher())).toBe(true)
  })

  it('waits for the end of the turn after several, after a failure, and in a program', async () => {
    expect([
      await isSentEarly({ requests: 2, isAnswered: true }, new SigningBatcher()),
      await isSentEarly({ requests: 1, isAnswered: false }, new SigningBatcher()),
      await isSentEarly({ requests: 1, isAnswered: true }, new SigningBatcher(new ProcessSigner())),
    ]).toEqual([false, false, false])
  })
})

describe('clients of one program over PBFT', () => {
  const closing: { close(): unknown }[] = []
  afterEach(async () => {
    for (const one of closing.splice(0).reverse()) await one.close()
  })

  it('get their own answers when the program signs for them, and when it no longer does', async () => {
    const cluster = await FakePbft.start()
    closing.push(cluster)
    const connections = new Connections()
    const clients = Array.from({ length: 6 }, (_, i) => {
      const signer = signerOf(100 + i)
      const pbft = { cluster: { clusterId: 'c', replicas: cluster.keys }, signer }
      return new Client({ endpoints: cluster.endpoints, pbft, connections, primaryMs: 3_000 })
    })
    closing.push(...clients)
    const rounds = 8
    for (let round = 1; round <= rounds; round++)
      await Promise.all(clients.map((client, i) => client.put(`k${i}`, `${i}:${round}`)))
    const warranted = cluster.ordered.filter(isWarranted)
    const askedFor = new Set(warranted.map(({ auth }) => Buffer.from(principalOf(auth)).toString()))
    expect(askedFor.size).toBe(clients.length)
    expect(new Set(warranted.map(signatureOf)).size).toBeLessThan(warranted.length / 2)
    // One at a time, each client signs its own request.
    for (const [i, client] of clients.entries()) {
      const read = await client.get(`k${i}`)
      expect(Buffer.from(read!.value).toString()).toBe(`${i}:${rounds}`)
      expect(read!.version).toBe(rounds)
      await client.del(`k${i}`)
    }
    expect(cluster.ordered.slice(-clients.length).map(isWarranted)).not.toContain(true)
  })
})
