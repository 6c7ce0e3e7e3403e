import { inspect } from 'node:util'
import { deserialize, serialize } from 'node:v8'
import { describe, expect, it } from 'vitest'
import { createByteCopier } from '../../../src/base/program-bytes.js'

const PLAIN = new TextEncoder().encode('grüße')
const INDEXES = [undefined, Number.NaN, -Infinity, -9, -2, -0.5, 0, 1.5, 3, 7, 9, Infinity]

describe.each([
  { host: 'with Buffer', copy: createByteCopier(Buffer) },
  { host: 'without Buffer', copy: createByteCopier() },
])("a program's bytes on a host $host", ({ copy }) => {
  it('decode as UTF-8, and so do their parts', () => {
    const bytes = copy(PLAIN)
    expect(`${bytes} ${bytes.slice(2)} ${bytes.subarray(1).slice(0, 3)}`).toBe('grüße üße rü')
  })

  it.each(['slice', 'subarray'] as const)('have the %s of a Uint8Array', (method) => {
    const bytes = copy(PLAIN).subarray(1)
    for (const start of INDEXES)
      for (const end of INDEXES) {
        const part = bytes[method](start, end)
        expect([...part]).toEqual([...PLAIN.subarray(1)[method](start, end)])
        expect(part.buffer === bytes.buffer).toBe(method === 'subarray')
      }
  })
})

it("a program's bytes pass for a Buffer", () => {
  const [bytes, buffer] = [createByteCopier(Buffer)(PLAIN), Buffer.from(PLAIN)]
  expect(Buffer.isBuffer(bytes) && bytes.toString('hex')).toBe(buffer.toString('hex'))
  expect(inspect(bytes)).toBe(inspect(buffer))
  expect(deserialize(serialize(bytes))).toStrictEqual(buffer)
})

it('without Buffer, toString refuses an encoding that it lacks', () => {
  expect(() => (createByteCopier()(PLAIN) as Buffer).toString('hex')).toThrow('has no Buffer')
})
