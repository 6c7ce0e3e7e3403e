import type { Network } from '../rpc/byte-stream.js'

/** Wraps `dial` so that its streams never keep the process alive, even with calls in flight. */
export function unrefNetwork(dial: Network['dial']): Pick<Network, 'dial'> {
  return {
    dial(target, onOpen) {
      const stream = dial(target, onOpen)
      stream.holdProcess(false)
      return Object.assign(stream, { holdProcess: () => {} })
    },
  }
}
