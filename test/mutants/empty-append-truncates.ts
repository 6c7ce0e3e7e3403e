import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/follower-append.ts',
  find: `  appendFromLeader(s, m, out)
`,
  replace: `  if (m.entries.length === 0 && m.prev.index >= s.commitIndex) {
    Log.truncate(s.log, m.prev.index)
    s.durableIndex = Math.min(s.durableIndex, m.prev.index)
  }
  appendFromLeader(s, m, out)
`,
  why: "A late heartbeat truncates a follower's log where it ended when the heartbeat was sent (RaftOS 25).",
  seed: 1,
  caughtBy: 'liveness',
  needsFaults: false,
}
