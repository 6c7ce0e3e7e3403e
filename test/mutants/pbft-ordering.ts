/** Bugs in PBFT's normal case. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'epochs-executed-beyond-the-end': {
    protocol: 'pbft-members',
    file: 'consensus/pbft/execution.ts',
    find: `  if (s.ending !== null) return
`,
    replace: '',
    why: 'A replica executes batches after the last index of an epoch, although the next epoch assigns those indices anew.',
    killer: {
      file: 'consensus/pbft/epochs.test.ts',
      test: 'executes nothing after that index, even if it was committed',
    },
  },
  'epochs-last-state-offered-early': {
    protocol: 'pbft-members',
    file: 'consensus/pbft/execution.ts',
    find: 's.takingSnapshot !== null || s.ending !== null',
    replace: 's.takingSnapshot !== null',
    why: 'A replica sends the last state of an epoch before the next one has begun, so the receiver does not know that the epoch has ended.',
    killer: {
      file: 'consensus/pbft/epochs.test.ts',
      test: 'offers its last state to others only in the next epoch',
    },
  },
  'epochs-old-votes-count': {
    protocol: 'pbft-members',
    file: 'consensus/pbft/ordering.ts',
    find: 'return m.epoch === s.epoch && s.replicas.includes(m.sender)',
    replace: 'return s.replicas.includes(m.sender)',
    why: 'Votes of an earlier epoch count in the next one, in which the voter may have another key.',
    killer: {
      file: 'consensus/pbft/epochs.test.ts',
      test: 'does not count votes of the previous one',
    },
  },
  'epochs-state-before-not-certified': {
    protocol: 'pbft-members',
    file: 'consensus/pbft/execution.ts',
    find: ' && !isStateCertified(s)',
    replace: ' && false',
    why: 'Replicas execute a key change before others can get the state before it, so the epoch never ends if it needs a replica with an empty disk.',
    killer: {
      file: 'consensus/pbft/epochs.test.ts',
      test: 'begins to end only when a replica without a state can get the one before it',
    },
  },
  'pbft-accepted-not-recorded': {
    protocol: 'pbft',
    file: 'consensus/pbft/ordering.ts',
    find: `  out.persist({ type: 'Accepted', proposed, batch })
`,
    replace: '',
    why: 'A replica does not write accepted proposals to its log, so after a restart it can vote for other ones.',
  },
  'pbft-agreed-time-goes-back': {
    protocol: 'pbft',
    file: 'consensus/pbft/execution.ts',
    find: 's.agreedTime = Math.max(s.agreedTime, batch?.time ?? 0)',
    replace: 's.agreedTime = batch?.time ?? s.agreedTime',
    why: "Agreed time goes back when the clock of the primary's machine is set back, so leases and sessions live too long.",
    killer: {
      file: 'consensus/pbft/agreed-time.test.ts',
      test: 'agreed time does not go back',
    },
  },
  'pbft-answered-takes-the-clients-room': {
    protocol: 'pbft',
    file: 'consensus/pbft/requests/quota.ts',
    find: '  return client !== null && isAnswered(s, request) ? ANSWERED : client\n',
    replace: '  return client\n',
    why: "Repeated old requests count towards a client's quota, so anybody who recorded them can block the client.",
  },
  'pbft-batch-not-compared-with-its-digest': {
    protocol: 'pbft',
    file: 'consensus/pbft/ordering.ts',
    find: 'if (digestOf(s, batch) !== proposed.digest)',
    replace: `if (proposed.digest === '')`,
    why: 'The digest of a proposal is not compared with its batch, so replicas can execute different batches (Fabric-X 1035).',
  },
  'pbft-batches-of-any-size': {
    protocol: 'pbft',
    file: 'consensus/pbft/ordering.ts',
    find: 'bytesOf(batch) > 2 * s.options.batchBytesMax',
    replace: 'bytesOf(batch) < 0',
    why: 'The size of proposed batches has no limit, so a faulty primary can make each replica store 1.8 GB.',
  },
  'pbft-certificates-not-checked': {
    protocol: 'pbft',
    file: 'consensus/pbft/proofs.ts',
    find: `    if (problem !== null) return \`index \${index}: \${problem}\`
`,
    replace: `    if (problem !== null && certificate.prepares.length === 0) return \`index \${index}: \${problem}\`
`,
    why: 'Certificates in a VIEW-CHANGE are not checked beyond their signatures, so a faulty replica can invent a prepared batch (themis, light-pbft).',
  },
  'pbft-certified-proposal-judged-again': {
    protocol: 'pbft',
    file: 'consensus/pbft/ordering.ts',
    find: `  if (slot.preparedIn === s.view || !inWindow(s, slot.index)) return
`,
    replace: `  if (slot.preparedIn === s.view || !inWindow(s, slot.index)) return
  if ((slot.batches.get(proposed.digest)?.time ?? 0) > s.now + s.options.clockBoundMs) return
`,
    why: 'Proposals that a NEW-VIEW carries over are checked like new ones and can be rejected, so the view makes no progress (Besu 7875).',
  },
  'pbft-checkpoint-without-certificate': {
    protocol: 'pbft',
    file: 'consensus/pbft/proofs.ts',
    find: `    const problem = stableProblem(m.checkpoints, rules)
    if (problem !== null) return \`its stable checkpoint: \${problem}\`
    if (m.checkpoints[0]?.index !== m.stable) return 'checkpoints of another index than its h'
`,
    replace: '',
    why: 'The h of a VIEW-CHANGE is accepted without a proof, so a faulty replica can move the window (Fabric 0.6 moveWatermarks).',
  },
  'pbft-clients-not-served-in-turns': {
    protocol: 'pbft',
    file: 'consensus/pbft/requests/queue.ts',
    find: 'of roundRobin(queue.slice(first), bounds)',
    replace: 'of queue.slice(first)',
    why: 'The primary proposes requests in the order of arrival instead of taking turns among clients, so all wait behind a client that floods.',
  },
  'pbft-cluster-too-large-for-its-messages': {
    protocol: 'pbft',
    file: 'consensus/pbft/options.ts',
    find: '  return Math.min(DEFAULT_OPTIONS.checkpointInterval, fitting)',
    replace: '  return Math.max(DEFAULT_OPTIONS.checkpointInterval, fitting)',
    why: 'The window does not shrink with the size of the cluster, so a NEW-VIEW can exceed the largest message and record (CometBFT 1253, 6015).',
  },
  'pbft-commit-before-the-disk': {
    protocol: 'pbft',
    file: 'consensus/pbft/messages.ts',
    find: `  Commit: 'durable',`,
    replace: `  Commit: 'none',`,
    why: 'A COMMIT is sent before its certificate is on disk, so a restarted replica can contradict it.',
  },
  'pbft-commits-of-another-digest': {
    protocol: 'pbft',
    file: 'consensus/pbft/slot.ts',
    find: 'one.view === view && one.digest === digest',
    replace: 'one.view === view',
    why: 'COMMITs for different digests are counted together, so a batch can be committed without a quorum.',
  },
  'pbft-dead-batches-kept': {
    protocol: 'pbft',
    file: 'consensus/pbft/slot.ts',
    find: '    for (const digest of slot.batches.keys()) if (digest !== committed) slot.batches.delete(digest)\n',
    replace: "    slot.batches.delete('')\n",
    why: 'Batches that were not committed are kept until the next snapshot, so a faulty primary can use up the memory of a replica.',
  },
  'pbft-digest-of-any-order': {
    protocol: 'pbft',
    file: 'consensus/pbft/encoding.ts',
    find: `  writeRequests(w, batch.requests)
`,
    replace: `  writeRequests(w, [...batch.requests].sort((a, b) => a.seq - b.seq))
`,
    why: 'The digest of a batch does not depend on the order of its requests, so replicas can execute them in different orders.',
  },
  'pbft-far-votes-kept': {
    protocol: 'pbft',
    file: 'consensus/pbft/ordering.ts',
    find: `  if (m.index > highWatermark(s) || m.index <= s.lastExecuted)
`,
    replace: `  if (m.index <= s.lastExecuted)
`,
    why: 'Votes for indices beyond the window are kept, so a faulty replica can use up the memory of others (sawtooth).',
  },
  'pbft-joined-at-f': {
    protocol: 'pbft',
    file: 'consensus/pbft/quorum.ts',
    find: 'return faultsMax(n) + 1',
    replace: 'return faultsMax(n)',
    why: 'f replicas instead of f+1 can make others join a view change, so faulty ones alone can change views forever.',
  },
  'pbft-large-told-to-all': {
    protocol: 'pbft',
    file: 'consensus/pbft/requests/forwarding.ts',
    find: 'const own = isOnlyHere || !isLarge(request, s.options)',
    replace: 'const own = true',
    why: 'Large requests that clients send to all replicas are also forwarded by each to each, which leaves no capacity for other messages.',
    killer: {
      file: 'consensus/pbft/large-requests.test.ts',
      test: 'that a client sent to all replicas go to no other, and may take longer while there is progress',
    },
  },
  'pbft-locked-on-what-it-prepared': {
    protocol: 'pbft',
    file: 'consensus/pbft/ordering.ts',
    find: `  if (slot.preparedIn === s.view || !inWindow(s, slot.index)) return
`,
    replace: `  if (slot.preparedIn === s.view || !inWindow(s, slot.index)) return
  if (slot.prepared !== null && slot.prepared.proposed.digest !== proposed.digest) return
`,
    why: 'A replica that prepared a batch never votes for another at that index, whatever a NEW-VIEW proves, so the view can block (IBFT, neo dBFT 792).',
  },
  'pbft-muteness-goes-with-the-damage': {
    file: 'consensus/pbft/index.ts',
    find: 'if (state.mute) out.persist(core.stateRecord())',
    replace: 'if (state.mute && out === null) out.persist(core.stateRecord())',
    why: 'A replica that lost votes remembers that only by the damaged segment, and votes again once the segment is deleted.',
    killer: {
      file: 'wal/mute.test.ts',
      test: 'a mute replica stays mute after the damaged segment is removed',
    },
  },
  'pbft-nested-statements-not-verified': {
    protocol: 'pbft',
    file: 'consensus/pbft/messages.ts',
    find: '[message, ...message.proposals, ...message.viewChanges.flatMap(statementsOfViewChange)]',
    replace: '[message, ...message.proposals]',
    why: 'The statements of other replicas inside a NEW-VIEW are not verified, so a faulty primary can invent them (light-pbft).',
  },
  'pbft-nothing-executed-between-views': {
    protocol: 'pbft',
    file: 'consensus/pbft/execution.ts',
    find: 'if (s.diverged) return',
    replace: 'if (s.diverged || !s.active) return',
    why: 'A replica that has left its view does not execute what the others commit, and falls behind.',
  },
  'pbft-one-client-takes-all-the-room': {
    protocol: 'pbft',
    file: 'consensus/pbft/requests/quota.ts',
    find: '  if (payer !== null) addUsage(s.waitingOf, payer, bytes)\n',
    replace: '',
    why: 'Waiting requests are not counted for each client, so one that floods leaves no capacity for others.',
  },
  'pbft-parked-beyond-a-record': {
    protocol: 'pbft',
    file: 'consensus/pbft/ordering.ts',
    find: '  if (bytes > s.options.parkedBytesMax) return\n',
    replace: '  void s.options.parkedBytesMax\n',
    why: 'The size of proposals that wait for their time has no limit, so accepting them exceeds the largest record and stops the replica.',
  },
  'pbft-prepare-before-the-disk': {
    protocol: 'pbft',
    file: 'consensus/pbft/messages.ts',
    find: `  Prepare: 'durable',`,
    replace: `  Prepare: 'none',`,
    why: 'A PREPARE is sent before the accepted proposal is on disk, so a restarted replica can vote for another one.',
  },
  'pbft-prepares-of-another-digest': {
    protocol: 'pbft',
    file: 'consensus/pbft/slot.ts',
    find: `      vote.digest === proposed.digest &&
`,
    replace: '',
    why: 'PREPAREs for different digests are counted together, so a batch can be prepared without a quorum (Rustchain 2087).',
  },
  'pbft-proposal-before-the-disk': {
    protocol: 'pbft',
    file: 'consensus/pbft/messages.ts',
    find: `  PrePrepare: 'durable',`,
    replace: `  PrePrepare: 'none',`,
    why: 'A PRE-PREPARE is sent before it is on disk, so a restarted primary can propose another batch for the index.',
  },
  'pbft-proposal-in-a-view-not-open': {
    protocol: 'pbft',
    file: 'consensus/pbft/ordering.ts',
    find: 'if (view !== s.view || !s.active) return',
    replace: 'if (view !== s.view) return',
    why: 'Proposals are accepted before the NEW-VIEW of their view, so they can contradict it.',
  },
  'pbft-quorum-of-2f-plus-1': {
    protocol: 'pbft',
    file: 'consensus/pbft/quorum.ts',
    find: 'return Math.ceil((n + faultsMax(n) + 1) / 2)',
    replace: 'return 2 * faultsMax(n) + 1',
    why: 'Q is 2f+1 for every n, so with five or six replicas two quorums may have no correct replica in common.',
  },
  'pbft-request-twice-in-a-batch': {
    protocol: 'pbft',
    file: 'consensus/pbft/ordering.ts',
    find: 'return keys.size === batch.requests.length ? null :',
    replace: 'return keys.size <= batch.requests.length ? null :',
    why: 'A batch may contain the same request twice.',
  },
  'pbft-signature-without-the-cluster': {
    protocol: 'pbft',
    file: 'consensus/pbft/encoding.ts',
    find: `  writeText(w, 'quorate-pbft-statement-1')
  writeText(w, clusterId)
`,
    replace: `  writeText(w, clusterId === '' ? '' : 'quorate-pbft-statement-1')
`,
    why: 'Signatures of replicas do not include the cluster, so statements of one are valid in others.',
  },
  'pbft-signature-without-the-epoch': {
    protocol: 'pbft',
    file: 'consensus/pbft/encoding.ts',
    find: 'w.byte(TAGS[s.type]).varint(s.epoch)',
    replace: 'w.byte(TAGS[s.type]).varint(0)',
    why: 'Signatures of replicas do not include the epoch, so votes remain valid after a change of keys.',
  },
  'pbft-signature-without-the-index': {
    protocol: 'pbft',
    file: 'consensus/pbft/encoding.ts',
    find: `      w.varint(s.view).varint(s.index)
      writeDigest(w, s.digest)
`,
    replace: `      w.varint(s.view).varint(s.type === 'Proposed' ? s.index : 0)
      writeDigest(w, s.digest)
`,
    why: 'The signature of a vote does not include the index, so it is valid for the same batch at any index.',
  },
  'pbft-signature-without-the-type': {
    protocol: 'pbft',
    file: 'consensus/pbft/encoding.ts',
    find: `  w.byte(TAGS[s.type]).varint(s.epoch)
`,
    replace: `  w.byte(s.type === 'SnapshotVote' ? TAGS[s.type] : 0).varint(s.epoch)
`,
    why: 'Signatures of replicas do not include the type of the statement, so one type can be used as another (sawtooth, Seal for NewView).',
  },
  'pbft-signature-without-the-view': {
    protocol: 'pbft',
    file: 'consensus/pbft/encoding.ts',
    find: `      w.varint(s.view).varint(s.index)
      writeDigest(w, s.digest)
`,
    replace: `      w.varint(s.type === 'Proposed' ? s.view : 0).varint(s.index)
      writeDigest(w, s.digest)
`,
    why: 'The signature of a vote does not include the view, so it is valid in every later one (FISCO).',
  },
  'pbft-signers-not-deduplicated': {
    protocol: 'pbft',
    file: 'consensus/pbft/proofs.ts',
    find: 'if (!areDistinctReplicas(statements, rules.replicas))',
    replace: 'if (statements.some(({ sender }) => !rules.replicas.includes(sender)))',
    why: 'A certificate may contain Q statements of one replica, so a faulty one needs no quorum (FISCO checkPrecommitWeight).',
  },
  'pbft-snapshots-by-index-alone': {
    protocol: 'pbft',
    file: 'consensus/pbft/execution.ts',
    find: ` || s.executedBytes >= snapshotBytes`,
    replace: ``,
    why: 'Snapshots are due by the number of indices only, so large batches since the last one can use up the memory.',
    killer: {
      file: 'consensus/pbft/snapshot-by-size.test.ts',
      test: 'all replicas take a snapshot at the first checkpoint after so many bytes',
    },
  },
  'pbft-time-of-any-height': {
    protocol: 'pbft',
    file: 'consensus/pbft/ordering.ts',
    find: `  if (batch.time > latestTime(s)) return park(s, m, out)
`,
    replace: '',
    why: 'The time of a batch may be far in the future, so a faulty primary can make all leases and sessions expire.',
  },
  'pbft-timer-restarted-by-any-progress': {
    protocol: 'pbft',
    file: 'consensus/pbft/requests/forwarding.ts',
    find: `  s.primary?.proposed.delete(key)
  s.justExecuted`,
    replace: `  for (const other of s.waiting.values()) other.elapsed = 0
  s.primary?.proposed.delete(key)
  s.justExecuted`,
    why: 'Any executed request restarts the timers of all others, so a faulty primary can ignore one client forever.',
  },
  'pbft-view-change-before-the-disk': {
    protocol: 'pbft',
    file: 'consensus/pbft/messages.ts',
    find: `  ViewChange: 'durable',`,
    replace: `  ViewChange: 'none',`,
    why: 'A VIEW-CHANGE is sent before it is on disk, so a restarted replica can vote in the view that it had left.',
  },
  'pbft-view-change-of-any-size': {
    protocol: 'pbft',
    file: 'consensus/pbft/proofs.ts',
    find: `    if (index > m.stable + rules.windowIndices) return 'a certificate beyond its window'
`,
    replace: '',
    why: 'A VIEW-CHANGE may contain certificates beyond its window, and so any number of them.',
  },
  'pbft-votes-looked-for': {
    protocol: 'pbft',
    file: 'consensus/pbft/ordering.ts',
    find: `  let slot = s.slots.get(index)
  if (slot === undefined) {`,
    replace: `  let slot = [...s.slots.values()].find((one) => one.index === index)
  if (slot === undefined) {`,
    why: 'Each vote iterates over all open indices, so its cost grows with their number (sawtooth, Fabric).',
  },
  'primary-awaits-clients-for-ever': {
    protocol: 'pbft',
    file: 'consensus/pbft/step.ts',
    find: `  if (tickLockstep(s)) Ordering.proposeQueued(s, out)
`,
    replace: '',
    why: 'The clients of a batch end, and the primary proposes nothing of the others.',
    killer: {
      file: 'consensus/pbft/lockstep.test.ts',
      test: 'do not return',
    },
  },
}
