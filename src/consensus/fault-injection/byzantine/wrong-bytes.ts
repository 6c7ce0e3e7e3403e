/** Faulty replicas that follow the protocol, but corrupt the data that they serve. */
import type { Behaviour } from './faulty-replica.js'

/** Changes a byte in each snapshot part that others fetch. */
export const wrongParts = (): Behaviour => ({
  part: (part) => {
    const lie = new Uint8Array(part)
    const at = lie.length >> 1
    lie[at] = (lie[at] ?? 0) ^ 0x55
    return lie
  },
})

/** Executes correctly, but sends wrong replies to clients. */
export const wrongReplies = (): Behaviour => ({
  answer: (answer) => {
    const lie = new Uint8Array(answer)
    const last = lie.length - 1
    lie[last] = (lie[last] ?? 0) ^ 1
    return lie
  },
})
