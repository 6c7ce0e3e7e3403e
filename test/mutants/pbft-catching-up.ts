/** Bugs in PBFT's checkpoints, recovery and epochs. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'epochs-end-forgotten': {
    file: 'consensus/pbft/recovery.ts',
    find: 'if (last !== undefined) detectEpochEnd(s, committedBatch(last)?.requests ?? [])\n',
    replace: '\n',
    why: 'A replica that restarts with the last state of an epoch forgets that the epoch has ended, and continues in it.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/epochs.test.ts',
        title: 'is ending again if the disk has lost the record of its end',
      },
    },
  },
  'epochs-proof-of-any-change': {
    file: 'consensus/pbft/epochs.ts',
    find: "return last.digest === lastDigest(s, proof) ? null : 'checkpoints of another change'",
    replace: 'return null',
    why: 'A replica that was away accepts a new epoch without comparing the proof, and so any key that a peer sends.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/epochs.test.ts',
        title: 'is entered by a replica that was away',
      },
      world: 'pbft/removing',
    },
  },
  'pbft-asked-in-vain-for-ever': {
    file: 'consensus/pbft/status.ts',
    find: '    s.askedInVainElapsed ??= 0',
    replace: '    s.servedFrom.clear()',
    why: 'Replicas with snapshots at different indices never write a common one, so a replica that is behind never gets a state.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/missing-state.test.ts',
        title: 'gets a state although each other replica has a snapshot of another index',
      },
    },
  },
  'pbft-asked-without-end': {
    file: 'consensus/pbft/status.ts',
    find: `  if (served + batches > Math.max(windowIndices, ANSWERS_MIN * catchUpBatchesMax)) return false
`,
    replace: `  if (served > Number.MAX_SAFE_INTEGER - windowIndices - ANSWERS_MIN * catchUpBatchesMax) return false
`,
    why: 'A replica answers repeated requests for batches without a limit, so a faulty peer can take all its time.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/catch-up.test.ts',
        title: '29: sends a window of batches per tick at most, whatever is requested',
      },
    },
    attack: { numbers: [29], defence: 'each peer gets at most one window of batches per tick' },
  },
  'pbft-catch-up-batch-not-compared': {
    file: 'consensus/pbft/status.ts',
    find: 'if (first === undefined || problem !== null || digestOf(s, m.batch) !== first.digest)',
    replace: 'if (first === undefined || problem !== null)',
    why: 'A replica that is behind executes any batch that arrives with valid commits, without comparing its digest.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/catch-up.test.ts',
        title: '20, 23: rejects a batch with the commits of another',
      },
      world: 'pbft/lying-backup',
    },
    attack: {
      numbers: [20, 23],
      defence: 'a replica that catches up compares each batch with its commits',
    },
  },
  'pbft-catch-up-without-certificate': {
    file: 'consensus/pbft/status.ts',
    find: 'const problem = commitsProblem(m.commits, certificateRulesAt(s, index))',
    replace:
      'const problem = m.commits.length > 0 ? null : commitsProblem(m.commits, certificateRulesAt(s, index))',
    why: 'A replica that is behind executes batches without checking their commit certificates.',
    caughtBy: {
      mode: 'pbft',
      rare: true,
      test: {
        file: 'consensus/pbft/catch-up.test.ts',
        title: 'only with the commits of Q distinct replicas',
      },
    },
  },
  'pbft-checkpoint-on-one-word': {
    file: 'consensus/pbft/checkpoint.ts',
    find: 'const certificate = agreeing(s, index, quorum(s.replicas.length))',
    replace: 'const certificate = agreeing(s, index, 1)',
    why: 'A checkpoint becomes stable with the statement of one replica instead of Q, so a faulty one can define the state.',
    caughtBy: {
      mode: 'pbft',
      test: {
        file: 'consensus/pbft/attacks-durability.test.ts',
        title: '14, 18: a restarted replica has its votes again, and h only with its certificate',
      },
      world: 'pbft/checkpoint',
    },
    attack: { numbers: [18], defence: 'h moves only with a certificate of Q checkpoints' },
  },
  'pbft-checkpoints-of-two-states': {
    file: 'consensus/pbft/checkpoint.ts',
    find: 'const group = byDigest.get(one.digest)',
    replace: 'const group = [...byDigest.values()][0]',
    why: 'Checkpoints with different digests are counted together, so a state can become stable that no quorum has.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-votes.test.ts',
        title: '19: checkpoints of two states are not added up',
      },
      world: 'pbft/checkpoint',
    },
    attack: { numbers: [19], defence: 'a CHECKPOINT counts only for its digest' },
  },
  'pbft-damage-forgets-promises': {
    file: 'consensus/pbft/recovery.ts',
    find: `    case 'Lost':
      s.mute = true
      return
`,
    replace: `    case 'Lost':
      return
`,
    why: 'A replica with a damaged log continues to vote, although it may have lost earlier votes that it now contradicts.',
    caughtBy: {
      mode: 'pbft',
      rare: true,
      test: { file: 'consensus/pbft/damaged-log.test.ts', title: 'neither proposes nor votes' },
    },
  },
  'pbft-fetched-state-not-restored': {
    file: 'consensus/pbft/state-transfer.ts',
    find: `  out.restore(s.snapshot)
`,
    replace: '',
    why: 'A fetched state is recorded, but not restored, so the machine continues with the old one.',
    caughtBy: { mode: 'pbft' },
  },
  'pbft-fetched-state-without-history': {
    file: 'consensus/pbft/state-transfer.ts',
    find: `  s.history = vote.history
`,
    replace: '',
    why: 'The history digest is not taken over with a fetched state, so later checkpoints differ from those of others.',
    caughtBy: { mode: 'pbft' },
  },
  'pbft-h-from-own-snapshot': {
    file: 'consensus/pbft/recovery.ts',
    find: `    case 'SnapshotInstalled':
      s.snapshot = record.snapshot
`,
    replace: `    case 'SnapshotInstalled':
      s.stable = { ...s.stable, index: record.snapshot.index }
      s.snapshot = record.snapshot
`,
    why: 'A restarted replica takes h from its own snapshot without a certificate of other replicas (Fabric moveWatermarks).',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-durability.test.ts',
        title: '14, 18: a restarted replica has its votes again, and h only with its certificate',
      },
    },
    attack: { numbers: [18], defence: "a replica's own snapshot does not move h" },
  },
  'pbft-left-view-forgotten': {
    file: 'consensus/pbft/recovery.ts',
    find: `      s.viewChange = record.viewChange
      return leaveFor(s, record.viewChange.view)
`,
    replace: `      s.viewChange = record.viewChange
      return
`,
    why: 'A restarted replica returns to a view that it had left, and can contradict its VIEW-CHANGE (Fabric 0.6).',
    caughtBy: {
      mode: 'pbft',
      test: {
        file: 'consensus/pbft/attacks-restart.test.ts',
        title: '13: a restarted replica does not return to a view that it left',
      },
    },
    attack: {
      numbers: [13],
      defence: 'a restarted replica does not return to a view that it left',
    },
  },
  'pbft-mute-votes-again': {
    file: 'consensus/pbft/status.ts',
    find: '  if (s.mute) return\n',
    replace: '',
    why: 'A replica that lost records repeats votes from the rest of its log, which may contradict lost ones.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/damaged-log.test.ts',
        title: 'a primary with a damaged log neither proposes nor votes, not even repeatedly',
      },
    },
  },
  'pbft-new-view-said-once': {
    file: 'consensus/pbft/status.ts',
    find: `  helpIntoView(s, from, m, out)
`,
    replace: '',
    why: 'VIEW-CHANGE and NEW-VIEW are sent only once, so a replica that missed them stays behind (sawtooth 90).',
    caughtBy: {
      test: {
        file: 'consensus/pbft/view-change.test.ts',
        title: '9: a replica that missed the NEW-VIEW gets it again',
      },
    },
    attack: { numbers: [9], defence: 'a replica that missed a NEW-VIEW gets it again' },
  },
  'pbft-old-certificates-kept': {
    file: 'consensus/pbft/checkpoint.ts',
    find: 'index <= s.stable.index || !isNewestAhead(s, index)',
    replace: 'index <= s.stable.index',
    why: 'Every checkpoint certificate that a replica receives is kept, so a faulty peer can use up its memory.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/stored-messages.test.ts',
        title: '25: keeps the newest of the certificates that it is shown',
      },
    },
    attack: { numbers: [25], defence: 'only the newest checkpoint certificate ahead is stored' },
  },
  'pbft-own-checkpoints-forgotten': {
    file: 'consensus/pbft/checkpoint.ts',
    find: '  if (sender === s.id) return\n',
    replace: '',
    why: 'A replica forgets the checkpoints that it has sent, so with f replicas down none becomes stable and the window stays full.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/restarted-primary.test.ts',
        title: 'a replica that executed far above its h still knows its own checkpoints',
      },
    },
    attack: { numbers: [], defence: 'a replica remembers the checkpoints that it has sent' },
  },
  'pbft-parts-by-any-name': {
    file: 'replica/state-transfer/plan.ts',
    find: `    if (nameOf(part, this.#newHasher) !== name) return false
`,
    replace: `    if (nameOf(part, this.#newHasher) === '') return false
`,
    why: 'A received part of a snapshot is not compared with its hash, so a faulty source can change the state (CometBFT ASA-2025-002).',
    caughtBy: {
      test: {
        file: 'consensus/pbft/state-transfer.test.ts',
        title: '22: with a wrong position or content are rejected, although the tree has both',
      },
    },
    attack: { numbers: [22], defence: 'a received part of a state must have the requested hash' },
  },
  'pbft-prepared-forgotten': {
    file: 'consensus/pbft/recovery.ts',
    find: `      slot.prepared = certificate
`,
    replace: '',
    why: 'A restarted replica forgets its prepared certificates, so a view change can lose a committed batch.',
    caughtBy: { mode: 'pbft' },
  },
  'pbft-restored-state-not-compared': {
    file: 'consensus/pbft/checkpoint.ts',
    find: 'if (digest !== s.stable.digest) diverge(s, at.index, out)',
    replace: 'if (digest !== s.stable.digest) {}',
    why: 'A restored state is not compared with the stable checkpoint, so a wrong one is noticed only at the next checkpoint.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/state-transfer.test.ts',
        title: 'with another digest is discarded',
      },
    },
  },
  'pbft-state-on-one-word': {
    file: 'consensus/pbft/snapshot.ts',
    find: 'const needed = weakQuorum(s.replicas.length)',
    replace: 'const needed = Math.min(1, weakQuorum(s.replicas.length))',
    why: 'A state is fetched on the statement of one replica instead of f+1, so a faulty one can define it.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/state-transfer.test.ts',
        title: "23: not on the statement of 'one replica alone'",
      },
    },
    attack: { numbers: [23], defence: 'a state is fetched only if f+1 replicas certify it' },
  },
  'pbft-status-believed': {
    file: 'consensus/pbft/status.ts',
    find: `  helpIntoView(s, from, m, out)
`,
    replace: `  s.lastExecuted = Math.max(s.lastExecuted, m.executed)
  helpIntoView(s, from, m, out)
`,
    why: 'A replica adopts the progress that a peer reports, and skips batches that it has not executed (CometBFT ASA-2025-001).',
    caughtBy: {
      test: {
        file: 'consensus/pbft/state-transfer.test.ts',
        title: "23: not because of a peer's status",
      },
      world: 'pbft/lying-successor',
    },
    attack: {
      numbers: [23],
      defence: 'a replica does not rely on the progress that one peer reports',
    },
  },
  'pbft-unbootable-in-a-view-change': {
    file: 'consensus/pbft/recovery.ts',
    find: `  for (const record of records) fold(s, record)
`,
    replace: `  for (const record of records) fold(s, record)
  if (!s.active && s.viewChange !== null) throw new Error('in the middle of a view change')
`,
    why: 'A replica that was stopped during a view change cannot start again (concord 639, 805).',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-durability.test.ts',
        title:
          '16: every prefix of the log gives a valid replica, before, in and after a view change',
      },
    },
    attack: { numbers: [16], defence: 'a replica can start from every prefix of its log' },
  },
  'pbft-vote-guard-not-consulted': {
    file: 'consensus/pbft/recovery.ts',
    find: `      slot.proposed = proposed
      // Skip the primary's own proposal, which is its vote. Recorded as a PREPARE, it would replace
      // an earlier PREPARE that is still needed.
      if (proposed.sender !== s.id) slot.preparedIn = proposed.view
`,
    replace: '',
    why: 'A restarted replica forgets the proposals that it had accepted, and votes for others (Fabric 0.6 recvPrePrepare).',
    caughtBy: {
      mode: 'pbft',
      test: {
        file: 'consensus/pbft/attacks-restart.test.ts',
        title: '13: a restarted backup keeps to what it prepared',
      },
    },
    attack: {
      numbers: [13],
      defence: 'a restarted replica votes only for the proposals that it had accepted',
    },
  },
  'pbft-commits-of-a-batch-not-compared': {
    file: 'consensus/pbft/proofs.ts',
    find: 'commits.every((c) => isSameSlot(c, first))',
    replace: 'commits.length > 0',
    why: 'COMMITs for different batches add up to the proof that one of them is committed.',
    caughtBy: { world: 'pbft/lying-primary' },
  },
  'pbft-checkpoint-signers-not-deduplicated': {
    file: 'consensus/pbft/proofs.ts',
    find: 'signersProblem(checkpoints, quorum(rules.replicas.length), rules)',
    replace: "checkpoints.length < quorum(rules.replicas.length) ? 'too few' : null",
    why: 'One replica that signs Q times proves a stable checkpoint.',
    caughtBy: { world: 'pbft/lying-successor' },
  },
  'pbft-checkpoint-signers-not-counted': {
    file: 'consensus/pbft/proofs.ts',
    find: 'signersProblem(checkpoints, quorum(rules.replicas.length), rules)',
    replace: 'signersProblem(checkpoints, 1, rules)',
    why: 'A single signature proves a stable checkpoint.',
    caughtBy: { world: 'pbft/lying-backup' },
  },
}
