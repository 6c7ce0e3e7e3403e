/**
 * Checks that a leader has the votes of a majority in its term (§5.2), counted from the messages
 * that the voters sent.
 */
import type { Index, NodeId } from '../../consensus/ids.js'
import { voterSets } from '../../consensus/quorum.js'
import type { Raft } from '../../consensus/raft/index.js'
import { check } from './violation.js'

export function checkElected(
  id: NodeId,
  core: Raft,
  voteOf: (voter: NodeId, term: number) => NodeId | undefined,
): void {
  const { term } = core.state
  for (const voters of voterSets(core.status().configuration)) {
    // Count the leader's own vote too, which no message carries.
    const given = voters.filter((voter) => voter === id || voteOf(voter, term) === id)
    check(
      2 * given.length > voters.length,
      'elected',
      () => `${id} leads term ${term} by the votes of ${given}, of ${voters.length}`,
    )
  }
}

/** Checks the log after an installed snapshot: terms never decrease. */
export function checkLogAfterSnapshot(id: NodeId, core: Raft): void {
  const { offset, entries } = core.state.log
  let term = offset.term
  let index: Index = offset.index
  for (const entry of entries) {
    index++
    check(
      entry.index === index && entry.term >= term,
      'behind-snapshot',
      () => `${id} keeps entry ${entry.index} of term ${entry.term} behind ${index - 1} of ${term}`,
    )
    term = entry.term
  }
}
