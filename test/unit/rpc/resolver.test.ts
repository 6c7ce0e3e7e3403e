import dns from 'node:dns'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { InquireRequest } from '../../../src/gen/quorate/peer/v1/peer.js'
import { linkCause } from '../../../src/node/status/link-causes.js'
import { connect } from '../../../src/rpc/channel.js'
import { HUNG_NAME_PAUSE_MS, Resolver } from '../../../src/rpc/resolver.js'
import { peer } from '../../../src/rpc/services.js'
import { dialSocket } from '../../../src/rpc/socket-stream.js'

const failure = (code: string) => Object.assign(new Error(code), { code })

describe('the resolver', () => {
  beforeEach(() => void vi.useFakeTimers())
  afterEach(() => void vi.useRealTimers())

  function started() {
    const asked: { host: string; answer(address: string): void; fail(code: string): void }[] = []
    const resolver = new Resolver(
      (host) =>
        new Promise((resolve, reject) => {
          const fail = (code: string) => reject(failure(code))
          asked.push({ host, answer: (address) => resolve([address]), fail })
        }),
    )
    const find = (host: string) =>
      resolver.find(host).then(
        ({ addresses, isStale }) => `${addresses}${isStale ? ', stale' : ''}`,
        (error) => error.code,
      )
    /** Ends the lookup of one call with an address or a code, after this time. */
    const findAfter = async (host: string, ms: number, end: string) => {
      const found = find(host)
      await vi.advanceTimersByTimeAsync(ms)
      asked.at(-1)![end.startsWith('E') ? 'fail' : 'answer'](end)
      await vi.advanceTimersByTimeAsync(0)
      return await found
    }
    return { resolver, asked, find, findAfter }
  }

  it('runs one lookup at a time for a name, and gives its answer to all callers', async () => {
    const { asked, find } = started()
    const found = [find('a'), find('b')]
    await vi.advanceTimersByTimeAsync(5_000)
    found.push(find('a'))
    expect(asked.map(({ host }) => host)).toEqual(['a', 'b'])
    for (const { host, answer } of asked) answer(`of ${host}`)
    expect(await Promise.all(found)).toEqual(['of a', 'of b', 'of a'])
  })

  it.each([
    ['takes a new address at once', 900, 'new', 'new', 'new, stale'],
    ['keeps a late answer for the next call', 1_100, 'new', 'old, stale', 'new, stale'],
    ['keeps the address if the server fails', 0, 'EAI_AGAIN', 'old, stale', 'old, stale'],
    ['forgets the address of a name that is gone', 0, 'ENOTFOUND', 'ENOTFOUND', 'EAI_AGAIN'],
    ['takes a late "not found" for a timeout', 30_000, 'ENOTFOUND', 'old, stale', 'old, stale'],
  ])('%s', async (_, ms, end, now, next) => {
    const { findAfter } = started()
    await findAfter('a', 0, 'old')
    expect(await findAfter('a', ms, end)).toBe(now)
    expect(await findAfter('a', 0, 'EAI_AGAIN')).toBe(next)
  })

  it('lets no caller wait for ever, and still keeps the answer', async () => {
    const { findAfter } = started()
    expect(await findAfter('a', 25_000, 'late')).toBe('EAI_AGAIN')
    expect(await findAfter('a', 25_000, 'later')).toBe('late, stale')
  })

  it('lets names that have hung take turns, and asks for others at once', async () => {
    const { asked, find, findAfter } = started()
    for (const host of ['a', 'b']) await findAfter(host, 10_000, 'EAI_AGAIN')
    await vi.advanceTimersByTimeAsync(HUNG_NAME_PAUSE_MS)
    asked.length = 0
    void find('a')
    expect([await find('b'), await findAfter('c', 0, 'of c')]).toEqual(['EAI_AGAIN', 'of c'])
    await vi.advanceTimersByTimeAsync(10_000)
    asked[0]!.fail('EAI_AGAIN')
    await vi.advanceTimersByTimeAsync(0)
    expect([await find('a'), await findAfter('b', 0, 'of b')]).toEqual(['EAI_AGAIN', 'of b'])
    expect(asked.map(({ host }) => host)).toEqual(['a', 'c', 'b'])
  })

  it('reports once that a name gets no answer in time, and when it does again', async () => {
    const { resolver, findAfter } = started()
    const heard: boolean[] = []
    resolver.follow((_, isSilent) => heard.push(isSilent))
    await findAfter('a', 0, 'ENOTFOUND')
    for (const ms of [0, 2_000, 2_000, 0, 0]) await findAfter('a', ms, 'address')
    expect(heard).toEqual([true, false])
  })

  it('forgets the name that was not used for the longest time', async () => {
    const { findAfter } = started()
    for (const host of ['a', 'b', 'a']) await findAfter(host, 0, 'old')
    for (let i = 0; i < 1_023; i++) await findAfter(`n${i}`, 0, 'other')
    expect(await findAfter('a', 0, 'EAI_AGAIN')).toBe('old, stale')
    expect(await findAfter('b', 0, 'EAI_AGAIN')).toBe('EAI_AGAIN')
  })
})

describe('a connection to a name', () => {
  /** The system gives these answers in turn, and none afterwards. */
  function answering(...answers: (string | Error)[]) {
    const spy = vi.spyOn(dns, 'lookup').mockImplementation(((
      _host: string,
      _options: object,
      done: (error: Error | null, all?: object[]) => void,
    ) => {
      const next = answers.shift()
      if (next instanceof Error) done(next)
      else if (next !== undefined) done(null, [{ address: next }])
    }) as never)
    onTestFinished(() => spy.mockRestore())
    return spy
  }

  async function call(endpoint: string, timeoutMs: number): Promise<string> {
    const channel = connect(endpoint)
    const error = await channel
      .unary(peer.inquire, InquireRequest.decode(new Uint8Array()), { timeoutMs })
      .catch((why) => why)
    channel.close()
    return error.message
  }

  it('names DNS in the error of a call that has waited for it', async () => {
    const spy = answering()
    for (let i = 0; i < 3; i++) expect(await call('hangs.test:1', 10)).toBe('DNS does not answer')
    expect(spy).toHaveBeenCalledOnce()
  })

  it('goes to the last address while DNS fails, and names DNS if nobody is there', async () => {
    const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const authority = `fails.test:${(server.address() as AddressInfo).port}`
    answering('127.0.0.1', failure('EAI_AGAIN'), failure('EAI_AGAIN'))
    for (let i = 0; i < 2; i++)
      await new Promise<void>((open, fail) =>
        dialSocket({ authority, tls: null }, open).onClose(fail),
      )
    await once(server.close(), 'close')
    const reason = await call(authority, 5_000)
    expect(reason).toBe('connection refused at its last address, and DNS does not answer')
    expect(
      linkCause({ reason, since: 0, isRefused: false, isAnnounced: false, breaks: 0 }),
    ).toMatchObject({
      cause: expect.stringContaining('DNS does not answer'),
      mayBeDown: true,
    })
  })
})
