/** A cheap checksum in place of SHA-256, which would take a tenth of a run's time. */
import { crc32c } from '../../base/crc32c.js'
import type { Hasher } from '../../base/sha256.js'

export class FakeHasher implements Hasher {
  #sum = 0

  update(bytes: Uint8Array): void {
    this.#sum = crc32c(bytes, this.#sum)
  }

  digest(): Uint8Array {
    const out = new Uint8Array(32)
    for (let i = 0; i < 4; i++) out[i] = this.#sum >>> (8 * i)
    return out
  }
}
