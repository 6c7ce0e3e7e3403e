import fc from 'fast-check'
import { expect, onTestFinished, test, vi } from 'vitest'
import { crc32c, useCompiledCrc32c } from '../../../src/base/crc32c.js'
import { loadCrc32c } from '../../../src/node/host/checksums.js'

test('compiled code gives the checksums of JavaScript, for any seed and part', () => {
  onTestFinished(() => useCompiledCrc32c(null))
  const loaded = loadCrc32c()
  expect(loaded).not.toBeNull()
  const compiled = vi.fn(loaded!)
  const all = Uint8Array.from({ length: 70_000 }, (_, i) => (i * i) >> 3).subarray(3)
  const seeds = fc.integer({ min: -(2 ** 31), max: 2 ** 32 - 1 })
  const property = fc.property(seeds, fc.nat(100), fc.nat(69_000), (seed, from, length) => {
    useCompiledCrc32c(null)
    const expected = crc32c(all, seed, from, from + length)
    useCompiledCrc32c(compiled)
    expect(crc32c(all, seed, from, from + length)).toBe(expected)
  })
  fc.assert(property, { seed: 1, numRuns: 300 })
  expect(compiled).toHaveBeenCalled()
})
