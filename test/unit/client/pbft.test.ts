/** The PBFT client with real servers and signatures, and every kind of wrong reply. */
import { afterEach, describe, expect, it, vi } from 'vitest'
import { EMPTY, toHex } from '../../../src/base/bytes.js'
import { Client } from '../../../src/client/client.js'
import { dialEndpoint } from '../../../src/client/dial.js'
import type { ClientOptions } from '../../../src/client/options.js'
import { signRequests } from '../../../src/consensus/authentication/sealed.js'
import { type KeyChange, keyChangeBytes } from '../../../src/consensus/key-change.js'
import { encodeEpochProof } from '../../../src/consensus/pbft/codec.js'
import { lastStateBytes, signedBytes } from '../../../src/consensus/pbft/encoding.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import type { SubmitCommandsRequest } from '../../../src/gen/quorate/v1/quorate.js'
import { AUTH_ERRORS } from '../../../src/machine/auth/errors.js'
import type { Channel } from '../../../src/rpc/types.js'
import { signerOf } from '../../support/keys.js'
import { FakePbft, type Lie } from './fake-pbft.js'

const text = (bytes: Uint8Array | undefined) => new TextDecoder().decode(bytes)
const closing: { close(): unknown }[] = []
afterEach(async () => {
  for (const one of closing.splice(0).reverse()) await one.close()
})

async function start(options: Parameters<typeof FakePbft.start>[0] = {}): Promise<FakePbft> {
  const cluster = await FakePbft.start(options)
  closing.push(cluster)
  return cluster
}

function clientOf(cluster: FakePbft, extra: Partial<ClientOptions> = {}): Client {
  const client = new Client({
    endpoints: cluster.endpoints,
    pbft: { cluster: { clusterId: 'c', replicas: cluster.keys } },
    primaryMs: 150,
    commandTimeoutMs: 120_000,
    ...extra,
  })
  closing.push(client)
  return client
}

/** A channel that calls `onResult` for every result on its streams. */
function counting(channel: Channel, onResult: () => void): Channel {
  const stream: Channel['stream'] = (method, ...rest) => {
    const opened = channel.stream(method, ...rest)
    return new Proxy(opened, {
      get: (of, name) => {
        if (name !== 'onMessage') {
          const value: unknown = Reflect.get(of, name, of)
          return typeof value === 'function' ? value.bind(of) : value
        }
        return (hear: (message: unknown) => void) =>
          of.onMessage((message) => {
            onResult()
            hear(message)
          })
      },
    })
  }
  return new Proxy(channel, {
    get: (of, name) => {
      if (name === 'stream') return stream
      const value: unknown = Reflect.get(of, name, of)
      return typeof value === 'function' ? value.bind(of) : value
    },
  })
}

/** A channel to a replica that accepts requests but does not read them until `read` is called. */
function unread(channel: Channel, heard: SubmitCommandsRequest[]) {
  let read = () => {}
  const stream = () => ({
    write: (message: SubmitCommandsRequest) => heard.push(message) < 0,
    onDrain: (callback: () => void) => {
      read = callback
    },
    onMessage() {},
    onEnd() {},
    onClose() {},
    cancel() {},
  })
  const proxy = new Proxy(channel, {
    get: (of, name) => {
      if (name === 'stream') return stream
      const value: unknown = Reflect.get(of, name, of)
      return typeof value === 'function' ? value.bind(of) : value
    },
  })
  return { channel: proxy, read: () => read() }
}

describe('a client that accepts what f+1 replicas agree on', () => {
  it('sends writes only to the primary, and has reads answered without ordering', async () => {
    const cluster = await start()
    const client = clientOf(cluster, { primaryMs: 3_000 })
    await client.put('a', '1')
    expect(text((await client.get('a'))?.value)).toBe('1')
    expect((await client.del('a')).deleted).toBe(1)
    expect(await client.get('a')).toBeNull()
    expect(cluster.ordered.filter(({ session }) => session !== 0)).toHaveLength(2)
    for (const node of cluster.nodes.slice(1)) expect(node.asked.length).toBeLessThanOrEqual(1)
  })

  it('orders a read that Q replicas do not answer alike', async () => {
    const cluster = await start()
    const client = clientOf(cluster, { primaryMs: 60_000 })
    await client.put('a', '1')
    cluster.node('n2').lie = 'wrong-result'
    cluster.node('n3').lie = 'refuses'
    expect(text((await client.get('a'))?.value)).toBe('1')
    expect(cluster.ordered.filter(({ readOnly }) => readOnly === true)).toHaveLength(1)
  })

  it('stores nothing for a replica that does not read', async () => {
    const cluster = await start()
    const heard: SubmitCommandsRequest[] = []
    let read = () => {}
    const client = clientOf(cluster, {
      primaryMs: 20,
      dial: (endpoint) => {
        const channel = dialEndpoint(endpoint)
        if (endpoint !== cluster.node('n1').endpoint) return channel
        const liar = unread(channel, heard)
        read = liar.read
        return liar.channel
      },
    })
    for (let i = 0; i < 10; i++) await client.put('k', `${i}`)
    heard.length = 0
    read()
    expect(heard).toHaveLength(0)
  })

  const LIES: Lie[] = [
    'silent',
    'wrong-result',
    'drops',
    'refuses',
    'wrong-view',
    'wrong-key',
    'wrong-keys-told',
  ]
  for (const lie of LIES)
    for (const liar of ['n1', 'n4'])
      it(`answers are right while ${liar} lies: ${lie}`, async () => {
        const cluster = await start()
        const client = clientOf(cluster)
        cluster.node(liar).lie = lie
        const dropping = lie === 'drops' && liar === 'n1'
        const writing = client.put('k', 'v')
        // The replicas change the view: another one becomes primary.
        if (dropping) cluster.primary = 'n2'
        await writing
        expect(text((await client.get('k'))?.value)).toBe('v')
        await client.put('k', 'w')
        expect(text((await client.get('k'))?.value)).toBe('w')
        expect((await client.get('k'))?.version).toBe(2)
      })

  it('accepts no answer that two of seven replicas agree on', async () => {
    const cluster = await start({ n: 7 })
    const client = clientOf(cluster)
    for (const name of ['n2', 'n5']) cluster.node(name).lie = 'wrong-result'
    for (let i = 0; i < 5; i++) await client.put('k', String(i))
    expect(text((await client.get('k'))?.value)).toBe('4')
  })

  it.each([
    ['by a signature', 0],
    ['by MACs', 20],
  ])('counts a replica once that speaks in the names of all: %s', async (_, before) => {
    const cluster = await start()
    const client = clientOf(cluster)
    await client.put('k', 'v')
    for (let i = 0; i < before; i++) await client.put('k', 'v')
    const liar = cluster.node('n4')
    // A replica accepts a client's MACs after it has verified enough of its signatures.
    for (const request of cluster.ordered) expect(liar.signed.refusal(request)).toBeNull()
    for (const name of ['n1', 'n2']) cluster.node(name).lie = 'silent'
    liar.lie = 'impersonates'
    const reading = client.get('k')
    await expect
      .poll(() => cluster.ordered.filter(({ seq }) => seq === before + 2).length)
      .toBeGreaterThan(1)
    cluster.node('n2').lie = 'none'
    expect(text((await reading)?.value)).toBe('v')
  })

  it('executes a command once, however often it is sent', async () => {
    const cluster = await start()
    const client = clientOf(cluster, { primaryMs: 30 })
    for (const name of ['n1', 'n2', 'n3']) cluster.node(name).lie = 'silent'
    const writing = client.put('k', 'v')
    await expect
      .poll(() => cluster.ordered.filter(({ session }) => session === 0).length)
      .toBeGreaterThan(1)
    for (const name of ['n1', 'n2', 'n3']) cluster.node(name).lie = 'none'
    await writing
    for (const node of cluster.nodes) node.lie = 'silent'
    const second = client.put('k', 'w')
    await expect
      .poll(() => cluster.ordered.filter(({ seq }) => seq === 2).length)
      .toBeGreaterThan(2)
    for (const node of cluster.nodes) node.lie = 'none'
    await second
    expect((await client.get('k'))?.version).toBe(2)
    expect(cluster.nodes[0]!.machine.sessionCount).toBe(1)
  })

  it('shares signatures among many requests, each with its own answer', async () => {
    const cluster = await start()
    const client = clientOf(cluster)
    await client.put('first', '')
    const puts = Array.from({ length: 100 }, (_, i) => client.put(`k${i}`, String(i)))
    const revisions = (await Promise.all(puts)).map(({ header }) => header?.revision)
    expect(new Set(revisions).size).toBe(100)
    const signatures = new Set(
      cluster.ordered.slice(2).map(({ manifest }) => text(manifest?.subarray(0, 64))),
    )
    expect(signatures.size).toBeLessThan(10)
  })

  it('receives answers from only f+1 replicas in normal operation, and from all again if one of them is silent', {
    tags: 'slow',
  }, async () => {
    const cluster = await start()
    const results = new Map<string, number>()
    const client = clientOf(cluster, {
      primaryMs: 1_000,
      dial: (endpoint) =>
        counting(dialEndpoint(endpoint), () => {
          results.set(endpoint, (results.get(endpoint) ?? 0) + 1)
        }),
    })
    for (let i = 0; i < 40; i++) await client.put('k', String(i))
    let written = 40
    const answering = async () => {
      results.clear()
      for (let i = 0; i < 20; i++) await client.put('k', String(written++))
      return cluster.endpoints.filter((endpoint) => (results.get(endpoint) ?? 0) > 1).length
    }
    // The primary always answers its own client. On a busy machine a waiting client may send to all replicas once
    // more.
    await expect.poll(answering, { timeout: 120_000 }).toBeLessThanOrEqual(3)
    expect(await answering()).toBeGreaterThanOrEqual(2)
    for (const node of cluster.nodes) {
      node.lie = 'silent'
      await client.put('k', node.name)
      node.lie = 'none'
    }
    expect(text((await client.get('k'))?.value)).toBe('n4')
    expect((await client.get('k'))?.version).toBe(written + 4)
  })

  it('accepts no answer from fewer than f+1 replicas', { tags: 'slow' }, async () => {
    const cluster = await start()
    const client = clientOf(cluster)
    await client.put('a', '1')
    for (const name of ['n1', 'n2', 'n3']) cluster.node(name).lie = 'silent'
    const soon = { timeoutMs: 1_000 }
    await expect(client.put('b', '2', soon)).rejects.toMatchObject({ kind: 'Indeterminate' })
    await expect(client.get('a', soon)).rejects.toMatchObject({ kind: 'Unavailable' })
  })

  it('sends no second copy to a replica that has not responded', { tags: 'slow' }, async () => {
    const cluster = await start()
    const client = clientOf(cluster)
    await client.put('a', '1')
    cluster.node('n1').lie = 'drops'
    cluster.node('n4').lie = 'refuses'
    for (const node of cluster.nodes) node.asked.length = 0
    const write = client.put('b', '2', { timeoutMs: 60_000 }).catch(() => {})
    const copies = () =>
      cluster.nodes.map(({ asked }) => asked.filter(({ session }) => session > 0).length)
    await expect.poll(() => copies()[3], { timeout: 4_000 }).toBeGreaterThanOrEqual(3)
    expect(copies().slice(0, 3)).toEqual([1, 1, 1])
    await client.close()
    await write
  })

  it.each([
    ['believes', 'Q', 3],
    ['does not believe', 'fewer than Q', 2],
    ['does not believe', 'no', 0],
  ])('%s signed keys with the checkpoints of %s replicas', async (_, __, count) => {
    const cluster = await start()
    const former = (i: number) => signerOf(10 + i)
    const held = new Map([1, 2, 3].map((i) => [`n${i}`, i < 3 ? former(i) : signerOf(i)]))
    const replicas = cluster.keys.map((one) => {
      const publicKey = held.get(one.name)?.publicKey ?? one.publicKey
      return { ...one, publicKey }
    })
    // First n1 and then n2 has got the key that it has now.
    cluster.keyChanges = [1, 2].map((epoch): KeyChange => {
      const replica = `n${epoch}`
      const keys = { formerKey: former(epoch).publicKey, publicKey: signerOf(epoch).publicKey }
      const bytes = keyChangeBytes('c', { epoch, replica, ...keys })
      const signers = [...held]
      const signatures = signers.map(([signer, by]) => ({ signer, signature: by.sign(bytes) }))
      held.set(replica, signerOf(epoch))
      const end = { change: { epoch, replica, ...keys, signatures }, state: '11'.repeat(32) }
      const digest = toHex(nodeSuite.digest(lastStateBytes(end)))
      const checkpoints = signers.slice(0, count).map(([sender, by]) => {
        const said = { type: 'Checkpoint', index: epoch, digest, epoch: epoch - 1, sender } as const
        return { ...said, signature: by.sign(signedBytes('c', { ...said, signature: EMPTY })) }
      })
      if (count > 0) cluster.epochProofs.push(encodeEpochProof({ ...end, checkpoints }))
      return end.change
    })
    cluster.node('n4').lie = 'silent'
    const pbft = { cluster: { clusterId: 'c', replicas } }
    // A replica gets a second copy of the session's opening only if its reply has not convinced the client.
    const isAskedAgain = (name: string) => {
      const verify = vi.spyOn(cluster.node(name).signed, 'refusal')
      return () => verify.mock.calls.filter(([{ session }]) => session === 0).length > 1
    }
    const doubts = ['n1', 'n2', 'n3'].map(isAskedAgain)
    let isWritten = false
    clientOf(cluster, { pbft })
      .put('a', '1')
      .then(
        () => (isWritten = true),
        () => {},
      )
    await expect.poll(() => isWritten || doubts.every((is) => is()), { timeout: 20_000 }).toBe(true)
    expect(isWritten).toBe(count === 3)
  })

  it('fails immediately if requested when no replica can be reached', async () => {
    const cluster = await start()
    const client = clientOf(cluster, { failFast: true })
    await cluster.close()
    await expect(client.put('a', '1')).rejects.toMatchObject({
      kind: 'Unavailable',
      message: expect.stringContaining('connection refused'),
    })
  })

  it('continues after a replica was unavailable', async () => {
    const cluster = await start()
    const client = clientOf(cluster)
    await client.put('a', '1')
    const node = cluster.node('n1')
    const port = Number(node.endpoint.split(':')[1])
    await node.close()
    await client.put('a', '2')
    await node.listen(port)
    cluster.node('n3').lie = 'silent'
    cluster.node('n4').lie = 'silent'
    // Now only n2 and the restarted n1 answer.
    await client.put('a', '3')
    expect(text((await client.get('a'))?.value)).toBe('3')
  })

  it('with a key that the cluster does not know is rejected with the reason', async () => {
    const cluster = await start({ clients: [signerOf(50)] })
    const known = clientOf(cluster, {
      pbft: { cluster: { clusterId: 'c', replicas: cluster.keys }, signer: signerOf(50) },
    })
    await known.put('a', '1')
    const stranger = clientOf(cluster)
    await expect(stranger.put('a', '2')).rejects.toMatchObject({ kind: 'NotPermitted' })
    expect(text((await known.get('a'))?.value)).toBe('1')
  })
})

describe('trust on first use', () => {
  it('accepts the keys that Q endpoints agree on, and reports it once', async () => {
    const cluster = await start()
    let said = 0
    const client = clientOf(cluster, { pbft: { onTrustOnFirstUse: () => void said++ } })
    cluster.node('n4').lie = 'wrong-keys-told'
    await client.put('a', '1')
    expect(text((await client.get('a'))?.value)).toBe('1')
    expect(said).toBe(1)
  })

  it('does not accept the keys of fewer', async () => {
    const cluster = await start()
    for (const name of ['n3', 'n4']) cluster.node(name).lie = 'wrong-keys-told'
    const client = clientOf(cluster, { pbft: {} })
    await expect(client.put('a', '1')).rejects.toThrow('not enough of the endpoints agree')
    const alone = clientOf(cluster, { pbft: {}, endpoints: [cluster.node('n4').endpoint] })
    await expect(alone.get('a')).rejects.toThrow(/too few were asked.*--cluster-file/)
  })

  it.each([{ failFast: true }, { commandTimeoutMs: 50 }])(
    'says that its endpoints are too few, with %j',
    async (options) => {
      const cluster = await start()
      const client = clientOf(cluster, { ...options, endpoints: cluster.endpoints.slice(0, 1) })
      for (const _ of [1, 2])
        await expect(client.put('a', '1')).rejects.toMatchObject({
          kind: 'Unavailable',
          message: 'too few endpoints: 2 replicas have to agree, and the client knows only 1',
        })
      const endpoints = cluster.endpoints.slice(0, 2)
      expect(await clientOf(cluster, { failFast: true, endpoints }).get('a')).toBeNull()
    },
  )

  it('does not accept a false answer if it has the cluster file but only one endpoint', async () => {
    const cluster = await start()
    cluster.node('n4').lie = 'wrong-result'
    const endpoints = [cluster.node('n4').endpoint]
    const client = clientOf(cluster, { endpoints, commandTimeoutMs: 500 })
    await expect(client.get('a')).rejects.toMatchObject({ kind: 'Unavailable' })
  })
})

describe('the client port of a replica', () => {
  it('rejects unsigned requests and those that were changed on the way', async () => {
    const cluster = await start()
    const raft = new Client({ endpoints: cluster.endpoints, commandTimeoutMs: 120_000 })
    closing.push(raft)
    await expect(raft.put('a', '1')).rejects.toThrow("needs its client's signature")
    const { signed } = cluster.nodes[0]!
    const request = { session: 0, seq: 3, ackedThrough: 0, command: new Uint8Array(0) }
    const [good] = signRequests(
      { suite: nodeSuite, signer: signerOf(60), clusterId: 'c', epoch: 0 },
      [request],
    )
    expect(signed.refusal(good!)).toBeNull()
    expect(signed.refusal({ ...good!, seq: 4 })).toContain('not valid')
  })

  it('distinguishes different requests with the same sequence number', async () => {
    const cluster = await start()
    const { signed, machine } = cluster.nodes[0]!
    const voiceOf = (n: number) => ({
      suite: nodeSuite,
      signer: signerOf(n),
      clusterId: 'c',
      epoch: 0,
    })
    const request = { session: 1, seq: 9, ackedThrough: 0, command: new Uint8Array(1) }
    const [alices] = signRequests(voiceOf(60), [request])
    const [bobs] = signRequests(voiceOf(61), [request])
    const heard: number[] = []
    const expected = signed.expect(alices!, {
      hear: ({ answers }) => heard.push(...answers.map(({ seq }) => seq)),
      answered: () => {},
    })
    signed.applied({ index: 1, time: 1, requests: [bobs!] }, [new Uint8Array(1)])
    await new Promise((done) => setImmediate(done))
    expect(heard).toEqual([])
    signed.applied({ index: 2, time: 1, requests: [alices!] }, [new Uint8Array(1)])
    expect(expected.callOff()).toBe(false)
    await new Promise((done) => setImmediate(done))
    expect(heard).toEqual([9])
    expect(machine.appliedIndex).toBe(0)
  })
})

describe('a rejected upgrade', () => {
  async function rejecting(reason: string, names: readonly string[]): Promise<FakePbft> {
    const cluster = await start()
    const machineRefusal = (_: boolean, { enables }: { enables?: boolean }) =>
      enables === true ? reason : null
    for (const name of names) Object.assign(cluster.node(name), { machineRefusal })
    return cluster
  }
  const ALL = ['n1', 'n2', 'n3', 'n4']

  it('is not permitted, and has no effect, if all replicas deny it', async () => {
    const client = clientOf(await rejecting(AUTH_ERRORS.denied.message, ALL))
    await expect(client.enable(['users'])).rejects.toMatchObject({
      kind: 'NotPermitted',
      mayHaveEffect: false,
    })
  })

  it('succeeds if only lagging replicas deny it', async () => {
    const cluster = await rejecting(AUTH_ERRORS.denied.message, ['n1', 'n2'])
    const order = cluster.order.bind(cluster)
    cluster.order = (request) => void setTimeout(order, 100, request)
    await clientOf(cluster).enable(['users'])
  })

  it('fails no other call of the client', async () => {
    const cluster = await rejecting('n4 runs an earlier release', ALL)
    const client = clientOf(cluster)
    await client.put('a', '1')
    cluster.node('n1').lie = 'drops'
    const put = client.put('b', '2')
    await expect(client.enable(['users'])).rejects.toThrow('n4 runs an earlier release')
    cluster.node('n1').lie = 'none'
    // Skip the 15 s after which the client resends a request that has no response.
    const now = performance.now.bind(performance)
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + 15_000)
    closing.push({ close: () => clock.mockRestore() })
    await put
  })
})
