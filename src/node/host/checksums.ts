/** Loads a hardware-accelerated CRC-32C, which is three times as fast as the JavaScript one. */
import type { Crc32c } from '../../base/crc32c.js'
import { requireInstalled } from '../../os/package-files.js'

/** Loads the optional native CRC-32C. Returns null if it is not installed or not available here. */
export function loadCrc32c(): Crc32c | null {
  try {
    return (requireInstalled('@node-rs/crc32') as { crc32c: Crc32c }).crc32c
  } catch {
    return null
  }
}
