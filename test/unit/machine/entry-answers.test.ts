import { expect, it } from 'vitest'
import { EMPTY } from '../../../src/base/bytes.js'
import { encodePut, encodeRange, putRequest, rangeRequest } from '../../../src/client/kv.js'
import type { Request } from '../../../src/consensus/contract.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import type { StateMachine } from '../../../src/machine/state-machine.js'

/** More than the largest single answer (ANSWER_BYTES_MAX). */
const ENOUGH = 512 * 1024 * 1024

it('limits the answers of an entry, however many of its requests read the whole store', {
  tags: 'slow',
}, () => {
  const machine = new SessionMachine(new KvMachine())
  let index = 0
  const apply = (requests: Request[]) => machine.applyEntry({ index: ++index, time: 1, requests })
  apply([{ session: 0, seq: 1, ackedThrough: 0, command: EMPTY }])
  for (let seq = 1; seq <= 16; seq++) {
    const command = encodePut(putRequest(`k${seq}`, 'x'.repeat(1_000_000)))
    apply([{ session: 1, seq, ackedThrough: seq - 1, command }])
  }
  const all = encodeRange(rangeRequest('k', { prefix: true }))
  // A batch may contain 1,024 requests: 16 GB on every replica, and again at each start.
  const reads = Array.from({ length: 48 }, (_, i): Request => {
    return { session: 1, seq: 100 + i, ackedThrough: 16, command: all, readOnly: true }
  })
  const bytes = apply(reads).reduce((sum, answer) => sum + answer.length, 0)
  expect(bytes).toBeLessThan(ENOUGH)
})

it.each<[unknown, string]>([
  ['text', 'its letters would become zeros'],
  [Float64Array.of(1.5), 'of a number one byte would be left'],
])('rejects a result that is not bytes, %s: %s', (result) => {
  const inner = { apply: () => result, query: () => result, hash: () => '' }
  const machine = new SessionMachine(inner as unknown as StateMachine)
  const apply = (request: Request, index: number) =>
    machine.applyEntry({ index, time: 1, requests: [request] })
  apply({ session: 0, seq: 1, ackedThrough: 0, command: EMPTY }, 1)
  const command = { session: 1, seq: 1, ackedThrough: 0, command: EMPTY }
  // The stored placeholder for an answer that is too large.
  expect(apply({ ...command, readOnly: true }, 2)).toEqual([Uint8Array.of(0)])
  expect(() => apply(command, 3)).toThrow('apply must return bytes')
})
