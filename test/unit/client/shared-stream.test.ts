import { afterEach, describe, expect, it, vi } from 'vitest'
import { Client, type ClientOptions, Connections } from '../../../src/client/index.js'
import type { CommandStream, RawCommandStream } from '../../../src/client/pbft/command-stream.js'
import { SharedStream } from '../../../src/client/pbft/shared-stream.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import type {
  Command,
  Result,
  SubmitCommandsRequest,
  SubmitCommandsResponse,
} from '../../../src/gen/quorate/v1/quorate.js'
import { Code, RpcError } from '../../../src/rpc/status.js'
import { FakePbft } from './fake-pbft.js'

/** The replica's end of the stream, controlled by the test. */
class FakeStream {
  readonly written: SubmitCommandsRequest[] = []
  cancelled = false
  full = false
  message: (message: SubmitCommandsResponse) => void = () => {}
  drain: () => void = () => {}
  close: (error: RpcError | null) => void = () => {}

  readonly raw = {
    write: (message: SubmitCommandsRequest) => this.written.push(message) > 0 && !this.full,
    onMessage: (callback: FakeStream['message']) => {
      this.message = callback
    },
    onDrain: (callback: () => void) => {
      this.drain = callback
    },
    onEnd: () => {},
    onClose: (callback: FakeStream['close']) => {
      this.close = callback
    },
    cancel: () => {
      this.cancelled = true
    },
  } as unknown as RawCommandStream

  tell(...answers: [session: number, seq: number][]): void {
    const [request, answer] = [new Uint8Array(0), new Uint8Array(0)]
    const all = answers.map(([session, seq]) => ({ session, seq, request, answer }))
    this.message({ results: [], refused: [], vouched: [{ voucher: undefined, answers: all }] })
  }
}

class Program {
  readonly streams: FakeStream[] = []
  ended = 0
  readonly shared = new SharedStream({
    open: () => {
      const stream = new FakeStream()
      this.streams.push(stream)
      return stream.raw
    },
    ended: () => {
      this.ended++
    },
  })

  get stream(): FakeStream {
    return this.streams.at(-1)!
  }

  client(session: number): TestShare {
    return new TestShare(this.shared, session)
  }
}

class TestShare {
  readonly heard: string[] = []
  drained = 0
  closed: RpcError | null | undefined
  readonly stream: CommandStream
  readonly session: number

  constructor(shared: SharedStream, session: number) {
    this.session = session
    this.stream = shared.share({
      answered: (_word, { session: of, seq }) => this.heard.push(`${of}:${seq}`),
      refused: ({ session: of, seq }) => this.heard.push(`refused ${of}:${seq}`),
      drained: () => this.drained++,
      closed: (error) => {
        this.closed = error
      },
    })
    this.stream.claim(session)
  }

  ask(...seqs: number[]): boolean {
    const commands = seqs.map(
      (seq) => ({ session: this.session, seq, command: NOTHING }) as Command,
    )
    return this.stream.write({ commands, listen: [] })
  }

  wish(bytes: Uint8Array): void {
    this.stream.write({ commands: [], listen: [bytes] })
  }
}

const NOTHING = new Uint8Array(0)
const turn = () => new Promise((done) => setImmediate(done))
const key = (n: number) => new Uint8Array(32).fill(n)
const proof = (n: number) => new Uint8Array(96).fill(n)

describe('a stream that clients share', () => {
  it('sends the signing data of consecutive commands once per message', async () => {
    const program = new Program()
    const [a, b] = [Uint8Array.of(1), Uint8Array.of(2)]
    const [one, other] = [program.client(7), program.client(8)]
    const ask = (share: TestShare, manifests: Uint8Array[]) => {
      const { session } = share
      const commands = manifests.map(
        (manifest, seq) => ({ session, seq, command: NOTHING, manifest }) as Command,
      )
      share.stream.write({ commands, listen: [] })
    }
    const said = () =>
      program.stream.written.map(({ commands }) => commands.map(({ manifest }) => manifest?.[0]))
    ask(one, [a, a])
    ask(other, [a, b, b])
    await turn()
    ask(other, [b])
    await turn()
    expect(said()).toEqual([[1, undefined, undefined, 2, undefined], [2]])
  })

  it('sends no more than a replica accepts at a time, however many clients subscribe', async () => {
    const program = new Program()
    const wishes = Array.from({ length: 1_500 }, (_, i) =>
      new Uint8Array(97).fill(i & 255, 0, 16).fill(i >> 8, 16, 32),
    )
    const asking = Array.from(
      { length: 600 },
      (_, seq) => ({ session: 7, seq, command: NOTHING }) as Command,
    )
    program.client(7).stream.write({ commands: asking, listen: wishes })
    await new Promise((done) => setImmediate(done))
    const { written } = program.stream
    expect(written.flatMap(({ listen }) => listen)).toEqual(wishes)
    expect(written.flatMap(({ commands }) => commands)).toEqual(asking)
    // Half of the limit for one message (submit-stream.ts).
    for (const { listen, commands } of written)
      expect(listen.length + commands.length).toBeLessThanOrEqual(512)
  })

  it('sends the requests of a turn in one message and gives each client its own answer', async () => {
    const program = new Program()
    const [a, b] = [program.client(7), program.client(8)]
    a.wish(proof(1))
    a.ask(1, 2)
    b.ask(1)
    await turn()
    expect(program.streams).toHaveLength(1)
    const { written } = program.stream
    expect(written).toHaveLength(1)
    expect(written[0]!.listen).toEqual([proof(1)])
    expect(written[0]!.commands.map(({ session, seq }) => [session, seq])).toEqual([
      [7, 1],
      [7, 2],
      [8, 1],
    ])
    // A request that opens a session has none yet. Answers for no client are dropped.
    program.stream.tell([8, 1], [7, 2], [0, 99], [9, 1])
    expect(a.heard).toEqual(['7:2', '0:99'])
    expect(b.heard).toEqual(['8:1', '0:99'])
    const results = [{ session: 7, seq: 3 } as Result]
    program.stream.message({ results, refused: [], vouched: [] })
    expect(a.heard.at(-1)).toBe('refused 7:3')
    expect(b.heard).toHaveLength(2)
  })

  it('names the last four sessions of each client', async () => {
    const program = new Program()
    const a = program.client(1)
    for (const session of [2, 3, 4, 5]) a.stream.claim(session)
    program.stream.tell([1, 1], [2, 1], [5, 1])
    expect(a.heard).toEqual(['2:1', '5:1'])
  })

  it('puts no more bytes into a message than a node accepts', async () => {
    const program = new Program()
    const a = program.client(7)
    const command = new Uint8Array(1_200_000)
    const commands = [1, 2, 3].map((seq) => ({ session: 7, seq, command }) as Command)
    a.stream.write({ commands, listen: [] })
    await turn()
    expect(program.stream.written.map(({ commands: each }) => each.length)).toEqual([1, 1, 1])
  })

  it('puts no more than 256 commands into a message', async () => {
    const program = new Program()
    const a = program.client(7)
    a.ask(...Array.from({ length: 300 }, (_, i) => i + 1))
    await turn()
    expect(program.stream.written.map(({ commands }) => commands.length)).toEqual([256, 44])
  })

  it('waits while the socket is full, and all clients continue afterwards', async () => {
    const program = new Program()
    const [a, b] = [program.client(7), program.client(8)]
    program.stream.full = true
    expect(a.ask(1)).toBe(true)
    await turn()
    expect(b.ask(1)).toBe(false)
    await turn()
    expect(program.stream.written).toHaveLength(1)
    // Space for the requests that waited, and no more.
    program.stream.drain()
    expect(program.stream.written).toHaveLength(2)
    expect([a.drained, b.drained]).toEqual([0, 0])
    program.stream.full = false
    program.stream.drain()
    expect(program.stream.written).toHaveLength(2)
    expect([a.drained, b.drained]).toEqual([1, 1])
    expect(b.ask(2)).toBe(true)
  })

  it('stores nothing of closed clients for a replica that does not read', async () => {
    const program = new Program()
    const stays = program.client(1)
    program.stream.full = true
    stays.ask(1)
    await turn()
    for (let n = 2; n < 20; n++) {
      const goes = program.client(n)
      goes.wish(proof(n))
      goes.ask(1)
      goes.stream.cancel()
    }
    stays.ask(2)
    program.stream.full = false
    program.stream.drain()
    const asked = program.stream.written.flatMap(({ commands }) => commands)
    expect(asked.map(({ session }) => session)).toEqual([1, 1])
    const wishes = program.stream.written.flatMap(({ listen }) => listen)
    expect(wishes).toEqual([])
  })

  it('drops a key with the last client that uses it, and closes with the last client', async () => {
    const program = new Program()
    const [a, b, c] = [program.client(7), program.client(8), program.client(9)]
    for (const one of [a, b]) one.wish(proof(1))
    c.wish(proof(2))
    await turn()
    a.stream.cancel()
    a.stream.cancel()
    expect(a.ask(1)).toBe(true)
    await turn()
    expect(program.stream.written).toHaveLength(1)
    b.wish(key(1))
    b.wish(key(1))
    await turn()
    expect(program.stream.written.slice(1)).toMatchObject([{ commands: [], listen: [key(1)] }])
    program.stream.tell([7, 1], [8, 1])
    expect(a.heard).toEqual([])
    expect(b.heard).toEqual(['8:1'])
    b.stream.cancel()
    expect(program.stream.cancelled).toBe(false)
    c.stream.cancel()
    expect(program.stream.cancelled).toBe(true)
    expect(program.ended).toBe(1)
    program.client(10).ask(1)
    await turn()
    expect(program.streams).toHaveLength(2)
    expect(program.stream.written).toHaveLength(1)
  })

  it('reports a lost connection to all clients and connects again for the next request', async () => {
    const program = new Program()
    const [a, b] = [program.client(7), program.client(8)]
    a.ask(1)
    const [first] = program.streams
    first!.close(new RpcError(Code.UNAVAILABLE, 'gone'))
    for (const one of [a, b]) expect(one.closed).toMatchObject({ code: Code.UNAVAILABLE })
    expect(program.ended).toBe(1)
    const again = program.client(7)
    again.ask(2)
    // A late event of the lost connection.
    first!.close(null)
    await turn()
    expect(again.closed).toBeUndefined()
    expect(program.streams).toHaveLength(2)
    expect(program.stream.written).toMatchObject([{ commands: [{ session: 7, seq: 2 }] }])
  })

  it('closes for clients whose key is rejected, and for no others', async () => {
    const program = new Program()
    const [a, b] = [program.client(7), program.client(8)]
    a.wish(proof(1))
    b.wish(proof(2))
    const results = [{ session: 7, seq: 1 } as Result]
    program.stream.message({ results, refused: [key(1)], vouched: [] })
    expect(a.closed).toMatchObject({ code: Code.PERMISSION_DENIED })
    expect(a.heard).toEqual([])
    program.stream.tell([8, 1])
    expect(b.closed).toBeUndefined()
    expect(b.heard).toEqual(['8:1'])
  })
})

describe('clients of one program over PBFT', () => {
  const closing: { close(): unknown }[] = []
  afterEach(async () => {
    for (const one of closing.splice(0).reverse()) await one.close()
  })
  const signerOf = (n: number) => nodeSuite.signer(new Uint8Array(32).fill(n))
  const text = (bytes: Uint8Array | undefined) => new TextDecoder().decode(bytes)

  function clientOf(cluster: FakePbft, n: number, extra: Partial<ClientOptions>): Client {
    const client = new Client({
      endpoints: cluster.endpoints,
      pbft: { cluster: { clusterId: 'c', replicas: cluster.keys }, signer: signerOf(n) },
      commandTimeoutMs: 8_000,
      ...extra,
    })
    closing.push(client)
    return client
  }

  it('each get their own answers with their own keys, in normal operation and after failures', {
    tags: 'slow',
  }, async () => {
    const cluster = await FakePbft.start()
    closing.push(cluster)
    const connections = new Connections()
    const clients = Array.from({ length: 12 }, (_, i) =>
      clientOf(cluster, 100 + i, { connections, primaryMs: 300 }),
    )
    const writeAndRead = async (client: Client, i: number, round: number) => {
      await client.put(`k${i}`, `${round}`)
      return text((await client.get(`k${i}`))?.value)
    }
    const all = (round: number) =>
      Promise.all(clients.map((client, i) => writeAndRead(client, i, round)))
    // After 16 operations a client is subscribed to two replicas only.
    for (let round = 0; round < 12; round++)
      expect(await all(round)).toEqual(clients.map(() => `${round}`))
    for (const name of ['n3', 'n4']) {
      cluster.node(name).lie = 'silent'
      expect(await all(100)).toEqual(clients.map(() => '100'))
      cluster.node(name).lie = 'none'
    }
    clients[0]!.close()
    expect(await writeAndRead(clients[1]!, 1, 200)).toBe('200')
  })

  it('ask a replica for its name once, and again after its stream was lost', {
    tags: 'slow',
  }, async () => {
    const cluster = await FakePbft.start()
    closing.push(cluster)
    const [first] = cluster.nodes
    let asked = 0
    const status = first!.report.bind(first)
    first!.report = () => {
      asked++
      return status()
    }
    const connections = new Connections()
    const clients = Array.from({ length: 8 }, (_, i) => clientOf(cluster, 100 + i, { connections }))
    const all = () => Promise.all(clients.map((client, i) => client.put(`k${i}`, '1')))
    await all()
    expect(asked).toBe(1)
    const port = Number(first!.endpoint.split(':')[1])
    await first!.close()
    await all()
    await first!.listen(port)
    await vi.waitFor(async () => {
      await all()
      expect(asked).toBe(2)
    })
  })

  it('are not affected by another one whose key is unknown and rejected', async () => {
    const cluster = await FakePbft.start({ clients: [signerOf(50), signerOf(51)] })
    closing.push(cluster)
    const connections = new Connections()
    const known = [50, 51].map((n) => clientOf(cluster, n, { connections }))
    const stranger = clientOf(cluster, 52, { connections })
    const asked = known.map((client, i) => client.put(`a${i}`, '1'))
    await expect(stranger.put('a', '2')).rejects.toMatchObject({ kind: 'NotPermitted' })
    await Promise.all(asked)
    await expect(stranger.put('a', '2')).rejects.toMatchObject({ kind: 'NotPermitted' })
    for (const [i, client] of known.entries())
      expect(text((await client.get(`a${i}`))?.value)).toBe('1')
  })
})
