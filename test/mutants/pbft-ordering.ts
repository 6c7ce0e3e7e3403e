/** Bugs in PBFT's normal case. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'epochs-executed-beyond-the-end': {
    file: 'consensus/pbft/execution.ts',
    find: `  if (s.ending !== null) return
`,
    replace: '',
    why: 'A replica executes batches after the last index of an epoch, although the next epoch assigns those indices anew.',
    caughtBy: {
      mode: 'pbft-members',
      test: {
        file: 'consensus/pbft/epochs.test.ts',
        title: 'executes nothing after that index, even if it was committed',
      },
      world: 'pbft/adding',
    },
  },
  'epochs-last-state-offered-early': {
    file: 'consensus/pbft/snapshot-schedule.ts',
    find: 's.takingSnapshot !== null || s.ending !== null',
    replace: 's.takingSnapshot !== null',
    why: 'A replica sends the last state of an epoch before the next one has begun, so the receiver does not know that the epoch has ended.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/epochs.test.ts',
        title: 'offers its last state to others only in the next epoch',
      },
    },
  },
  'epochs-old-votes-count': {
    file: 'consensus/pbft/ordering.ts',
    find: 'return m.epoch === s.epoch && s.replicas.includes(m.sender)',
    replace: 'return s.replicas.includes(m.sender)',
    why: 'Votes of an earlier epoch count in the next one, in which the voter may have another key.',
    caughtBy: {
      mode: 'pbft-members',
      rare: true,
      test: {
        file: 'consensus/pbft/epochs.test.ts',
        title: 'does not count votes of the previous one',
      },
    },
  },
  'epochs-state-before-not-certified': {
    file: 'consensus/pbft/execution.ts',
    find: ' && !mayExecuteChange(s)',
    replace: ' && false',
    why: 'Replicas execute a key change before others can get the state before it, so the epoch never ends if it needs a replica with an empty disk.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/epochs.test.ts',
        title: 'begins to end only when a replica without a state can get the one before it',
      },
    },
  },
  'epochs-arrival-not-durable': {
    file: 'consensus/pbft/change-barrier.ts',
    find: ' && s.barrier.batch <= s.persistedBatch',
    replace: '',
    why: 'A replica reports its arrival at a change before that is on disk, so after a crash it may need a snapshot that nobody has.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/change-barrier.test.ts',
        title: 'waits for a replica until its arrival is on disk',
      },
    },
  },
  'epochs-barrier-not-followed': {
    file: 'consensus/pbft/change-barrier.ts',
    find: ' || passed.length >= weakQuorum(s.replicas.length)',
    replace: '',
    why: 'A replica keeps waiting at a change that f+1 others have executed, so the epoch never ends.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/change-barrier.test.ts',
        title: 'takes effect although a faulty replica hides its arrival from one replica',
      },
    },
  },
  'epochs-snapshot-blames-primary': {
    file: 'consensus/pbft/view-change.ts',
    find: ' && !isWaitingForSnapshot(s)',
    replace: '',
    why: 'Replicas replace a correct primary while a change waits for their own snapshots.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/change-barrier.test.ts',
        title: 'waits for a snapshot if a replica is missing, and causes no view change',
      },
    },
  },
  'epochs-votes-not-passed-on': {
    file: 'consensus/pbft/status.ts',
    find: 'sendEpochEndVotes(s, from, m.executed, out)',
    replace: '',
    why: 'A replica that has missed the votes for the state before a key change never executes it, so the epoch never ends.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/epochs.test.ts',
        title: 'ends although a replica has missed the votes for the state before it',
      },
    },
  },
  'pbft-accepted-not-recorded': {
    file: 'consensus/pbft/ordering.ts',
    find: `  out.persist({ type: 'Accepted', proposed, batch })
`,
    replace: '',
    why: 'A replica does not write accepted proposals to its log, so after a restart it can vote for other ones.',
    caughtBy: {
      mode: 'pbft',
      test: {
        file: 'consensus/pbft/attacks-restart.test.ts',
        title: '14: accepted proposals are prepared after a restart as well, with the same bytes',
      },
    },
    attack: {
      numbers: [14],
      defence: 'accepted proposals are on disk, and their votes are repeated after a restart',
    },
  },
  'pbft-agreed-time-goes-back': {
    file: 'consensus/pbft/execution.ts',
    find: 's.agreedTime = Math.max(s.agreedTime, batch?.time ?? 0)',
    replace: 's.agreedTime = batch?.time ?? s.agreedTime',
    why: "Agreed time goes back when the clock of the primary's machine is set back, so leases and sessions live too long.",
    caughtBy: {
      test: { file: 'consensus/pbft/agreed-time.test.ts', title: 'agreed time does not go back' },
    },
  },
  'pbft-answered-takes-the-clients-room': {
    file: 'consensus/pbft/requests/quota.ts',
    find: 'request.seq <= (s.answered.get(sessionKey(request)) ?? 0)',
    replace: 'false',
    why: "Repeated old requests count towards a client's quota, so anybody who recorded them can block the client.",
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-flooding.test.ts',
        title: '28: repeated old requests use no quota of their client and start no timer',
      },
    },
    attack: {
      numbers: [28],
      defence: "repeated requests that were answered do not count towards the client's quota",
    },
  },
  'pbft-batch-not-compared-with-its-digest': {
    file: 'consensus/pbft/ordering.ts',
    find: 'if (digestOf(s, batch) !== proposed.digest)',
    replace: `if (proposed.digest === '')`,
    why: 'The digest of a proposal is not compared with its batch, so replicas can execute different batches (Fabric-X 1035).',
    caughtBy: {
      mode: 'pbft',
      rare: true,
      test: {
        file: 'consensus/pbft/attacks-votes.test.ts',
        title: '20: a batch with the digest of another is rejected',
      },
      world: 'pbft/lying-primary',
    },
    attack: {
      numbers: [20],
      defence: 'the digest of every received batch is computed and compared',
    },
  },
  'pbft-batches-of-any-size': {
    file: 'consensus/pbft/ordering.ts',
    find: '!fitsBatch(batch.requests, s.options)',
    replace: 'bytesOf(batch) < 0',
    why: 'The size of proposed batches has no limit, so a faulty primary can make each replica store 1.8 GB.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/stored-messages.test.ts',
        title: '29: rejects batches that are too large, and parks at most what fits one log record',
      },
    },
    attack: { numbers: [29], defence: 'proposed batches have a maximum size' },
  },
  'pbft-certificates-not-checked': {
    file: 'consensus/pbft/proofs.ts',
    find: `    if (problem !== null) return \`index \${index}: \${problem}\`
`,
    replace: `    if (problem !== null && certificate.prepares.length === 0) return \`index \${index}: \${problem}\`
`,
    why: 'Certificates in a VIEW-CHANGE are not checked beyond their signatures, so a faulty replica can invent a prepared batch (themis, light-pbft).',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-certificates.test.ts',
        title: '6: a certificate of two batches',
      },
    },
    attack: {
      numbers: [6],
      defence: 'every certificate is checked for its proposer, its signers and a common digest',
    },
  },
  'pbft-certified-proposal-judged-again': {
    file: 'consensus/pbft/ordering.ts',
    find: `  if (slot.preparedIn === s.view || !inWindow(s, slot.index)) return
`,
    replace: `  if (slot.preparedIn === s.view || !inWindow(s, slot.index)) return
  if ((slot.batches.get(proposed.digest)?.time ?? 0) > s.now + s.options.clockBoundMs) return
`,
    why: 'Proposals that a NEW-VIEW carries over are checked like new ones and can be rejected, so the view makes no progress (Besu 7875).',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-durability.test.ts',
        title:
          '12: accepts a proposal that a new view takes over by its certificate, whatever its time',
      },
    },
    attack: {
      numbers: [12],
      defence: 'proposals that a NEW-VIEW carries over are not checked like new ones',
    },
  },
  'pbft-checkpoint-without-certificate': {
    file: 'consensus/pbft/proofs.ts',
    find: `    const problem = checkpointsProblem(m.checkpoints, rules)
    if (problem !== null) return \`its stable checkpoint: \${problem}\`
    if (m.checkpoints[0]?.index !== m.stable) return 'checkpoints of another index than its h'
`,
    replace: '',
    why: 'The h of a VIEW-CHANGE is accepted without a proof, so a faulty replica can move the window (Fabric 0.6 moveWatermarks).',
    caughtBy: {
      test: { file: 'consensus/pbft/attacks-certificates.test.ts', title: '6: an h without proof' },
      world: 'pbft/lying-successor',
    },
    attack: { numbers: [6], defence: 'the h of a VIEW-CHANGE needs a certificate' },
  },
  'pbft-clients-not-served-in-turns': {
    file: 'consensus/pbft/requests/queue.ts',
    find: 'a.round - b.round',
    replace: '0',
    why: 'The primary proposes requests in the order of arrival instead of taking turns among clients, so all wait behind a client that floods.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-flooding.test.ts',
        title: '28: a flooding client delays itself, and the others are in the next batch',
      },
    },
    attack: { numbers: [28], defence: "clients take turns in the primary's batches" },
  },
  'pbft-cluster-too-large-for-its-messages': {
    file: 'consensus/pbft/options.ts',
    find: '  return Math.min(DEFAULT_OPTIONS.checkpointInterval, fitting)',
    replace: '  return Math.max(DEFAULT_OPTIONS.checkpointInterval, fitting)',
    why: 'The window does not shrink with the size of the cluster, so a NEW-VIEW can exceed the largest message and record (CometBFT 1253, 6015).',
    caughtBy: {
      test: { file: 'authentication/largest-message.test.ts', title: '17: the largest NEW-VIEW' },
    },
    attack: {
      numbers: [17],
      defence:
        'the window is small enough for the largest NEW-VIEW to fit into a message and a record',
    },
  },
  'pbft-commit-before-the-disk': {
    file: 'consensus/pbft/messages.ts',
    find: `  Commit: 'durable',`,
    replace: `  Commit: 'none',`,
    why: 'A COMMIT is sent before its certificate is on disk, so a restarted replica can contradict it.',
    caughtBy: { mode: 'pbft' },
  },
  'pbft-commits-of-another-digest': {
    file: 'consensus/pbft/slot.ts',
    find: 'one.view === view && one.digest === digest',
    replace: 'one.view === view',
    why: 'COMMITs for different digests are counted together, so a batch can be committed without a quorum.',
    caughtBy: {
      mode: 'pbft',
      test: {
        file: 'consensus/pbft/attacks-votes.test.ts',
        title: '19: commits of two batches are not added up',
      },
      world: 'pbft/lying-primary',
      twins: true,
    },
    attack: { numbers: [19], defence: 'a COMMIT counts only for its digest' },
  },
  'pbft-dead-batches-kept': {
    file: 'consensus/pbft/slot.ts',
    find: '    for (const digest of slot.batches.keys()) if (digest !== committed) slot.batches.delete(digest)\n',
    replace: "    slot.batches.delete('')\n",
    why: 'Batches that were not committed are kept until the next snapshot, so a faulty primary can use up the memory of a replica.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/stored-messages.test.ts',
        title: '29: drops the batches of a faulty primary once the index is stable',
      },
    },
    attack: {
      numbers: [29],
      defence: 'batches that were not committed are deleted once their index is stable',
    },
  },
  'pbft-digest-of-any-order': {
    file: 'consensus/pbft/encoding.ts',
    find: `  writeRequests(w, batch.requests)
`,
    replace: `  writeRequests(w, [...batch.requests].sort((a, b) => a.seq - b.seq))
`,
    why: 'The digest of a batch does not depend on the order of its requests, so replicas can execute them in different orders.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-votes.test.ts',
        title: '20: cannot change the order or the clients of a batch under its digest',
      },
    },
    attack: { numbers: [20], defence: 'the digest of a batch covers the order of its requests' },
  },
  'pbft-far-votes-kept': {
    file: 'consensus/pbft/ordering.ts',
    find: `  if (m.index > highWatermark(s) || m.index <= s.lastExecuted)
`,
    replace: `  if (m.index <= s.lastExecuted)
`,
    why: 'Votes for indices beyond the window are kept, so a faulty replica can use up the memory of others (sawtooth).',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-flooding.test.ts',
        title: '25: far indices, views and checkpoints use no memory',
      },
    },
    attack: { numbers: [25], defence: 'votes above H are not stored' },
  },
  'pbft-joined-at-f': {
    file: 'consensus/pbft/quorum.ts',
    find: 'return faultsMax(n) + 1',
    replace: 'return faultsMax(n)',
    why: 'f replicas instead of f+1 can make others join a view change, so faulty ones alone can change views forever.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/view-change.test.ts',
        title: '9: one replica alone causes no view change',
      },
    },
    attack: { numbers: [9], defence: 'a replica joins a view change of f+1 others, not of f' },
  },
  'pbft-large-told-to-all': {
    file: 'consensus/pbft/requests/forwarding.ts',
    find: 'const own = isOnlyHere || isCheapToCopy(sizeOf(request), s.options)',
    replace: 'const own = true',
    why: 'Large requests that clients send to all replicas are also forwarded by each to each, which leaves no capacity for other messages.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/large-requests.test.ts',
        title:
          'that a client sent to all replicas go to no other, and may take three timeouts while there is progress',
      },
    },
  },
  'pbft-locked-on-what-it-prepared': {
    file: 'consensus/pbft/ordering.ts',
    find: `  if (slot.preparedIn === s.view || !inWindow(s, slot.index)) return
`,
    replace: `  if (slot.preparedIn === s.view || !inWindow(s, slot.index)) return
  if (slot.prepared !== null && slot.prepared.proposed.digest !== proposed.digest) return
`,
    why: 'A replica that prepared a batch never votes for another at that index, whatever a NEW-VIEW proves, so the view can block (IBFT, neo dBFT 792).',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-new-view.test.ts',
        title:
          '10: a replica that prepared a batch alone votes for another one after a NEW-VIEW without it',
      },
    },
    attack: {
      numbers: [10],
      defence:
        'a prepared batch does not keep a replica from voting for another one that a NEW-VIEW proves',
    },
  },
  'pbft-muteness-goes-with-the-damage': {
    file: 'consensus/pbft/index.ts',
    find: 'if (state.mute) out.persist(core.stateRecord())',
    replace: 'if (state.mute && out === null) out.persist(core.stateRecord())',
    why: 'A replica that lost votes remembers that only by the damaged segment, and votes again once the segment is deleted.',
    caughtBy: {
      test: {
        file: 'wal/mute.test.ts',
        title: 'a mute replica stays mute after the damaged segment is removed',
      },
    },
  },
  'pbft-nested-statements-not-verified': {
    file: 'consensus/pbft/messages.ts',
    find: '[message, ...message.proposals, ...message.viewChanges.flatMap(statementsOfViewChange)]',
    replace: '[message, ...message.proposals]',
    why: 'The statements of other replicas inside a NEW-VIEW are not verified, so a faulty primary can invent them (light-pbft).',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-durability.test.ts',
        title: '6: verifies every statement in a NEW-VIEW, including nested ones',
      },
    },
    attack: {
      numbers: [6],
      defence: 'the statements of others inside a NEW-VIEW are verified as well',
    },
  },
  'pbft-nothing-executed-between-views': {
    file: 'consensus/pbft/execution.ts',
    find: 'if (s.diverged) return',
    replace: 'if (s.diverged || !s.active) return',
    why: 'A replica that has left its view does not execute what the others commit, and falls behind.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/view-change.test.ts',
        title: '9: one replica alone causes no view change',
      },
    },
    attack: {
      numbers: [9],
      defence: 'a replica between two views executes what the others commit',
    },
  },
  'pbft-one-client-takes-all-the-room': {
    file: 'consensus/pbft/requests/quota.ts',
    find: '  if (payer !== null) addUsage(s.waitingOf, payer, bytes)\n',
    replace: '',
    why: 'Waiting requests are not counted for each client, so one that floods leaves no capacity for others.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-flooding.test.ts',
        title:
          '28: a flooding client leaves the others their quota, and has its own again after execution',
      },
    },
    attack: {
      numbers: [28],
      defence: 'no client can use more than half of the capacity for waiting requests',
    },
  },
  'pbft-parked-beyond-a-record': {
    file: 'consensus/pbft/ordering.ts',
    find: '  if (bytes > s.options.parkedBytesMax) return\n',
    replace: '  void s.options.parkedBytesMax\n',
    why: 'The size of proposals that wait for their time has no limit, so accepting them exceeds the largest record and stops the replica.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/stored-messages.test.ts',
        title: '29: rejects batches that are too large, and parks at most what fits one log record',
      },
    },
    attack: {
      numbers: [29],
      defence: 'proposals that wait for their time fit into one record of the log',
    },
  },
  'pbft-prepare-before-the-disk': {
    file: 'consensus/pbft/messages.ts',
    find: `  Prepare: 'durable',`,
    replace: `  Prepare: 'none',`,
    why: 'A PREPARE is sent before the accepted proposal is on disk, so a restarted replica can vote for another one.',
    caughtBy: {
      mode: 'pbft',
      test: {
        file: 'consensus/pbft/attacks-durability.test.ts',
        title: '15: signed statements are sent only once everything they promise is on disk',
      },
    },
    attack: {
      numbers: [15],
      defence: 'signed statements are sent once what they promise is on disk',
    },
  },
  'pbft-prepares-of-another-digest': {
    file: 'consensus/pbft/slot.ts',
    find: `      vote.digest === proposed.digest &&
`,
    replace: '',
    why: 'PREPAREs for different digests are counted together, so a batch can be prepared without a quorum (Rustchain 2087).',
    caughtBy: {
      mode: 'pbft',
      test: {
        file: 'consensus/pbft/attacks-votes.test.ts',
        title: '19: votes for another digest do not count',
      },
      world: 'pbft/lying-primary',
      twins: true,
    },
    attack: { numbers: [19], defence: 'a PREPARE counts only for its digest' },
  },
  'pbft-proposal-before-the-disk': {
    file: 'consensus/pbft/messages.ts',
    find: `  PrePrepare: 'durable',`,
    replace: `  PrePrepare: 'none',`,
    why: 'A PRE-PREPARE is sent before it is on disk, so a restarted primary can propose another batch for the index.',
    caughtBy: { mode: 'pbft' },
  },
  'pbft-proposal-in-a-view-not-open': {
    file: 'consensus/pbft/ordering.ts',
    find: 'if (view !== s.view || !s.active) return',
    replace: 'if (view !== s.view) return',
    why: 'Proposals are accepted before the NEW-VIEW of their view, so they can contradict it.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-votes.test.ts',
        title: '9: proposals for a view that is not open are ignored',
      },
    },
    attack: { numbers: [9], defence: 'there are no votes in a view before its NEW-VIEW' },
  },
  'pbft-quorum-of-2f-plus-1': {
    file: 'consensus/pbft/quorum.ts',
    find: 'return Math.ceil((n + faultsMax(n) + 1) / 2)',
    replace: 'return 2 * faultsMax(n) + 1',
    why: 'Q is 2f+1 for every n, so with five or six replicas two quorums may have no correct replica in common.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/quorum.test.ts',
        title: 'of 6: any two quorums share an honest replica',
      },
      world: 'pbft/six',
    },
    attack: { numbers: [], defence: 'any two quorums share a correct replica, for every n' },
  },
  'pbft-request-twice-in-a-batch': {
    file: 'consensus/pbft/ordering.ts',
    find: 'return keys.size === batch.requests.length ? null :',
    replace: 'return keys.size <= batch.requests.length ? null :',
    why: 'A batch may contain the same request twice.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-votes.test.ts',
        title: '20: a batch with a request twice is rejected, and its primary suspected',
      },
    },
    attack: { numbers: [20], defence: 'a batch contains no request twice' },
  },
  'pbft-signature-without-the-cluster': {
    file: 'consensus/pbft/encoding.ts',
    find: `  writeText(w, 'quorate-pbft-statement-1')
  writeText(w, clusterId)
`,
    replace: `  writeText(w, clusterId === '' ? '' : 'quorate-pbft-statement-1')
`,
    why: 'Signatures of replicas do not include the cluster, so statements of one are valid in others.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-durability.test.ts',
        title: '21: another cluster and another type make the signature worthless as well',
      },
    },
    attack: { numbers: [21], defence: 'signatures of replicas cover the cluster' },
  },
  'pbft-signature-without-the-epoch': {
    file: 'consensus/pbft/encoding.ts',
    find: 'w.byte(TAGS[s.type]).varint(s.epoch)',
    replace: 'w.byte(TAGS[s.type]).varint(0)',
    why: 'Signatures of replicas do not include the epoch, so votes remain valid after a change of keys.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-durability.test.ts',
        title: "21: 'another epoch' makes the signature worthless",
      },
    },
    attack: { numbers: [21], defence: 'signatures of replicas cover the epoch' },
  },
  'pbft-signature-without-the-index': {
    file: 'consensus/pbft/encoding.ts',
    find: `      w.varint(s.view).varint(s.index)
      writeDigest(w, s.digest)
`,
    replace: `      w.varint(s.view).varint(s.type === 'Proposed' ? s.index : 0)
      writeDigest(w, s.digest)
`,
    why: 'The signature of a vote does not include the index, so it is valid for the same batch at any index.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-durability.test.ts',
        title: "21: 'another index' makes the signature worthless",
      },
    },
    attack: { numbers: [21], defence: 'signatures of replicas cover the index' },
  },
  'pbft-signature-without-the-type': {
    file: 'consensus/pbft/encoding.ts',
    find: `  w.byte(TAGS[s.type]).varint(s.epoch)
`,
    replace: `  w.byte(s.type === 'SnapshotVote' ? TAGS[s.type] : 0).varint(s.epoch)
`,
    why: 'Signatures of replicas do not include the type of the statement, so one type can be used as another (sawtooth, Seal for NewView).',
    caughtBy: {
      test: {
        file: 'authentication/keyring.test.ts',
        title:
          '21: are valid only with the key of their sender, in its cluster and epoch, and for their type',
      },
    },
    attack: { numbers: [21], defence: 'signatures of replicas cover the type of the statement' },
  },
  'pbft-signature-without-the-view': {
    file: 'consensus/pbft/encoding.ts',
    find: `      w.varint(s.view).varint(s.index)
      writeDigest(w, s.digest)
`,
    replace: `      w.varint(s.type === 'Proposed' ? s.view : 0).varint(s.index)
      writeDigest(w, s.digest)
`,
    why: 'The signature of a vote does not include the view, so it is valid in every later one (FISCO).',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-durability.test.ts',
        title: "21: 'another view' makes the signature worthless",
      },
    },
    attack: { numbers: [21], defence: 'signatures of replicas cover the view' },
  },
  'pbft-signers-not-deduplicated': {
    file: 'consensus/pbft/proofs.ts',
    find: 'if (!areDistinctReplicas(statements, rules.replicas))',
    replace: 'if (statements.some(({ sender }) => !rules.replicas.includes(sender)))',
    why: 'A certificate may contain Q statements of one replica, so a faulty one needs no quorum (FISCO checkPrecommitWeight).',
    caughtBy: {
      mode: 'pbft',
      rare: true,
      test: {
        file: 'consensus/pbft/attacks-certificates.test.ts',
        title: '2: prepared: a signer twice',
      },
      world: 'pbft/lying-successor',
    },
    attack: { numbers: [2], defence: 'a certificate needs distinct signers' },
  },
  'pbft-snapshots-by-index-alone': {
    file: 'consensus/pbft/snapshot-schedule.ts',
    find: ` || s.executedBytes >= snapshotBytes`,
    replace: ``,
    why: 'Snapshots are due by the number of indices only, so large batches since the last one can use up the memory.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/snapshot-by-size.test.ts',
        title: 'all replicas take a snapshot at the first checkpoint after so many bytes',
      },
    },
  },
  'pbft-time-of-any-height': {
    file: 'consensus/pbft/ordering.ts',
    find: `  if (isEarly(s, batch)) return park(s, m, 'early', out)
`,
    replace: '',
    why: 'The time of a batch may be far in the future, so a faulty primary can make all leases and sessions expire.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-votes.test.ts',
        title: '22: with a time ahead gets no vote until the time has come',
      },
    },
    attack: {
      numbers: [22],
      defence: "a proposal with a time ahead of the replica's clock gets no vote before that time",
    },
  },
  'pbft-timer-restarted-by-any-progress': {
    file: 'consensus/pbft/requests/forwarding.ts',
    find: `  s.primary?.proposed.delete(key)
  s.justExecuted`,
    replace: `  for (const other of s.waiting.values()) other.elapsed = 0
  s.primary?.proposed.delete(key)
  s.justExecuted`,
    why: 'Any executed request restarts the timers of all others, so a faulty primary can ignore one client forever.',
    caughtBy: {
      mode: 'pbft',
      test: {
        file: 'consensus/pbft/attacks-votes.test.ts',
        title: '26, 27: that ignores one client is replaced',
      },
    },
    attack: { numbers: [27], defence: 'the request timeout runs for the oldest request' },
  },
  'pbft-view-change-before-the-disk': {
    file: 'consensus/pbft/messages.ts',
    find: `  ViewChange: 'durable',`,
    replace: `  ViewChange: 'none',`,
    why: 'A VIEW-CHANGE is sent before it is on disk, so a restarted replica can vote in the view that it had left.',
    caughtBy: { mode: 'pbft' },
  },
  'pbft-view-change-of-any-size': {
    file: 'consensus/pbft/proofs.ts',
    find: `    if (index > m.stable + rules.windowIndices) return 'a certificate beyond its window'
`,
    replace: '',
    why: 'A VIEW-CHANGE may contain certificates beyond its window, and so any number of them.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-certificates.test.ts',
        title: '30: a certificate beyond the window',
      },
    },
    attack: { numbers: [30], defence: 'a VIEW-CHANGE contains at most one window of certificates' },
  },
  'pbft-votes-looked-for': {
    file: 'consensus/pbft/ordering.ts',
    find: `  let slot = s.slots.get(index)
  if (slot === undefined) {`,
    replace: `  let slot = [...s.slots.values()].find((one) => one.index === index)
  if (slot === undefined) {`,
    why: 'Each vote iterates over all open indices, so its cost grows with their number (sawtooth, Fabric).',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-flooding.test.ts',
        title: '31: the cost of a vote does not depend on the number of open indices',
      },
    },
    attack: { numbers: [31], defence: 'votes are found by index and sender' },
  },
  'primary-awaits-clients-for-ever': {
    file: 'consensus/pbft/step.ts',
    find: `  if (tickLockstep(s)) Ordering.proposeQueued(s, out)
`,
    replace: '',
    why: 'The clients of a batch end, and the primary proposes nothing of the others.',
    caughtBy: { test: { file: 'consensus/pbft/lockstep.test.ts', title: 'do not return' } },
  },
  'pbft-proposal-of-a-backup-accepted': {
    file: 'consensus/pbft/ordering.ts',
    find: 'sender !== primary(s) || sender === s.id)',
    replace: 'sender === s.id)',
    why: 'A replica accepts a proposal that does not come from the primary.',
    caughtBy: { world: 'pbft/lying-backup' },
  },
  'pbft-quorum-of-f-plus-1': {
    file: 'consensus/pbft/quorum.ts',
    find: 'Math.ceil((n + faultsMax(n) + 1) / 2)',
    replace: 'faultsMax(n) + 1',
    why: 'A quorum is f+1 replicas, so two quorums may share only a faulty one.',
    caughtBy: { world: 'pbft/lying-primary', twins: true },
  },
  'pbft-prepare-of-the-primary-counted': {
    file: 'consensus/pbft/slot.ts',
    find: ' &&\n      vote.sender !== proposed.sender,',
    replace: ',',
    why: "The primary's PREPARE counts beside its proposal, so it votes twice.",
    caughtBy: { world: 'pbft/lying-primary' },
  },
  'pbft-second-proposal-accepted': {
    file: 'consensus/pbft/ordering.ts',
    find: 'slot.proposed !== null && slot.proposed.view === view',
    replace: 'slot.proposed?.view === -1',
    also: [{ find: 'slot.preparedIn === s.view || ', replace: '' }],
    why: 'A replica votes for a second proposal with the same view and index.',
    caughtBy: { world: 'pbft/lying-primary', twins: true },
  },
}
