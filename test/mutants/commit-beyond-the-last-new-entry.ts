import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/follower-append.ts',
  find: `const lastNew = m.prev.index + m.entries.length
  commitTo(s, Math.min(m.leaderCommit, lastNew), out)`,
  replace: `const lastNew = m.prev.index + m.entries.length
  commitTo(s, Math.min(m.leaderCommit, Log.lastIndex(s.log)), out)`,
  why: 'A follower commits up to leaderCommit beyond the entries of the message, and so entries that the leader may not have (WRaft 118.2).',
  seed: 4,
  caughtBy: 'committed-entry',
  needsFaults: true,
}
