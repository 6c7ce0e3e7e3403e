/** Bugs in the clients. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'client-deadline-told-as-failure': {
    file: 'consensus/client/step.ts',
    find: "operation.kind === 'query' || !mayBeAppended(operation)",
    replace: "operation.kind === 'query' || operation.attempt === null",
    why: 'A client reports a command as failed at its deadline, although an earlier attempt may still be executed.',
    caughtBy: { mode: 'raft' },
  },
  'client-follows-a-hint-as-new': {
    file: 'consensus/client/step.ts',
    find: `  operation.attempt = null
  if (!definite)`,
    replace: `  operation.attempt = null
  if (outcome.type === 'NotLeader') operation.seq = 0
  if (!definite)`,
    why: 'A client that is redirected to another leader sends its command under a new sequence number, so it can be executed twice.',
    caughtBy: { mode: 'raft' },
  },
  'client-repeats-unknown-writes': {
    file: 'consensus/client/retry.ts',
    find: "failure === 'Unknown' && repeat !== 'write'",
    replace: "failure === 'Unknown'",
    why: 'An etcd client repeats a write with an unknown outcome, so it can be executed twice.',
    caughtBy: {
      test: {
        file: 'client/lost-answers.test.ts',
        title: 'reports the true outcome of each write, whatever happens to it at three members',
      },
    },
  },
  'client-releases-the-next-holder': {
    file: 'client/etcd/wait-queue.ts',
    find: ' || isPassedOn()) return',
    replace: ') return',
    why: 'A repeated release deletes the key of the next holder with the same lease (this happened).',
    caughtBy: { test: { file: 'client/late-writes.test.ts', title: 'a repeated release' } },
  },
  'client-repeats-what-is-exhausted': {
    file: 'client/verdict.ts',
    find: "return REJECTIONS.has(code) ? 'Rejected' : null",
    replace: "return code === Code.RESOURCE_EXHAUSTED ? 'Overloaded' : null",
    why: 'A client treats every RESOURCE_EXHAUSTED as not executed, so a write whose answer was reset is executed twice (this happened).',
    caughtBy: {
      test: {
        file: 'client/lost-answers.test.ts',
        title: 'does not repeat a write if its answer is a RST_STREAM with code 11',
      },
    },
  },
  'client-retries-under-a-new-session': {
    file: 'consensus/client/step.ts',
    find: '  if (operation.seq === 0) {',
    replace: '  if (operation.seq === 0 || (c.session !== 0 && operation.session !== c.session)) {',
    why: 'A client repeats a command under another session than the first attempt, so it can be executed twice.',
    caughtBy: {
      mode: 'raft',
      rare: true,
      test: {
        file: 'client/core/client.test.ts',
        title: 'the acknowledgement of too many answers',
      },
    },
  },
  'client-retries-unknown-as-new': {
    file: 'consensus/client/step.ts',
    find: 'operation.unanswered++',
    replace: `operation.unanswered++
    operation.seq = 0`,
    why: 'A client that got no answer repeats its command under a new sequence number, so it can be executed twice.',
    caughtBy: { mode: 'raft' },
  },
  'client-takes-overloaded-for-unknown': {
    file: 'consensus/client/step.ts',
    find: "const definite = outcome.type !== 'Indeterminate'",
    replace: "const definite = outcome.type === 'NotLeader' || outcome.type === 'Unreachable'",
    why: 'A client reports a command as having an unknown outcome although every attempt was rejected.',
    caughtBy: { mode: 'raft' },
  },
  'client-takes-unknown-for-refused': {
    file: 'consensus/client/step.ts',
    find: "const definite = outcome.type !== 'Indeterminate'",
    replace: 'const definite = outcome.type.length > 0',
    why: 'A client treats an unanswered attempt as never appended, and reports a command as failed that may be executed.',
    caughtBy: { mode: 'raft' },
  },
  'ended-seqs-outlive-their-session': {
    file: 'consensus/client/session.ts',
    find: `  c.endedBeyond.clear()
`,
    replace: '',
    why: 'Sequence numbers that ended in a replaced session count as ended in the new one, so commands are acknowledged too early.',
    caughtBy: { mode: 'raft-small' },
  },
  'ends-in-the-next-session': {
    file: 'consensus/client/step.ts',
    find: '  if (operation.session !== 0 && operation.session === c.session) seqEnded(',
    replace: '  if (operation.session !== 0) seqEnded(',
    why: 'The end of a command in a replaced session acknowledges the same sequence number in the new one, where it is still in progress.',
    caughtBy: {
      mode: 'raft-small',
      rare: true,
      test: {
        file: 'client/core/client.test.ts',
        title: 'the acknowledgement of too many answers',
      },
    },
  },
  'pbft-client-believes-one': {
    file: 'consensus/client/pbft-step.ts',
    find: 'if (countOf(operation.answers, answer) <= c.faultyMax) return',
    replace: '',
    why: 'The client accepts the first reply instead of f+1 that agree, so one faulty replica can deceive it.',
    caughtBy: {
      mode: 'pbft',
      rare: true,
      test: { file: 'client/core/pbft.test.ts', title: 'need f+1 replicas that agree' },
    },
  },
  'pbft-replies-without-distinct-senders': {
    file: 'consensus/client/pbft-step.ts',
    find: 'operation.answers.set(replica, answer)',
    replace: `operation.answers.set(\`\${replica} \${operation.answers.size}\`, answer)`,
    why: 'The client counts replies instead of replicas, so one faulty replica can deceive it by repeating itself.',
    caughtBy: {
      test: {
        file: 'client/core/pbft.test.ts',
        title: '2: count each replica once, however often it answers',
      },
    },
    attack: { numbers: [2], defence: 'the client counts replicas, not replies' },
  },
  'client-keeps-a-replaced-mac-key': {
    file: 'consensus/authentication/request-macs.ts',
    find: 'now === undefined || !equalBytes(now.publicKey, publicKey)',
    replace: 'now === undefined',
    why: "A client keeps the secret that it shared with a replaced key, so the holder of that key still answers in the replica's name.",
    caughtBy: {
      test: { file: 'client/changed-replicas.test.ts', title: 'a replica that was replaced' },
    },
  },
  'client-keeps-a-removed-mac-key': {
    file: 'consensus/authentication/request-macs.ts',
    find: 'now === undefined || !equalBytes(now.publicKey, publicKey)',
    replace: 'now !== undefined && !equalBytes(now.publicKey, publicKey)',
    why: 'A client keeps the secret of a removed replica, which counts again when another replica gets that name.',
    caughtBy: {
      test: {
        file: 'client/changed-replicas.test.ts',
        title: 'a replica that was removed and added again',
      },
    },
  },
  'client-macs-stay-in-their-epoch': {
    file: 'client/pbft/connect-cluster.ts',
    find: '    macs.follow(newest)\n',
    replace: '',
    why: "A client follows a change of the replicas with its signatures' keys, but not with its MACs.",
    caughtBy: {
      test: { file: 'client/changed-replicas.test.ts', title: 'a replica that was replaced' },
    },
  },
  'client-macs-for-former-replicas': {
    file: 'consensus/authentication/request-macs.ts',
    find: '    this.#replicas = inMacOrder(replicas)\n',
    replace: '',
    why: 'A client derives its secrets from the former keys again after a change of the replicas.',
    caughtBy: {
      test: { file: 'client/changed-replicas.test.ts', title: 'a replica that was replaced' },
    },
  },
  'client-macs-ahead-of-the-replicas': {
    file: 'consensus/authentication/request-macs.ts',
    find: '    this.#bare = SIGNATURES_BEFORE_MACS\n',
    replace: '',
    why: 'A client sends MACs for the new replicas at once, and a replica that is behind rejects their number.',
    caughtBy: {
      test: { file: 'client/changed-replicas.test.ts', title: 'has not reached the new epoch' },
    },
  },
  'client-accepts-a-removed-signature': {
    file: 'consensus/authentication/keyring.ts',
    find: 'this.#replicas.at(replies.replica)',
    replace: 'this.#replicas.lastOf(replies.replica)',
    why: 'A client verifies replies with the last key of a replica that was removed.',
    caughtBy: {
      test: {
        file: 'client/changed-replicas.test.ts',
        title: 'a replica that was removed and added again',
      },
    },
  },
  'client-not-told-of-changed-keys': {
    file: 'client/pbft/connect-cluster.ts',
    find: 'changes.map(({ replica }) => replica)',
    replace: '[]',
    why: 'Replies that a replica gave with its former key still count towards f+1 in the next epoch.',
    caughtBy: {
      test: { file: 'client/changed-replicas.test.ts', title: 'a replica that was replaced' },
    },
  },
  'client-keeps-former-reads': {
    file: 'consensus/client/pbft-step.ts',
    find: '    operation.reads?.clear()\n',
    replace: '',
    why: 'Answers to a read from before a change of the replicas count towards the quorum after it.',
    caughtBy: {
      test: { file: 'client/core/pbft.test.ts', title: 'from before a change of the replicas' },
    },
  },
  'replica-seeks-its-mac-at-the-former-place': {
    file: 'consensus/authentication/client-keys.ts',
    find: '    this.#macs?.follow(replicas.newest)\n',
    replace: '',
    why: 'After a change of the replicas one looks for its MAC at its former place, and verifies every signature from then on.',
    caughtBy: {
      test: {
        file: 'client/changed-replicas.test.ts',
        title: 'whose place among the MACs has moved',
      },
    },
  },
}
