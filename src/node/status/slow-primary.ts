/** Reports a PBFT primary that orders some requests while it lets others time out. */
import type { Problem } from '../../gen/quorate/v1/quorate.js'
import { problem } from '../../replica/problems.js'
import type { Node } from '../node.js'

/**
 * How long a slow primary stays reported. It is often replaced within seconds, which is too short
 * for an operator or a metrics scrape to notice.
 */
const REPORTED_MS = 120_000

export function slowPrimaryProblems({ protocol, members }: Node): Problem[] {
  const delay = protocol.lastDelay?.() ?? null
  if (delay === null || delay.agoMs >= REPORTED_MS) return []
  const member = members.nameOf(delay.primary)
  return [
    problem('slow-primary', {
      member,
      what: `${member} has delayed requests as primary`,
      cause: `in view ${delay.view} it ordered some requests while others passed the request timeout; it is overloaded or faulty`,
      next: `the replicas replace such a primary automatically. If only ${member} is reported, check its CPU, disk and uplink; if all are in turn, reduce the load`,
    }),
  ]
}
