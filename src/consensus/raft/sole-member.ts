/**
 * Recovery of a cluster that has lost its majority permanently: one surviving member continues
 * alone. No majority has agreed to this change, so the member forms a new cluster. Members of the
 * old one must never be connected to it.
 */
import type { Configuration, Member, Request } from '../contract.js'
import * as Log from './log.js'
import type { WalRecord } from './records.js'
import type { State } from './state.js'

/**
 * Returns the records after which this member is the only one. All entries of its log stay: any of
 * them may have been committed. The `requests` get an entry before the new configuration.
 */
export function soleMemberRecords(
  s: State,
  self: Member,
  requests: readonly Request[],
): WalRecord[] {
  const configuration: Configuration = {
    members: [self],
    voters: [self.id],
    votersOutgoing: [],
    learners: [],
    learnersNext: [],
    autoLeave: false,
  }
  const term = s.term + 1
  const index = Log.lastIndex(s.log) + 1
  const first = { index, term, time: s.agreedTime, requests, configuration: null, sizeBytes: 64 }
  const entries = [first, { ...first, index: index + 1, requests: [], configuration }]
  return [
    { type: 'HardState', term, votedFor: self.id },
    { type: 'Append', entries },
  ]
}
