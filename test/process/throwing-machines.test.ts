import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { Counter } from '../../examples/counter/counter.js'
import { createNode, type QuorateNode, type StateMachine } from '../../src/index.js'
import { freePorts } from '../support/ports.js'

/** Returns the errors that escaped from the node into the program, where they would end the process. */
async function escaping(work: () => Promise<void>): Promise<string[]> {
  const thrown: string[] = []
  const listeners = process.listeners('uncaughtException')
  process.removeAllListeners('uncaughtException')
  process.on('uncaughtException', (error) => thrown.push(error.message))
  try {
    await work()
  } finally {
    process.removeAllListeners('uncaughtException')
    for (const one of listeners) process.on('uncaughtException', one)
  }
  return thrown
}

async function withNode(machine: StateMachine, act: (node: QuorateNode) => Promise<void>) {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-embed-'))
  const [port] = await freePorts(1)
  const node = await createNode({
    name: 'solo',
    dataDir: dir,
    listenPeer: `127.0.0.1:${port}`,
    peers: { solo: `127.0.0.1:${port}` },
    machine,
    limits: { snapshotEntries: 10, keepEntries: 2 },
  })
  try {
    await expect.poll(() => node.status().role).toBe('leader')
    await act(node)
  } finally {
    await node.close()
    await rm(dir, { recursive: true, force: true })
  }
}

const ONE = Uint8Array.of(1)

it('a query that makes the machine throw is rejected, and the node keeps running', async () => {
  class Strict extends Counter {
    override query(query?: Uint8Array): Uint8Array {
      if (query?.length === 3) throw new Error('no such query')
      return super.query()
    }
  }
  const thrown = await escaping(() =>
    withNode(new Strict(), async (node) => {
      const asked = node.query(new Uint8Array(3)).then(
        () => 'answered',
        (error: Error) => error.message,
      )
      expect(await Promise.race([asked, sleep(20_000, 'silence', { ref: false })])).toBe(
        'no such query',
      )
    }),
  )
  expect(thrown).toEqual([])
})

it.each(['apply', 'snapshot', 'chunk', 'nextDeadline'])(
  'a machine that throws in its %s stops its node, but not the process',
  async (where) => {
    class Broken extends Counter {
      override apply(command: Uint8Array): Uint8Array {
        if (where === 'apply' && command.length === 2) throw new Error('broken')
        return super.apply(command)
      }
      nextDeadline(): null {
        if (where === 'nextDeadline' && this.hash() !== '0') throw new Error('broken')
        return null
      }
      override snapshot(): Iterable<Uint8Array> {
        if (where === 'snapshot') throw new Error('broken')
        const query = this.query()
        return (function* () {
          yield query
          if (where === 'chunk') throw new Error('broken')
        })()
      }
    }
    const thrown = await escaping(() =>
      withNode(new Broken(), async (node) => {
        const failed = new Promise<Error>((resolve) => node.on('failed', resolve))
        for (let i = 0; i < 20; i++) node.submit(ONE).catch(() => {})
        await sleep(100)
        for (let i = 0; i < 20; i++) await node.submit(ONE, { timeoutMs: 300 }).catch(() => {})
        node.submit(new Uint8Array(2)).catch(() => {})
        const end = await Promise.race([
          failed,
          sleep(20_000, new Error('it goes on'), { ref: false }),
        ])
        expect(end.message).toMatch(/broken/)
      }),
    )
    expect(thrown).toEqual([])
  },
)

/**
 * 1. A snapshot stores zeros instead of the text. 2. The log before it is deleted. 3. The next start has lost
 * the state.
 */
it('a machine whose snapshot yields text instead of bytes stops its node before the log is compacted', async () => {
  class Textual extends Counter {
    override snapshot(): Iterable<Uint8Array> {
      return ['25'] as unknown as Uint8Array[]
    }
  }
  await withNode(new Textual(), async (node) => {
    const failed = new Promise<Error>((resolve) => node.on('failed', resolve))
    for (let i = 0; i < 20; i++) await node.submit(ONE).catch(() => {})
    expect((await failed).message).toMatch('snapshot must return bytes')
  })
})
