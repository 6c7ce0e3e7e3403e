/** Bugs in the clients. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'client-deadline-told-as-failure': {
    file: 'consensus/client/step.ts',
    find: "operation.kind === 'query' || (operation.unknown.length === 0 && operation.attempt === null)",
    replace: "operation.kind === 'query' || operation.attempt === null",
    why: 'A client reports a command as failed at its deadline, although an earlier attempt may still be executed.',
  },
  'client-follows-a-hint-as-new': {
    file: 'consensus/client/step.ts',
    find: `  operation.attempt = null
  if (!definite)`,
    replace: `  operation.attempt = null
  if (outcome.type === 'NotLeader') operation.seq = 0
  if (!definite)`,
    why: 'A client that is redirected to another leader sends its command under a new sequence number, so it can be executed twice.',
  },
  'client-repeats-unknown-writes': {
    file: 'consensus/client/retry.ts',
    find: "failure === 'Unknown' && repeat !== 'write'",
    replace: "failure === 'Unknown'",
    why: 'An etcd client repeats a write with an unknown outcome, so it can be executed twice.',
    killer: {
      file: 'client/lost-answers.test.ts',
      test: 'reports the true outcome of each write, whatever happens to it at three members',
    },
  },
  'client-repeats-what-is-exhausted': {
    file: 'client/verdict.ts',
    find: "return REJECTIONS.has(code) ? 'Rejected' : null",
    replace: "return code === Code.RESOURCE_EXHAUSTED ? 'Overloaded' : null",
    why: 'A client treats every RESOURCE_EXHAUSTED as not executed, so a write whose answer was reset is executed twice (this happened).',
    killer: {
      file: 'client/lost-answers.test.ts',
      test: 'does not repeat a write if its answer is a RST_STREAM with code 11',
    },
  },
  'client-retries-under-a-new-session': {
    file: 'consensus/client/step.ts',
    find: '  if (operation.seq === 0) {',
    replace: '  if (operation.seq === 0 || (c.session !== 0 && operation.session !== c.session)) {',
    why: 'A client repeats a command under another session than the first attempt, so it can be executed twice.',
  },
  'client-retries-unknown-as-new': {
    file: 'consensus/client/step.ts',
    find: 'operation.unanswered++',
    replace: `operation.unanswered++
    operation.seq = 0`,
    why: 'A client that got no answer repeats its command under a new sequence number, so it can be executed twice.',
  },
  'client-takes-overloaded-for-unknown': {
    file: 'consensus/client/step.ts',
    find: "const definite = outcome.type !== 'Indeterminate'",
    replace: "const definite = outcome.type === 'NotLeader' || outcome.type === 'Unreachable'",
    why: 'A client reports a command as having an unknown outcome although every attempt was rejected.',
  },
  'client-takes-unknown-for-refused': {
    file: 'consensus/client/step.ts',
    find: "const definite = outcome.type !== 'Indeterminate'",
    replace: 'const definite = outcome.type.length > 0',
    why: 'A client treats an unanswered attempt as never appended, and reports a command as failed that may be executed.',
  },
  'ended-seqs-outlive-their-session': {
    protocol: 'raft-small',
    file: 'consensus/client/session.ts',
    find: `  c.endedBeyond.clear()
`,
    replace: '',
    why: 'Sequence numbers that ended in a replaced session count as ended in the new one, so commands are acknowledged too early.',
  },
  'ends-in-the-next-session': {
    protocol: 'raft-small',
    file: 'consensus/client/step.ts',
    find: '  if (operation.session !== 0 && operation.session === c.session) seqEnded(',
    replace: '  if (operation.session !== 0) seqEnded(',
    why: 'The end of a command in a replaced session acknowledges the same sequence number in the new one, where it is still in progress.',
  },
  'pbft-client-believes-one': {
    protocol: 'pbft',
    file: 'consensus/client/pbft-step.ts',
    find: 'if (countOf(operation.answers, answer) <= c.faultyMax) return',
    replace: '',
    why: 'The client accepts the first reply instead of f+1 that agree, so one faulty replica can deceive it.',
  },
  'pbft-replies-without-distinct-senders': {
    protocol: 'pbft',
    file: 'consensus/client/pbft-step.ts',
    find: 'operation.answers.set(replica, answer)',
    replace: `operation.answers.set(\`\${replica} \${operation.answers.size}\`, answer)`,
    why: 'The client counts replies instead of replicas, so one faulty replica can deceive it by repeating itself.',
  },
}
