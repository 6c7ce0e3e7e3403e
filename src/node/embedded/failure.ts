/** Warns that a node failed while nothing listens for `failed`. The process is never exited. */
import type { Node } from '../node.js'

export function reportFailure({ members, name }: Node, failure: Error): void {
  const text = `the node ${members.nameOf(name)} has stopped, and nothing listens for 'failed': ${failure.message}`
  process.emitWarning(text, 'QuorateWarning')
}

/** Sets the node's failure, if any, as the cause of a call's error. */
export function withFailure({ life }: Node, error: Error): Error {
  return life.failure === null ? error : Object.assign(error, { cause: life.failure })
}
