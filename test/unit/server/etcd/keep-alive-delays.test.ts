/** Which keep-alives wait for others. The clock is simulated, and a commit takes 1 ms. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import type {
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
} from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { KvMachine } from '../../../../src/machine/kv/kv-machine.js'
import type { ServerStream } from '../../../../src/rpc/types.js'
import type { EtcdBackend } from '../../../../src/server/etcd/backend.js'
import { Headers } from '../../../../src/server/etcd/header.js'
import { DELAY_MS } from '../../../../src/server/etcd/lease/keep-alive-delays.js'
import { KeepAlives, serveKeepAlives } from '../../../../src/server/etcd/lease/keep-alives.js'
import { command } from '../../machine/helpers.js'

const COMMIT_MS = 1

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

/** Renews a lease on a stream, and returns the response's TTL and how long it was delayed. */
type Renew = (id: string) => Promise<{ ttl: number; delayMs: number }>

function setup() {
  const kv = new KvMachine()
  let [index, commands, isStopped] = [0, 0, false]
  const apply = (bytes: Uint8Array) => kv.apply(bytes, { index: ++index, time: performance.now() })
  const submit: EtcdBackend['submit'] = async (bytes) => {
    commands++
    await sleep(COMMIT_MS)
    const context = { index: ++index, time: performance.now() }
    kv.advance(context)
    return { type: 'Result', result: kv.apply(bytes, context) }
  }
  const keepAlives = new KeepAlives({ submit } as EtcdBackend, (id) => kv.leaseLeftMs(id))
  const headers = new Headers({ cluster: '1', member: '2' }, () => 1)
  const open = (peer: string): Renew => {
    let send = (_: LeaseKeepAliveRequest): void => {}
    let receive = (_: LeaseKeepAliveResponse): void => {}
    const stream = {
      onMessage: (callback: typeof send) => {
        send = callback
      },
      write: (response: LeaseKeepAliveResponse) => receive(response),
      onEnd() {},
      onClose() {},
    } as unknown as ServerStream<LeaseKeepAliveRequest, LeaseKeepAliveResponse>
    serveKeepAlives(stream, keepAlives, headers, { peer, admit: () => null })
    return (ID) =>
      new Promise((resolve) => {
        const sentAt = performance.now()
        receive = ({ TTL }) =>
          resolve({ ttl: TTL, delayMs: performance.now() - sentAt - COMMIT_MS })
        send({ ID })
      })
  }
  let leases = 0
  const grant = (ttl: number): string => {
    apply(command.grant(String(++leases), ttl))
    return String(leases)
  }
  /** Starts clients that each renew a lease of 10 s three times per TTL. Returns their results. */
  const idleClients = (count: number, connections = count) => {
    const results: { ttl: number; delayMs: number }[] = []
    for (let i = 0; i < count; i++)
      void (async () => {
        const [id, renew] = [grant(10), open(`idle${i % connections}`)]
        await sleep((i * 3_333) / count)
        while (!isStopped) {
          void renew(id).then((result) => results.push(result))
          await sleep(3_333)
        }
      })()
    return results
  }
  const run = async (work: () => Promise<unknown>): Promise<void> => {
    const done = work()
    const stop = (): void => {
      isStopped = true
    }
    done.then(stop, stop)
    while (!isStopped) await vi.advanceTimersByTimeAsync(1_000)
    await done
  }
  return { kv, open, grant, idleClients, run, commands: () => commands }
}

it.each([400, 20])('joins the keep-alives of 400 idle clients on %i connections', async (count) => {
  const { idleClients, run, commands } = setup()
  const results = idleClients(400, count)
  await run(async () => {
    await sleep(3_400)
    const before = commands()
    await sleep(1_000)
    expect(commands() - before).toBeLessThanOrEqual(41)
  })
  expect(results.every(({ ttl, delayMs }) => ttl === 10 && delayMs <= DELAY_MS + 1)).toBe(true)
})

it.each([
  ['one stream', 1],
  ['a stream for each lease', 50],
  ['a new stream each time', 0],
  ['ten streams in turn', 10],
])('does not slow a caller that renews its leases one after another on %s', async (_, streams) => {
  const { open, grant, idleClients, run } = setup()
  idleClients(100)
  const ids = Array.from({ length: 50 }, () => grant(60))
  const opened = Array.from({ length: streams }, () => open('caller'))
  await run(async () => {
    for (let round = 0; round < 3; round++) {
      await sleep(3_300)
      const delays: number[] = []
      for (const [i, id] of ids.entries())
        delays.push((await (opened[i % streams] ?? open('caller'))(id)).delayMs)
      // Only the first keep-alive after the pause may wait.
      expect(delays.slice(1).filter((ms) => ms > 1)).toEqual([])
    }
  })
})

it.each([
  ['streams of one connection', () => 'caller'],
  ['connections', (i: number) => `caller${i}`],
])('does not slow a caller that works between renewals, and rotates ten %s', async (_, peerOf) => {
  const { open, grant, idleClients, run } = setup()
  idleClients(100)
  const streams = Array.from({ length: 10 }, (_, i) => open(peerOf(i)))
  const delays: number[] = []
  await run(async () => {
    await sleep(3_400)
    for (let round = 0; round < 5; round++)
      for (const renew of streams) {
        delays.push((await renew(grant(60))).delayMs)
        await sleep(5)
      }
  })
  expect(delays.filter((ms) => ms > 1)).toEqual([])
})

it('renews over 35 leases a second for a caller with an idle connection for each', async () => {
  const { open, grant, idleClients, run } = setup()
  idleClients(200)
  const leases = Array.from({ length: 35 }, (_, i) => ({ id: grant(60), renew: open(`own${i}`) }))
  await run(async () => {
    for (let round = 0; round < 2; round++) {
      const startedAt = performance.now()
      for (const { id, renew } of leases) await renew(id)
      expect(performance.now() - startedAt).toBeLessThan(1_000)
      await sleep(4_000)
    }
  })
})

it('does not delay a keep-alive if the time of the store is outdated', async () => {
  const { open, grant, run } = setup()
  const [id, renew] = [grant(5), open('caller')]
  await run(async () => {
    await renew(id)
    await sleep(4_990)
    expect((await renew(id)).ttl).toBe(5)
  })
})

it.each([
  [2, 667],
  [2, 1_990],
  [5, 4_990],
])('does not delay a lease of %i s that is renewed every %i ms', async (ttl, everyMs) => {
  const { open, grant, idleClients, run } = setup()
  idleClients(100)
  await run(async () => {
    await sleep(3_400)
    const [id, renew] = [grant(ttl), open('caller')]
    for (let i = 0; i < 4; i++) {
      await sleep(everyMs)
      const result = await renew(id)
      expect(result.ttl).toBe(ttl)
      expect(result.delayMs).toBeLessThanOrEqual(1)
    }
  })
})

it('responds to a delayed keep-alive only when the store has its full TTL', async () => {
  const { kv, open, grant, idleClients, run } = setup()
  idleClients(100)
  const [id, renew] = [grant(10), open('caller')]
  let delayedMs = 0
  await run(async () => {
    for (let i = 0; i < 4; i++) {
      delayedMs += (await renew(id)).delayMs
      expect(kv.leaseLeftMs(id)).toBe(10_000)
      await sleep(3_333)
    }
  })
  expect(delayedMs).toBeGreaterThan(10)
})
