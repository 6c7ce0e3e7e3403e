/** The members keep a response until its client acknowledges it. */
import { expect, it } from 'vitest'
import { op } from '../../../../src/client/index.js'
import { played, sleep } from './client-scene.js'

const VALUE_BYTES = 110_000

it.each(['raft', 'pbft'] as const)(
  'a %s client that closes right after a large response leaves no copy of it',
  { tags: 'slow' },
  (protocol) =>
    played({ protocol, memoryBytes: 2 ** 30 }, async (scene) => {
      const client = await scene.client()
      await client.put('key', new Uint8Array(VALUE_BYTES))
      const success = [op.put('other', ''), ...Array.from({ length: 10 }, () => op.get('key'))]
      await client.txn({ compare: [], success, failure: [] })
      client.close()
      await sleep(500)
      for (const { node } of scene.cluster.members) {
        let bytes = 0
        for (const chunk of node!.replica.machine.snapshot()) bytes += chunk.length
        expect(bytes).toBeLessThan(2 * VALUE_BYTES)
      }
    }),
)
