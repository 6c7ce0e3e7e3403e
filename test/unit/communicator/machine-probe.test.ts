/** The probe of a silent leader's machine: its times with a network of the test, and what real ports make of it. */
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { type AddressInfo, createServer, type ListenOptions, type Socket } from 'node:net'
import { networkInterfaces, tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { ByteStream, Target } from '../../../src/rpc/byte-stream.js'
import { Counters } from '../../../src/rpc/communicator/counters.js'
import { MachineProbe } from '../../../src/rpc/communicator/machine-probe.js'
import { dialSocket } from '../../../src/rpc/socket-stream.js'
import { lacks } from '../../support/facilities.js'

const TIMES = { waitMsMin: 100, pauseMs: 250 }

describe('a probe', () => {
  beforeEach(() => void vi.useFakeTimers())
  afterEach(() => void vi.useRealTimers())

  function staged(connectMs = 1) {
    const attempts: {
      target: Target
      open(): void
      fail(code: string): void
      isClosed: boolean
    }[] = []
    const dial = (target: Target, open: () => void) => {
      const attempt = { target, open, fail: (_: string) => {}, isClosed: false }
      attempts.push(attempt)
      const stream: Partial<ByteStream> = {
        holdProcess: () => {},
        onClose: (closed) => {
          attempt.fail = (code) => closed(Object.assign(new Error(code), { code }))
        },
        destroy: () => {
          attempt.isClosed = true
        },
      }
      return stream as ByteStream
    }
    const counters = new Counters()
    const machine = new MachineProbe({ dial, counters }, { authority: '[::1]:7', connectMs })
    const t = {
      ...{ attempts, counters, machine, bytes: 0, onLost: vi.fn() },
      probe: () => machine.probe(TIMES, () => t.bytes, t.onLost),
    }
    t.probe()
    return t
  }

  it('reports a machine that answers none of three attempts, and closes them', () => {
    const t = staged()
    vi.advanceTimersByTime(99)
    expect(t.onLost).not.toHaveBeenCalled()
    vi.advanceTimersByTime(10)
    expect(t.onLost).toHaveBeenCalledOnce()
    const closed = { target: { authority: '[::1]:7', tls: null }, isClosed: true }
    expect(t.attempts).toMatchObject([closed, closed, closed])
    expect(t.counters).toMatchObject({ probes: 1, probesUnanswered: 1 })
  })

  it.each([0, 1, 2])('is content with an answer to attempt %i', (number) => {
    const t = staged()
    vi.advanceTimersByTime(90)
    t.attempts[number]!.open()
    vi.advanceTimersByTime(1_000)
    expect(t.onLost).not.toHaveBeenCalled()
    expect(t.attempts.filter(({ isClosed }) => !isClosed)).toEqual([])
  })

  it.each([
    ['ECONNREFUSED', 0],
    ['EMFILE', 0],
    ['EADDRNOTAVAIL', 0],
    ['EHOSTUNREACH', 1],
    ['ENETUNREACH', 1],
  ])('whose attempt fails with %s reports %i lost machines', (code, count) => {
    const t = staged()
    t.attempts[0]!.fail(code)
    vi.advanceTimersByTime(1_000)
    expect(t.onLost).toHaveBeenCalledTimes(count)
  })

  it.each([
    [[150], 600],
    [[900, 50], 200],
    [[1, 700, 700], 100],
    [[1, 150, 700, 150], 600],
  ])('after round trips of %j ms waits for %i ms', ([connectMs, ...later], ms) => {
    const t = staged(connectMs)
    t.machine.close()
    for (const one of later) {
      vi.advanceTimersByTime(5_000)
      t.machine.measured(one)
    }
    t.probe()
    vi.advanceTimersByTime(ms - 1)
    expect(t.onLost).not.toHaveBeenCalled()
    vi.advanceTimersByTime(10)
    expect(t.onLost).toHaveBeenCalledOnce()
  })

  it('ends when a byte arrives from the peer', () => {
    const t = staged()
    vi.advanceTimersByTime(90)
    t.bytes++
    vi.advanceTimersByTime(1_000)
    expect(t.onLost).not.toHaveBeenCalled()
  })

  it('is void if its own process stood still, and the next one may begin at once', () => {
    const t = staged()
    vi.advanceTimersByTime(90)
    const now = performance.now.bind(performance)
    const late = vi.spyOn(performance, 'now').mockImplementation(() => now() + 60)
    vi.advanceTimersByTime(20)
    expect(t.onLost).not.toHaveBeenCalled()
    t.probe()
    vi.advanceTimersByTime(110)
    late.mockRestore()
    expect(t.onLost).toHaveBeenCalledOnce()
  })

  it('leaves four connections in the queue of a process that is blocked for a second', () => {
    const t = staged()
    for (let ms = 0; ms < 1_000; ms += 20) {
      t.attempts.at(-1)!.open()
      vi.advanceTimersByTime(20)
      t.probe()
    }
    expect(t.attempts).toHaveLength(4)
  })
})

describe('a dialled socket', () => {
  const hasIpv6 = Object.values(networkInterfaces())
    .flat()
    .some((one) => one?.address === '::1')

  async function dialled(where: ListenOptions, targetOf: (port: number) => Omit<Target, 'tls'>) {
    const server = createServer((socket) => socket.resume()).listen(where)
    await once(server, 'listening')
    const { port } = server.address() as AddressInfo
    const accepted = once(server, 'connection')
    const stream = await new Promise<ByteStream>((resolve) => {
      const made = dialSocket({ ...targetOf(port), tls: null }, () => resolve(made))
    })
    await accepted
    onTestFinished(() => {
      stream.destroy()
      server.close()
    })
    return { server, port, stream }
  }

  it.for([
    ['127.0.0.1', 'localhost', '127.0.0.1'],
    ['::1', '[::1]', '[::1]'],
  ] as const)(
    'at %s names the address that a probe reaches',
    async ([host, name, address], { skip }) => {
      if (host === '::1' && !hasIpv6) skip()
      const { server, port, stream } = await dialled({ host, port: 0 }, (port) => ({
        authority: `${name}:${port}`,
      }))
      expect(stream.reached?.authority).toBe(`${address}:${port}`)
      const machine = new MachineProbe(
        { dial: dialSocket, counters: new Counters() },
        stream.reached!,
      )
      machine.probe(
        { waitMsMin: 60_000, pauseMs: 0 },
        () => 0,
        () => {},
      )
      const [socket] = (await once(server, 'connection')) as [Socket]
      await once(socket, 'close')
      expect(socket.bytesRead).toBe(0)
    },
  )

  it.skipIf(lacks('Unix sockets'))('names no address if it is a Unix socket', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'quorate-probe-'))
    onTestFinished(() => rmSync(dir, { recursive: true }))
    const path = join(dir, 'socket')
    const { stream } = await dialled({ path }, () => ({ authority: 'localhost:0', path }))
    expect(stream.reached).toBeNull()
  })
})
