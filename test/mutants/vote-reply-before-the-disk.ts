import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/messages.ts',
  find: "RequestVoteReply: 'durable',",
  replace: "RequestVoteReply: 'none',",
  why: 'A vote is sent before it is on disk, so after a power loss the node can vote again in the same term.',
  seed: 8,
  caughtBy: 'durable-term',
  needsFaults: true,
}
