/** However an answer is lost, no client executes a write twice, or reports an executed write as not executed. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { nextInt, seededRandom } from '../../../src/base/random.js'
import { exitCodeOf } from '../../../src/cli/errors.js'
import { Client, ClientError, EtcdClient, op } from '../../../src/client/index.js'
import { TxnRequest, TxnResponse } from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { SubmitCommandRequest, SubmitCommandResponse } from '../../../src/gen/quorate/v1/quorate.js'
import { AUTH_ERRORS } from '../../../src/machine/auth/errors.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import { Code } from '../../../src/rpc/status.js'
import { toRequest } from '../../../src/server/commands.js'
import { runHere } from '../cli/run.js'
import { type Fate, http, LOST, LossyServer, REFUSED, SERVED, status } from './lossy-server.js'

describe('an EtcdClient', () => {
  /** Number of writes by key. */
  const executed = new Map<string, number>()
  /** Like etcd, it executes whatever arrives. */
  const execute = (request: Buffer): Uint8Array => {
    const [first] = TxnRequest.decode(request).success
    const key = first?.request?.$case === 'requestPut' ? String(first.request.value.key) : ''
    executed.set(key, (executed.get(key) ?? 0) + 1)
    const header = { clusterId: '1', memberId: '1', revision: 2, raftTerm: 1 }
    return TxnResponse.encode({ header, succeeded: true, responses: [] }).finish()
  }
  const servers = [1, 2, 3].map(() => new LossyServer(execute))
  const [first] = servers as [LossyServer]
  /** `one` knows only the first server, `all` knows every server. */
  let one: EtcdClient
  let all: EtcdClient

  beforeAll(async () => {
    const endpoints = await Promise.all(servers.map((server) => server.listen()))
    one = new EtcdClient({ endpoints: endpoints.slice(0, 1), requestTimeoutMs: 300 })
    all = new EtcdClient({ endpoints, requestTimeoutMs: 300 })
  })

  afterAll(() => {
    for (const client of [one, all]) client.close()
    for (const server of servers) server.close()
  })

  /** Returns `ok` or the kind of the error, and how often the write was executed. */
  const write = async (client: EtcdClient, key: string): Promise<readonly [string, number]> => {
    const done = client.txn().success(op.put(key, '1')).commit()
    const outcome = await done.then(
      () => 'ok',
      (error: unknown) => (error instanceof ClientError ? error.kind : String(error)),
    )
    return [outcome, executed.get(key) ?? 0]
  }

  it.each(LOST)('does not repeat a write if its answer %s', async (how, fate) => {
    first.fates.push(fate)
    expect(await write(one, how)).toEqual(['Indeterminate', 1])
  })

  it.each([
    ['bcrypt: password length exceeds 72 bytes', 2],
    [AUTH_ERRORS.noPasswordUser.message, 6],
  ])('takes %j for a rejection, in spite of the code UNKNOWN', async (text, exitCode) => {
    first.fates.push({ executes: false, answer: status(Code.UNKNOWN, text) })
    const error = await one.userAdd('ann', 'password').catch(Object)
    expect(error).toMatchObject({ kind: 'InvalidRequest', mayHaveEffect: false })
    expect(exitCodeOf(error)).toBe(exitCode)
  })

  it("takes a proxy's status 413 for a rejection, and names it", async () => {
    first.fates.push({ executes: false, answer: http(413) })
    expect(await one.put('large', '').catch(Object)).toMatchObject({
      kind: 'InvalidRequest',
      mayHaveEffect: false,
      message: expect.stringContaining('413'),
    })
  })

  it.each(REFUSED)('repeats a write that was rejected by %s', async (how, fate) => {
    first.fates.push(fate)
    expect(await write(one, how)).toEqual(['ok', 1])
  })

  it('reports the true outcome of each write, whatever happens to it at three members', {
    tags: 'slow',
  }, async () => {
    const random = seededRandom(1)
    const pick = (fates: typeof LOST): Fate => fates[nextInt(random, 0, fates.length - 1)]![1]
    for (const { fates } of servers)
      for (let i = 0; i < 60; i++)
        fates.push([SERVED, pick(LOST), pick(REFUSED)][nextInt(random, 0, 2)]!)
    const seen = new Set<string>()
    for (let i = 0; i < 60; i++) {
      const [outcome, times] = await write(all, `k${i}`)
      seen.add(outcome)
      if (outcome === 'Indeterminate') expect(times).toBeLessThanOrEqual(1)
      else expect([outcome, times]).toEqual([outcome, outcome === 'ok' ? 1 : 0])
    }
    expect([...seen]).toEqual(expect.arrayContaining(['ok', 'Indeterminate']))
  })
})

describe('a Client, whose commands have sequence numbers', () => {
  const kv = new KvMachine()
  const machine = new SessionMachine(kv)
  let index = 0
  const server = new LossyServer((bytes) => {
    const { command } = SubmitCommandRequest.decode(bytes)
    const requests = command === undefined ? [] : [toRequest(command)]
    const [answer] = machine.applyEntry({ index: ++index, time: 0, requests })
    return SubmitCommandResponse.encode({ answer: answer! }).finish()
  })
  let client: Client

  beforeAll(async () => {
    client = new Client({ endpoints: [await server.listen()], attemptTimeoutMs: 50 })
    await client.put('first', '1')
  })

  afterAll(() => {
    client.close()
    server.close()
  })

  it.each([...LOST, ...REFUSED])('executes a command once if its answer %s', async (how, fate) => {
    const { revision } = kv
    server.fates.push(fate, fate)
    await client.put(how, '1')
    expect(kv.revision).toBe(revision + 1)
  })
})

it('the command line tries once and exits with code 4', async () => {
  const server = new LossyServer(() => new Uint8Array(0))
  server.fates.push(new Map(LOST).get('is a RST_STREAM with code 11')!)
  const ran = await runHere(['lease', 'grant', '60', '--endpoints', await server.listen()])
  server.close()
  expect(ran).toMatchObject({ code: 4, stdout: '', stderr: expect.stringContaining('unknown') })
  expect(server.requests).toBe(1)
})
