import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { Counter } from '../../../examples/counter/counter.js'
import { createNode, type QuorateNode } from '../../../src/index.js'
import { freePorts } from '../../support/ports.js'

const HOUR_MS = 3_600_000

/** Has something to expire at any time, so the leader's clock alone makes new entries. */
class Expiring extends Counter {
  readonly times: number[] = [0]

  advance({ time }: { readonly time: number }): void {
    if (time > this.#last) this.times.push(time)
  }

  nextDeadline(): number {
    return this.#last + 1
  }

  get #last(): number {
    return this.times.at(-1) ?? 0
  }
}

let dir = ''
let node: QuorateNode | null = null
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-clock-'))
})
afterEach(async () => {
  vi.useRealTimers()
  await node?.close()
  await rm(dir, { recursive: true, force: true })
})

it('agreed time goes on evenly when the clock of the machine is set back or forward', {
  tags: 'slow',
}, async () => {
  const [port] = await freePorts(1)
  const peers = { solo: `127.0.0.1:${port}` }
  const machine = new Expiring()
  const { times } = machine
  node = await createNode({ name: 'solo', dataDir: dir, listenPeer: peers.solo, peers, machine })
  const now = Date.now()
  vi.useFakeTimers({ toFake: ['Date'] })
  for (const hours of [0, -1, 24, -24]) {
    vi.setSystemTime(now + hours * HOUR_MS)
    const { length } = times
    await expect.poll(() => times.length).toBeGreaterThan(length + 1)
  }
  const [, first = 0] = times
  expect((times.at(-1) ?? 0) - first).toBeLessThan(HOUR_MS)
})
