/**
 * The extra time that a request or proposal gets because the primary's links are busy: what the bytes
 * that were executed since it came, and those in flight, take at the least bandwidth. It is bounded,
 * since a faulty primary can keep itself busy while it ignores a request.
 */

import type { Request } from '../../contract.js'
import { sizeOf } from '../../request-size.js'
import { batchAt } from '../slot.js'
import { type State, unexecuted } from '../state.js'
import { unanswered } from './quota.js'
import { largeBytesOf, ticksFor } from './size.js'

/**
 * The most request timeouts that small requests add. Each replica admits about one timeout of them
 * (replica/driver/admission.ts). A large request may take that long alone.
 */
const SMALL_TIMEOUTS_MAX = 3

/** The values of the state's `largeBytes` and `allBytes` when something began to wait. */
export interface WaitingSince {
  readonly since: number
  /** Absent for a proposal, which waits in no queue. */
  readonly allSince?: number | undefined
}

/** Returns a function that gives the extra ticks. It is valid until the state changes. */
export function allowanceOf(s: State): (waiting: WaitingSince) => number {
  const { options, largeBytes, allBytes = 0 } = s
  const asked = unanswered(s).map(({ request }) => request)
  const proposed = unexecuted(s).flatMap((slot) =>
    slot.proposed?.view === s.view ? (batchAt(slot, slot.proposed.digest)?.requests ?? []) : [],
  )
  const inFlight = (size: (request: Request) => number): number =>
    Math.max(...[asked, proposed].map((some) => some.reduce((sum, one) => sum + size(one), 0)))
  const large = largeBytes + inFlight((request) => largeBytesOf(request, options))
  const all = allBytes + inFlight(sizeOf)
  return ({ since, allSince = allBytes }) =>
    Math.max(
      Math.min(ticksFor(large - since), options.viewChangeTicksMax),
      Math.min(ticksFor(all - allSince), SMALL_TIMEOUTS_MAX * options.requestTicks),
    )
}
