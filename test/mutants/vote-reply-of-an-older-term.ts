import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/step.ts',
  find: 'if (m.term < s.term) return answerLowerTerm(s, from, m, out)',
  replace: `if (m.term < s.term && m.type === 'RequestVoteReply')
    return Election.onRequestVoteReply(s, from, { ...m, term: s.term }, out)
  if (m.term < s.term) return answerLowerTerm(s, from, m, out)`,
  why: 'A vote from an earlier term counts in the current one, so there can be two leaders in a term (Xraft 33).',
  seed: 1,
  caughtBy: 'elected',
  needsFaults: true,
}
