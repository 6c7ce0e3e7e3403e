/** Members of different releases compare hashes, so their values never change. */
import { expect, it } from 'vitest'
import { Hasher } from '../../../src/machine/hash.js'

const bytes = Uint8Array.from({ length: 1_100 }, (_, i) => i * 37 + 11)

it.each([
  [0, '1998489f87bfee16'],
  [7, '820a4fcd125ac9ad'],
  [8, 'df7215cc8231407b'],
  [127, '4446b36c238e7fdf'],
  [128, '1372ecefd21ca6a9'],
  [135, '0f2b42ef3cedd9d3'],
  [1_027, 'f11932f35559595d'],
])('hashes %i bytes to %s, wherever they are', (length, hex) => {
  const hash = (...span: [Uint8Array, number?, number?]) =>
    new Hasher()
      .begin(5)
      .bytes(...span)
      .finish()
      .hex()
  expect(hash(bytes, 3, 3 + length)).toBe(hex)
  expect(hash(bytes.subarray(3, 3 + length))).toBe(hex)
})
