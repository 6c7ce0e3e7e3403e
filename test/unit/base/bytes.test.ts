/** Numbers of eight bytes, as the log and the snapshots store them. */
import { expect, it } from 'vitest'
import { getUint64, setUint64 } from '../../../src/base/bytes.js'

it.each([0, 1, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 32 + 1, Number.MAX_SAFE_INTEGER])(
  'stores %d in little-endian order',
  (value) => {
    const view = new DataView(new ArrayBuffer(11))
    setUint64(view, 3, value)
    expect(view.getBigUint64(3, true)).toBe(BigInt(value))
    expect(getUint64(view, 3)).toBe(value)
  },
)
