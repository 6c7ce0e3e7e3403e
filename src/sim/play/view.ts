/** How the playground describes a protocol's core, messages and notes. */
import type { Core, Note, Request } from '../../consensus/contract.js'
import type { CoreScene } from './scene.js'

export interface MessageWords {
  readonly type: string
  readonly short: string
  readonly label: string
  /**
   * `routine` messages, such as heartbeats, are drawn but not listed. `detail` messages are listed,
   * but stepping skips them.
   */
  readonly weight: 'routine' | 'detail' | 'news'
}

export interface ProtocolView<M, R, C extends Core<M, R>> {
  core(core: C, nameOf: RequestLabeller): CoreScene
  message(message: M, nameOf: RequestLabeller): MessageWords
  note(note: Note): { readonly text: string; readonly rule: string; readonly isDetail: boolean }
}

/** Describes a client's request in a few letters. */
export type RequestLabeller = (request: Request) => string

export function labelOfRequests(requests: readonly Request[], nameOf: RequestLabeller): string {
  const [first] = requests
  if (first === undefined) return 'empty'
  return requests.length === 1 ? nameOf(first) : `${nameOf(first)} +${requests.length - 1}`
}
