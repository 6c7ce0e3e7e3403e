/** Reports a PBFT replica that has started a view change that the others have not joined. */

import { problem } from '../../diagnostics/problems.js'
import type { Problem } from '../../gen/quorate/v1/quorate.js'
import type { Node } from '../node.js'

/** The election timeouts to wait before reporting, as a replica may enter a view slightly late. */
const GRACE = 2

export class LoneViewChangeDetector {
  #asked: { readonly view: number; readonly since: number } | null = null

  note(node: Node, now: number): void {
    const view = loneViewOf(node)
    if (view !== this.#asked?.view) this.#asked = view === null ? null : { view, since: now }
  }

  problems(node: Node): Problem[] {
    const { members, replica, life, config } = node
    const asked = this.#asked
    if (asked === null || asked.view !== loneViewOf(node)) return []
    if (life.clock.now() - asked.since < GRACE * config.timing.electionTimeoutMs) return []
    const member = members.nameOf(node.name)
    const primary = members.nameOf(replica.core?.leader ?? '')
    return [
      problem('replica-not-voting', {
        member,
        what: `${member} does not vote`,
        cause: `it has left the view of ${primary} alone, for example after a partition or a stall, and waits for view ${asked.view}`,
        next: `wait until the others change the view for it, or restart ${primary} to change it now`,
      }),
    ]
  }
}

/** Returns the view that this replica awaits while a quorum follows a primary, or null. */
function loneViewOf({ protocol, replica: { core } }: Node): number | null {
  if (core?.leader == null) return null
  const details = protocol.details()
  return details?.active === false && !details.mute ? core.term : null
}
