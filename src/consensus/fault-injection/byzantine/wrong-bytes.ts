/** Replicas that follow the protocol, and change the data that they hand out. */
import type { Behaviour } from './faulty-replica.js'

/** It changes a byte in the parts of snapshots that others fetch. */
export const wrongParts = (): Behaviour => ({
  part: (part) => {
    const lie = new Uint8Array(part)
    const at = lie.length >> 1
    lie[at] = (lie[at] ?? 0) ^ 0x55
    return lie
  },
})

/** It works correctly, but sends wrong answers to clients. */
export const wrongReplies = (): Behaviour => ({
  answer: (answer) => {
    const lie = new Uint8Array(answer)
    const last = lie.length - 1
    lie[last] = (lie[last] ?? 0) ^ 1
    return lie
  },
})
