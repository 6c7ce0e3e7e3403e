import { AsyncLocalStorage } from 'node:async_hooks'
import { execFile } from 'node:child_process'
import { createHash, scrypt } from 'node:crypto'
import { once } from 'node:events'
import fs from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { setTimeout as sleep, setImmediate as turn } from 'node:timers/promises'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { failureOf, type Options, only, simulate } from './support.js'

const never = () => new Promise<never>(() => {})
const keptStat = fs.promises.stat
const keptNow = Date.now
const PAGE = new Uint8Array(32 * 1_024)

describe('real I/O', () => {
  it.each<[string, () => unknown]>([
    ['calls readFile of node:fs/promises', () => fs.promises.readFile(import.meta.filename)],
    ['calls stat of node:fs', () => fs.stat('.', () => {})],
    ['calls write of node:fs', () => fs.write(2, '', () => {})],
    ['uses a file', () => keptStat('.')],
    ['listens on a port', () => createServer().listen(0, '127.0.0.1')],
    ['starts a process', () => execFile(process.execPath, ['--version'])],
    ['waits for a thread in crypto.scrypt', () => scrypt('a', 'b', 8, () => {})],
    [
      'waits for a thread in crypto.subtle.digest',
      () => crypto.subtle.digest('SHA-256', Buffer.of()),
    ],
  ])('fails a program that %s, even if it catches the error', async (what, use) => {
    const instance = async () => {
      await (async () => use())().catch(() => {})
      return { add: async () => {} }
    }
    const { reason, message, cause } = await failureOf(simulate({ instance }))
    expect(reason).toBe('RealIO')
    expect(message).toContain(`seed 1: instance 1 ${what}, which cannot happen in simulated time.`)
    expect(cause).toBeInstanceOf(Error)
  })

  it('never reaches a server', async () => {
    const received: string[] = []
    const server = createServer((socket) => socket.on('data', (data) => received.push(`${data}`)))
    onTestFinished(() => void server.close())
    const { port } = (await once(server.listen(0, '127.0.0.1'), 'listening').then(() =>
      server.address(),
    )) as AddressInfo
    const open = connect(port, '127.0.0.1')
    await once(open, 'connect')
    for (const [what, atEnd] of Object.entries({
      'calls fetch': () => fetch(`http://127.0.0.1:${port}`),
      'opens a connection': () => connect(port, '127.0.0.1').write('new'),
      'writes to a connection': () => open.write('open'),
    }))
      expect((await failureOf(simulate({ atEnd }))).message).toContain(`atEnd ${what}`)
    await once(open.end('after').resume(), 'close')
    expect(received).toEqual(['after'])
  })
})

describe('a program that is not deterministic', () => {
  const storing = (next: () => number): Options => ({
    instance: (db) => ({ add: () => db.write(({ rows }) => rows.set('n', next())) }),
  })
  let count = 0

  it.each([
    ['a variable of a module', () => count++],
    ['a clock that it has kept', () => keptNow() + count++],
  ])('by %s is shown its first difference', async (_, next) => {
    const { reason, message } = await failureOf(simulate(storing(next)))
    expect(reason).toBe('NotDeterministic')
    expect(message).toMatch(
      /not deterministic.*\n +first: .*rows 'n' = \d+\n +second: .*rows 'n' = \d+/,
    )
  })

  it('is also told what has failed', async () => {
    const { reason, message } = await failureOf(
      simulate({ ...storing(() => count++), atEnd: () => false }),
    )
    expect([reason, message]).toEqual([
      'NotDeterministic',
      expect.stringContaining('`atEnd` has returned false'),
    ])
  })

  it('runs with `deterministic: false`', async () => {
    expect((await simulate({ ...storing(() => count++), deterministic: false })).calls).toBe(2)
  })
})

describe('a program that never ends', () => {
  it.each<[string, Options]>([
    ['`outside` has not returned', { outside: never as never }],
    ['`setup` has not returned', { setup: never }],
    ['`instance` has not returned on instance 1', { instance: never }],
    ['client 1 has not ended', { client: never }],
    ['add() on instance', { instance: () => ({ add: never }), faults: only('clocks') }],
    ['`atEnd` has not returned', { atEnd: never }],
    [
      "the handler of job jobs 'a' has not ended",
      {
        instance(db) {
          db.work('jobs', never, { claimMs: 300_000 })
          return { add: () => db.write(({ jobs }) => void jobs.add('', { id: 'a' })) }
        },
        clients: 1,
        faults: only('clocks'),
      },
    ],
  ])('by a promise is told that %s', async (what, options) => {
    const { reason, message } = await failureOf(simulate(options))
    expect([reason, message]).toEqual(['NeverEnds', expect.stringContaining(`seed 1: ${what}`)])
    expect(message).toContain('a promise that never settles')
  })

  it('by a busy loop that ignores its signal is not given ten minutes', {
    tags: 'slow',
  }, async () => {
    const instance = async () => {
      for (;;) await sleep(1)
    }
    const { message } = await failureOf(
      simulate({ instance, instances: 1, durationMs: 1_000, faults: only('clocks') }),
    )
    expect(message).toMatch(
      /has not returned on instance 1 within \d\d s .* has to end with `signal`/,
    )
  })

  it('is not one that has only had no CPU for a while', { tags: 'slow' }, async () => {
    const stalls = [60_000]
    const setup = () =>
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, stalls.pop() ?? 0)
    expect((await simulate({ setup })).calls).toBe(2)
  })

  it('is not reported inside the seed of a concurrent run', { tags: 'slow' }, async () => {
    const setup = async () => {
      for (;;) await null
    }
    const looping = failureOf(simulate({ setup })).then(() => Date.now)
    const [now] = await Promise.all([looping, simulate({}), simulate({})])
    expect(now).toBe(keptNow)
  })

  const tick = (): void => process.nextTick(tick)
  // Even the longer watchdogs of a busy machine end this chain before its limit of ticks.
  const slowTick = (): void => process.nextTick(slowTick, createHash('md5').update(PAGE).digest())
  it.for<[string, () => unknown]>([
    [
      'a synchronous loop',
      async () => {
        await sleep(1)
        for (const until = Date.now() + 1; Date.now() < until;);
      },
    ],
    [
      'a chain of promises',
      async () => {
        for (;;) await null
      },
    ],
    ['a chain of promises or ticks', () => new Promise(tick)],
    ['a chain of promises or ticks, and was stopped', () => new Promise(slowTick)],
    [
      'a loop that waits for no time',
      async () => {
        for (;;) await turn()
      },
    ],
  ])('is stopped in %s, and the process goes on', { tags: 'slow' }, async ([what, atEnd]) => {
    const { reason, message } = await failureOf(simulate({ atEnd }))
    expect([reason, message]).toEqual([
      'NeverEnds',
      expect.stringContaining(`atEnd never ends ${what}`),
    ])
    const storage = new AsyncLocalStorage<number>()
    expect(await storage.run(7, () => sleep(1).then(() => storage.getStore()))).toBe(7)
    expect((await simulate({})).commits).toBeGreaterThan(0)
  })
})

describe('a run that tests nothing', () => {
  const warnings = () => {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warn.mockRestore())
    return () => warn.mock.calls.map(([text]) => text)
  }

  it('fails if only the setup has committed', async () => {
    const run = simulate({
      seeds: 2,
      setup: (db) => db.write(({ rows }) => rows.set('n', 1)),
      client() {},
    })
    expect(await failureOf(run)).toMatchObject({
      reason: 'NothingTested',
      message: expect.stringContaining('no instance has committed anything in any of 2 seeds'),
    })
  })

  it('fails if no fault has struck', async () => {
    // Its only commit comes after the time of the faults.
    const instance: Options['instance'] = (db) => {
      void sleep(31_000).then(() => db.write(({ rows }) => rows.set('n', 1)))
      return { add: async () => {} }
    }
    const run = simulate({ seeds: 2, instance, client() {}, faults: only('lostAnswers') })
    expect((await failureOf(run)).message).toContain('no fault was injected in any of 2 seeds')
  })

  it('warns if all faults are turned off', async () => {
    const warned = warnings()
    await simulate({ faults: only('') })
    expect(warned()).toEqual(['simulateTables: all faults are turned off'])
  })

  const adding = (error?: Error): Options => ({
    clients: 1,
    instances: 1,
    faults: only('clocks'),
    instance(db) {
      if (error) db.work('jobs', () => Promise.reject(error), { backoffMs: 300_000 })
      return { add: () => db.write(({ jobs }) => void jobs.add('', { id: 'a' })) }
    },
  })

  it.each([
    ['keeps failing', new Error('status 500')],
    ['is due, and no worker has taken it', undefined],
  ])('warns once of a job that %s', async (what, error) => {
    const warned = warnings()
    await simulate(adding(error))
    expect(warned()).toEqual([`simulateTables: after the faults, a job of jobs ${what}`])
  })

  it('fails if a handler keeps throwing a TypeError', async () => {
    const { message } = await failureOf(simulate(adding(new TypeError('no function'))))
    expect(message).toContain("the handler of job jobs 'a' keeps throwing: no function")
  })
})

it.each<[object, string]>([
  [{ atend() {} }, 'has the unknown option "atend"'],
  [{ faults: { kill: false } }, 'faults has the unknown option "kill"'],
  [{ faults: { kills: 0 } }, 'kills must be true or false, got 0'],
  [{ instance: undefined }, 'instance must be a function, got undefined'],
  [{ outside: {} }, 'outside must be a function'],
  [{ seeds: 0 }, 'seeds must be an integer from 1'],
  [{ seed: '7' }, "seed must be an integer from 0 to 1000000000000000, got '7'"],
  [{ startAt: 'today' }, 'startAt must be a Date'],
  [{ deploy: {} }, 'deploy.instance must be a function'],
])('refuses the options %j', async (options, message) => {
  await expect(simulate(options)).rejects.toMatchObject({
    kind: 'Invalid',
    message: expect.stringContaining(message),
  })
})
