/** Wrong parts of snapshots, for the simulator and for a real node with fault injection. */
import { nextInt, type RandomState } from '../../../base/random.js'

/** Corrupts a snapshot part. Returns null to send no response. */
export type PartCorruption = (
  part: Uint8Array | null,
  random: RandomState,
) => { readonly part: Uint8Array | null } | null

/** Corrupts each response in a randomly chosen way. */
export const corruptPart: PartCorruption = (part, random) => {
  const at = nextInt(random, 0, Math.max(0, (part?.length ?? 0) - 1))
  switch (nextInt(random, 0, 5)) {
    case 0:
      return null
    case 1:
      return { part: null }
    case 2:
      return { part: part?.subarray(0, at) ?? null }
    case 3:
      return { part: new Uint8Array(part?.length ?? 1) }
    default:
      // Flip a single bit, which is the hardest corruption to detect.
      return { part: part?.with(at, (part[at] ?? 0) ^ (1 << nextInt(random, 0, 7))) ?? null }
  }
}
