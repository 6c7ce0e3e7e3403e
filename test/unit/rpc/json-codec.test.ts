import { setImmediate as turn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { RangeResponse } from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { etcdBindings } from '../../../src/rpc/http/bindings.js'
import { Code } from '../../../src/rpc/status.js'
import { b } from '../machine/helpers.js'

const range = etcdBindings().find(({ method }) => method === '/etcdserverpb.KV/Range')!.codec

it('rejects an answer whose JSON would not fit into memory before decoding it', async () => {
  const large = new Uint8Array(32 * 1024 * 1024 + 1)
  const refusal = expect.objectContaining({
    code: Code.RESOURCE_EXHAUSTED,
    message: expect.stringMatching(/too large for JSON.*set a limit, or use gRPC/),
  })
  expect(() => range.write(large)).toThrow(refusal)
  await expect(range.writeLong(large)).rejects.toThrow(refusal)
})

it('writes the same JSON in pieces', { tags: 'slow' }, async () => {
  const kv = (i: number) => ({
    key: b(`key ${i}`),
    value: b('"v"'.repeat(i % 7)),
    createRevision: i,
    modRevision: Number.MAX_SAFE_INTEGER,
    version: 1,
    lease: '-1',
  })
  const header = { clusterId: '1', memberId: '2', revision: 3, raftTerm: 4 }
  for (const items of [0, 1, 20_000]) {
    const kvs = Array.from({ length: items }, (_, i) => kv(i))
    for (const rest of [
      { more: true, count: 5 },
      { more: false, count: 0 },
    ]) {
      const message = RangeResponse.encode({ header, kvs, ...rest }).finish()
      let turns = 0
      let text: string | null = null
      void range.writeLong(message).then((written) => {
        text = Buffer.concat(written).toString()
      })
      // Other work continues meanwhile.
      for (; text === null; turns++) await turn()
      expect(text).toBe(range.write(message))
      expect(turns).toBeGreaterThanOrEqual(message.length / (128 * 1024))
    }
  }
  expect(Buffer.concat(await range.writeLong(new Uint8Array(0))).toString()).toBe('{}')
})
