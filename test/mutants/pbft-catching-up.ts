/** Bugs in PBFT's checkpoints, recovery and epochs. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'epochs-end-forgotten': {
    protocol: 'pbft-members',
    file: 'consensus/pbft/recovery.ts',
    find: 'if (last !== undefined) noteEnding(s, committedBatch(last)?.requests ?? [])\n',
    replace: '\n',
    why: 'A replica that restarts with the last state of an epoch forgets that the epoch has ended, and continues in it.',
    killer: {
      file: 'consensus/pbft/epochs.test.ts',
      test: 'is ending again if the disk has lost the record of its end',
    },
  },
  'epochs-proof-of-any-change': {
    protocol: 'pbft-members',
    file: 'consensus/pbft/epochs.ts',
    find: "return last.digest === lastDigest(s, proof) ? null : 'checkpoints of another change'",
    replace: 'return null',
    why: 'A replica that was away accepts a new epoch without comparing the proof, and so any key that a peer sends.',
    killer: {
      file: 'consensus/pbft/epochs.test.ts',
      test: 'is entered by a replica that was away',
    },
  },
  'pbft-asked-in-vain-for-ever': {
    protocol: 'pbft',
    file: 'consensus/pbft/status.ts',
    find: '    s.askedInVainElapsed ??= 0',
    replace: '    s.servedFrom.clear()',
    why: 'Replicas with snapshots at different indices never write a common one, so a replica that is behind never gets a state.',
    killer: {
      file: 'consensus/pbft/missing-state.test.ts',
      test: 'gets a state although each other replica has a snapshot of another index',
    },
  },
  'pbft-asked-without-end': {
    protocol: 'pbft',
    file: 'consensus/pbft/status.ts',
    find: `  if (served + batches > Math.max(windowIndices, ANSWERS_MIN * catchUpBatchesMax)) return false
`,
    replace: `  if (served > Number.MAX_SAFE_INTEGER - windowIndices - ANSWERS_MIN * catchUpBatchesMax) return false
`,
    why: 'A replica answers repeated requests for batches without a limit, so a faulty peer can take all its time.',
  },
  'pbft-catch-up-batch-not-compared': {
    protocol: 'pbft',
    file: 'consensus/pbft/status.ts',
    find: 'if (first === undefined || problem !== null || digestOf(s, m.batch) !== first.digest)',
    replace: 'if (first === undefined || problem !== null)',
    why: 'A replica that is behind executes any batch that arrives with valid commits, without comparing its digest.',
  },
  'pbft-catch-up-without-certificate': {
    protocol: 'pbft',
    file: 'consensus/pbft/status.ts',
    find: 'const problem = commitsProblem(m.commits, rulesAt(s, index))',
    replace:
      'const problem = m.commits.length > 0 ? null : commitsProblem(m.commits, rulesAt(s, index))',
    why: 'A replica that is behind executes batches without checking their commit certificates.',
  },
  'pbft-checkpoint-on-one-word': {
    protocol: 'pbft',
    file: 'consensus/pbft/checkpoint.ts',
    find: 'const certificate = agreeing(s, index, quorum(s.replicas.length))',
    replace: 'const certificate = agreeing(s, index, 1)',
    why: 'A checkpoint becomes stable with the statement of one replica instead of Q, so a faulty one can define the state.',
  },
  'pbft-checkpoints-of-two-states': {
    protocol: 'pbft',
    file: 'consensus/pbft/checkpoint.ts',
    find: 'const group = byDigest.get(one.digest)',
    replace: 'const group = [...byDigest.values()][0]',
    why: 'Checkpoints with different digests are counted together, so a state can become stable that no quorum has.',
  },
  'pbft-damage-forgets-promises': {
    protocol: 'pbft',
    file: 'consensus/pbft/recovery.ts',
    find: `    case 'Lost':
      s.mute = true
      return
`,
    replace: `    case 'Lost':
      return
`,
    why: 'A replica with a damaged log continues to vote, although it may have lost earlier votes that it now contradicts.',
  },
  'pbft-fetched-state-not-restored': {
    protocol: 'pbft',
    file: 'consensus/pbft/state-transfer.ts',
    find: `  out.restore(s.snapshot)
`,
    replace: '',
    why: 'A fetched state is recorded, but not restored, so the machine continues with the old one.',
  },
  'pbft-fetched-state-without-history': {
    protocol: 'pbft',
    file: 'consensus/pbft/state-transfer.ts',
    find: `  s.history = vote.history
`,
    replace: '',
    why: 'The history digest is not taken over with a fetched state, so later checkpoints differ from those of others.',
  },
  'pbft-h-from-own-snapshot': {
    protocol: 'pbft',
    file: 'consensus/pbft/recovery.ts',
    find: `    case 'SnapshotInstalled':
      s.snapshot = record.snapshot
`,
    replace: `    case 'SnapshotInstalled':
      s.stable = { ...s.stable, index: record.snapshot.index }
      s.snapshot = record.snapshot
`,
    why: 'A restarted replica takes h from its own snapshot without a certificate of other replicas (Fabric moveWatermarks).',
  },
  'pbft-left-view-forgotten': {
    protocol: 'pbft',
    file: 'consensus/pbft/recovery.ts',
    find: `      s.viewChange = record.viewChange
      return leaveFor(s, record.viewChange.view)
`,
    replace: `      s.viewChange = record.viewChange
      return
`,
    why: 'A restarted replica returns to a view that it had left, and can contradict its VIEW-CHANGE (Fabric 0.6).',
  },
  'pbft-mute-votes-again': {
    protocol: 'pbft',
    file: 'consensus/pbft/status.ts',
    find: '  if (s.mute) return\n',
    replace: '',
    why: 'A replica that lost records repeats votes from the rest of its log, which may contradict lost ones.',
    killer: {
      file: 'consensus/pbft/damaged-log.test.ts',
      test: 'a primary with a damaged log neither proposes nor votes, not even repeatedly',
    },
  },
  'pbft-new-view-said-once': {
    protocol: 'pbft',
    file: 'consensus/pbft/status.ts',
    find: `  helpIntoView(s, from, m, out)
`,
    replace: '',
    why: 'VIEW-CHANGE and NEW-VIEW are sent only once, so a replica that missed them stays behind (sawtooth 90).',
  },
  'pbft-old-certificates-kept': {
    protocol: 'pbft',
    file: 'consensus/pbft/checkpoint.ts',
    find: 'index <= s.stable.index || !isNewestAhead(s, index)',
    replace: 'index <= s.stable.index',
    why: 'Every checkpoint certificate that a replica receives is kept, so a faulty peer can use up its memory.',
  },
  'pbft-own-checkpoints-forgotten': {
    protocol: 'pbft',
    file: 'consensus/pbft/checkpoint.ts',
    find: '  if (sender === s.id) return\n',
    replace: '',
    why: 'A replica forgets the checkpoints that it has sent, so with f replicas down none becomes stable and the window stays full.',
  },
  'pbft-parts-by-any-name': {
    protocol: 'pbft',
    file: 'replica/state-transfer/plan.ts',
    find: `    if (nameOf(part, this.#newHasher) !== name) return false
`,
    replace: `    if (nameOf(part, this.#newHasher) === '') return false
`,
    why: 'A received part of a snapshot is not compared with its hash, so a faulty source can change the state (CometBFT ASA-2025-002).',
  },
  'pbft-prepared-forgotten': {
    protocol: 'pbft',
    file: 'consensus/pbft/recovery.ts',
    find: `      slot.prepared = certificate
`,
    replace: '',
    why: 'A restarted replica forgets its prepared certificates, so a view change can lose a committed batch.',
  },
  'pbft-restored-state-not-compared': {
    protocol: 'pbft',
    file: 'consensus/pbft/checkpoint.ts',
    find: 'if (digest !== s.stable.digest) diverge(s, at.index, out)',
    replace: 'if (digest !== s.stable.digest) {}',
    why: 'A restored state is not compared with the stable checkpoint, so a wrong one is noticed only at the next checkpoint.',
    killer: {
      file: 'consensus/pbft/state-transfer.test.ts',
      test: 'with another digest is discarded',
    },
  },
  'pbft-state-on-one-word': {
    protocol: 'pbft',
    file: 'consensus/pbft/snapshot.ts',
    find: 'const needed = weakQuorum(s.replicas.length)',
    replace: 'const needed = Math.min(1, weakQuorum(s.replicas.length))',
    why: 'A state is fetched on the statement of one replica instead of f+1, so a faulty one can define it.',
  },
  'pbft-status-believed': {
    protocol: 'pbft',
    file: 'consensus/pbft/status.ts',
    find: `  helpIntoView(s, from, m, out)
`,
    replace: `  s.lastExecuted = Math.max(s.lastExecuted, m.executed)
  helpIntoView(s, from, m, out)
`,
    why: 'A replica adopts the progress that a peer reports, and skips batches that it has not executed (CometBFT ASA-2025-001).',
  },
  'pbft-unbootable-in-a-view-change': {
    protocol: 'pbft',
    file: 'consensus/pbft/recovery.ts',
    find: `  for (const record of records) fold(s, record)
`,
    replace: `  for (const record of records) fold(s, record)
  if (!s.active && s.viewChange !== null) throw new Error('in the middle of a view change')
`,
    why: 'A replica that was stopped during a view change cannot start again (concord 639, 805).',
  },
  'pbft-vote-guard-not-consulted': {
    protocol: 'pbft',
    file: 'consensus/pbft/recovery.ts',
    find: `      slot.proposed = proposed
      // A primary's proposal is its vote. As a PREPARE it would replace one that is still needed.
      if (proposed.sender !== s.id) slot.preparedIn = proposed.view
`,
    replace: '',
    why: 'A restarted replica forgets the proposals that it had accepted, and votes for others (Fabric 0.6 recvPrePrepare).',
  },
}
