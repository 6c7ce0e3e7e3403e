/** Reports costly requests that arrive faster than the node can serve them. */

import { problem } from '../../diagnostics/problems.js'
import type { Problem } from '../../gen/quorate/v1/quorate.js'
import type { Node } from '../node.js'

/**
 * How long an overload must last to be reported. A shorter one is a burst, such as the logins of
 * instances that start together.
 */
const LASTING_S = 15

export function overloadProblems({ requests, members, name }: Node, isPublic: boolean): Problem[] {
  const waiting = Object.values(requests.queues)
    .filter(({ busyMs }) => busyMs >= LASTING_S * 1_000)
    .flatMap((queue) => queue.requesters())
  if (waiting.length === 0) return []
  const member = members.nameOf(name)
  const calls = waiting.map(({ peer, path }) => ({
    host: peer.replace(/:\d+$/, ''),
    method: path ?? 'reads',
  }))
  const host = mostFrequent(calls.map((call) => call.host))
  const ofHost = calls.filter((call) => call.host === host)
  const method = mostFrequent(ofHost.map((call) => call.method))
  const cause = isPublic
    ? `${calls.length} requests are waiting, and the log of ${member} names the caller that was the busiest at first`
    : `the busiest caller is ${host}, with ${ofHost.length} of ${calls.length} waiting requests, mostly ${method}`
  return [
    problem('overloaded', {
      member,
      what: `costly requests to ${member} have been queueing for more than ${LASTING_S} s`,
      cause,
      next: 'make that caller read in pages, reuse its login and back off between retries, or give the node more CPU and memory',
    }),
  ]
}

/**
 * Reports a lasting queue of logins to a caller that has not logged in, such as `status` when its own
 * login times out in that queue. The report names no caller.
 */
export function loginOverloadProblems({ requests, members, name }: Node): Problem[] {
  if ((requests.queues.passwords?.busyMs ?? 0) < LASTING_S * 1_000) return []
  const member = members.nameOf(name)
  return [
    problem('overloaded', {
      member,
      what: `logins to ${member} have been queueing for more than ${LASTING_S} s`,
      cause: 'clients log in faster than the node can check their passwords',
      next: 'run quorate status with --dial-timeout 1m --command-timeout 1m to see the busiest caller',
    }),
  ]
}

function mostFrequent(values: readonly string[]): string {
  const counts = new Map<string, number>()
  for (const value of values) counts.set(value, (counts.get(value) ?? 0) + 1)
  return [...counts].reduce((most, one) => (one[1] > most[1] ? one : most))[0]
}
