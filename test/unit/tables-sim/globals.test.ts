import { AsyncLocalStorage } from 'node:async_hooks'
import crypto, { randomBytes, randomInt, randomUUID } from 'node:crypto'
import fs from 'node:fs'
import net from 'node:net'
import timers from 'node:timers'
import promises, {
  setInterval as every,
  scheduler,
  setTimeout as sleep,
} from 'node:timers/promises'
import { promisify } from 'node:util'
import { describe, expect, it } from 'vitest'
import { failureOf, simulate } from './support.js'

const START = Date.UTC(2030, 0, 1)
const kept = { sleep: promises.setTimeout, setTimeout, setInterval, setImmediate }
const HOLDERS = [
  globalThis,
  Date,
  Date.prototype,
  Intl.DateTimeFormat.prototype,
  Math,
  performance,
  process,
  console,
  AbortSignal,
  crypto,
]
const MORE = [crypto.webcrypto, fs, fs.promises, timers, promises, scheduler, net.Socket.prototype]

function globals(): unknown[] {
  const functions = [...HOLDERS, ...MORE].flatMap((holder) =>
    Object.entries(Object.getOwnPropertyDescriptors(holder))
      .filter(([, { value }]) => typeof value === 'function')
      .map(([name, { value }]) => [name, value]),
  )
  const listeners = [
    process.listeners('uncaughtException'),
    process.listeners('unhandledRejection'),
  ]
  return [functions, listeners, sleep, randomUUID]
}

describe('time in a seed', () => {
  it.each<[string, (ms: number) => Promise<unknown>]>([
    ['setTimeout', (ms) => new Promise((done) => setTimeout(done, ms))],
    ['a promisified setTimeout', (ms) => promisify(setTimeout)(ms)],
    ['setTimeout of node:timers/promises', (ms) => sleep(ms)],
    ['scheduler.wait', (ms) => scheduler.wait(ms)],
    ['setInterval of node:timers/promises', (ms) => every(ms)[Symbol.asyncIterator]().next()],
    [
      'AbortSignal.timeout',
      (ms) => sleep(2 * ms, 0, { signal: AbortSignal.timeout(ms) }).catch(() => {}),
    ],
    ['a promise timer that a module has kept', (ms) => kept.sleep(ms)],
    [
      'a setTimeout that a module has kept',
      (ms) => new Promise((done) => kept.setTimeout(done, ms)),
    ],
    [
      'a setInterval that a module has kept',
      (ms) =>
        new Promise<void>((done) => {
          let left = 4
          const timer = kept.setInterval(() => --left === 0 && done(clearInterval(timer)), ms / 4)
        }),
    ],
  ])('passes by %s, on all clocks alike', async (_, wait) => {
    const clocks = () => [
      Date.now(),
      Date.parse(new Date().toISOString()),
      performance.now(),
      Number(process.hrtime.bigint()) / 1e6,
    ]
    await simulate({
      async atEnd() {
        const before = clocks()
        await wait(400_000)
        await new Promise((done) => kept.setImmediate(done))
        expect(clocks().map((ms, at) => Math.round(ms - (before[at] ?? 0)))).toEqual(
          Array(4).fill(400_000),
        )
      },
    })
  })

  it('leaves the other forms of Date as they are', async () => {
    const [older, local] = [new Date(), new Date(2031, 5, 1, 8).getTime()]
    class Later extends Date {}
    const year = new Intl.DateTimeFormat('en', { year: 'numeric', timeZone: 'UTC' })
    await simulate({
      setup() {
        expect([Date.now(), new Date(2031, 5, 1, 8).getTime()]).toEqual([START, local])
        expect([older instanceof Date, new Later(5).getTime(), new Date(0).getTime()]).toEqual([
          true,
          5,
          0,
        ])
        expect([Date(), new Date().constructor]).toEqual([new Date(START).toString(), Date])
        expect([year.format(), year.format(0), year.formatToParts()[0]?.value]).toEqual([
          '2030',
          '1970',
          '2030',
        ])
      },
    })
    await simulate({ startAt: older, setup: () => expect(new Date()).toEqual(older) })
  })

  it('clears and refreshes timers, and keeps the context of their creator', async () => {
    const [storage, fired] = [new AsyncLocalStorage<string>(), new Set<unknown>()]
    await simulate({
      async atEnd() {
        clearTimeout(setTimeout(() => fired.add('object'), 5))
        clearTimeout(Number(setTimeout(() => fired.add('number'), 5)))
        const from = performance.now()
        const note = () => fired.add(`${storage.getStore()} at ${performance.now() - from}`)
        const timer = storage.run('request', () => setTimeout(note, 10))
        await sleep(5)
        timer.refresh()
        await sleep(100)
      },
    })
    expect([...fired]).toEqual(['request at 15'])
  })
})

it('random numbers follow from the seed', async () => {
  const drawn = async (seed: number) => {
    let all: unknown[] = []
    const setup = () => {
      const web = [
        globalThis.crypto.randomUUID(),
        crypto.getRandomValues(new Uint32Array(2)).join(),
      ]
      all = [
        ...web,
        Math.random(),
        randomUUID(),
        randomInt(2 ** 40),
        randomBytes(8).toString('hex'),
      ]
    }
    await simulate({ seed, setup })
    return all
  }
  const [first, again, other] = [await drawn(1), await drawn(1), await drawn(2)]
  expect(again).toEqual(first)
  expect(other.filter((one) => first.includes(one))).toEqual([])
  expect(first[0]).toMatch(/^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/)
})

describe("the test's globals", () => {
  it('are as before after a pass and after a failure', async () => {
    await simulate({})
    const before = globals()
    await simulate({})
    await failureOf(simulate({ atEnd: () => false }))
    await failureOf(simulate({ atEnd: () => fs.promises.stat('.') }))
    expect(globals()).toEqual(before)
    expect(sleep).toBe(kept.sleep)
  })

  it('are never seen replaced by a concurrent test or simulation', async () => {
    const [real, seen] = [Date.now, new Set<unknown>()]
    let looks = 0
    const timer = setInterval(() => (looks += seen.add(Date.now).size), 1)
    const alone = await simulate({ seeds: 3 })
    const together = await Promise.all([simulate({ seeds: 3 }), simulate({ seeds: 3 })])
    clearInterval(timer)
    expect([together, [...seen], looks > 0]).toEqual([[alone, alone], [real], true])
  })
})
