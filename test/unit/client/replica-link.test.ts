import { expect, test } from 'vitest'
import { Liveness } from '../../../src/client/liveness.js'
import { ReplicaLink, type StreamLoss } from '../../../src/client/pbft/link.js'
import { Code, RpcError } from '../../../src/rpc/status.js'
import type { Channel } from '../../../src/rpc/types.js'

const request = { session: 0, seq: 1, ackedThrough: 0, command: new Uint8Array(0) }

test.each([
  [Code.UNAVAILABLE, 'connection refused', false],
  [Code.PERMISSION_DENIED, 'no client of this cluster', true],
])(
  'after code %i a request that follows immediately gets the same reason again',
  async (code, why, denied) => {
    const losses: StreamLoss[] = []
    const lost: (() => void)[] = []
    const unary = () => Promise.reject(new RpcError(code, why))
    const link = new ReplicaLink('127.0.0.1:1', { unary } as unknown as Channel, 1_000, {
      liveness: new Liveness(() => expect.unreachable()),
      expected: null,
      key: new Uint8Array(32),
      learn: () => {},
      proof: () => new Uint8Array(0),
      answered() {},
      refused() {},
      up() {},
      lost(_link, loss) {
        losses.push(loss)
        lost.shift()?.()
      },
    })
    for (let i = 0; i < 2; i++) {
      const told = new Promise<void>((resolve) => lost.push(resolve))
      link.send(request)
      await told
    }
    expect(losses).toEqual([
      { why, denied, unsent: [request] },
      { why, denied, unsent: [request] },
    ])
  },
)
