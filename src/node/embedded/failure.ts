/** How a program learns why its node has stopped, if it does not listen. The process stays the program's. */
import type { Node } from '../node.js'

export function reportFailure({ members, name }: Node, failure: Error): void {
  const text = `the node ${members.nameOf(name)} has stopped, and nothing listens for 'failed': ${failure.message}`
  process.emitWarning(text, 'QuorateWarning')
}

/** Gives the error of a call the node's failure as its cause, if there is one. */
export function withFailure({ life }: Node, error: Error): Error {
  return life.failure === null ? error : Object.assign(error, { cause: life.failure })
}
