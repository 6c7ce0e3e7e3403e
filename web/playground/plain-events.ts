/** Rewords the simulator's events for newcomers, and adds events that span several nodes. */
import type { LoggedEvent } from '../../src/sim/play/scene.js'

/** Matches a leader's start of streaming, which shows that a follower has acknowledged. */
const STREAMS = /^streams to (\S+) from (\d+) on$/
const PREPARE = /^receives from (\w+): Prepare, view (\d+): index (\d+), digest (\w+)$/

export function simplifyEvents(happenings: readonly LoggedEvent[]): LoggedEvent[] {
  /** The first vote for each index of a view. Null once a conflicting vote has been reported. */
  const votes = new Map<string, { from: string; digest: string } | null>()
  return happenings.flatMap((happening): LoggedEvent[] => {
    const [, peer, next] = STREAMS.exec(happening.text) ?? []
    if (peer !== undefined) {
      const text = `knows that ${peer} has its log up to entry ${Number(next) - 1}`
      return [{ ...happening, text, isDetail: false }]
    }
    const plain = { ...happening, text: happening.text.replace(/\bQ (?=\w)/, 'a quorum of ') }
    const [, from = '', view, index, digest] = PREPARE.exec(happening.text) ?? []
    if (digest === undefined) return [plain]
    const slot = `${index} in view ${view}`
    const first = votes.get(slot)
    if (first === undefined) votes.set(slot, { from, digest })
    if (first == null || first.digest === digest) return [plain]
    votes.set(slot, null)
    const text = `different batches at ${slot}: ${first.from} votes for ${first.digest}, ${from} for ${digest}`
    return [plain, { ...happening, kind: 'fault', node: null, text, isDetail: false }]
  })
}
