/**
 * Bugs to plant in PBFT's core: the world that should find each, the file below src/consensus/pbft, and the text
 * to replace.
 */
export const PBFT_MUTANTS = [
  {
    name: 'executed-beyond-the-epoch',
    world: 'adding',
    file: 'execution.ts',
    edits: [['  if (s.ending !== null) return\n', '']],
  },
  {
    name: 'old-commits-kept-beyond-the-epoch',
    world: 'adding',
    file: 'epochs.ts',
    edits: [['at > index || slot.committed === null', 'slot.committed === null']],
  },
  {
    name: 'quorum-of-the-first-epoch',
    world: 'adding',
    file: 'ordering.ts',
    edits: [['const q = quorum(s.replicas.length)', 'const q = quorum(4)']],
  },
  {
    name: 'removed-replica-certifies',
    world: 'removing',
    file: 'quorum.ts',
    edits: [[' || !replicas.includes(sender)', '']],
  },
  {
    name: 'epoch-of-another-change',
    world: 'removing',
    file: 'epochs.ts',
    edits: [['last.digest === lastDigest(s, proof) ? null', 'last.digest !== "" ? null']],
  },
  {
    name: 'not-the-highest-view',
    world: 'three-views',
    file: 'new-view.ts',
    edits: [['known.view < proposed.view', 'known.view > proposed.view']],
  },
  {
    name: 'prepared-set-missing',
    world: 'lying-backup',
    file: 'view-change.ts',
    edits: [['slot.index > s.stable.index) prepared', 'slot.index < s.stable.index) prepared']],
  },
  {
    name: 'proposals-not-compared',
    world: 'lying-successor',
    file: 'new-view.ts',
    edits: [[' || digest !== digests[i])', ')']],
  },
  {
    name: 'proposals-not-counted',
    world: 'lying-successor',
    file: 'new-view.ts',
    edits: [['m.proposals.length !== digests.length', 'm.proposals.length > digests.length']],
  },
  {
    name: 'new-view-senders-not-deduplicated',
    world: 'lying-successor',
    file: 'new-view.ts',
    edits: [['!areDistinctReplicas(m.viewChanges, replicas)', 'm.viewChanges.length === 0']],
  },
  {
    name: 'new-view-of-fewer-than-q',
    world: 'lying-successor',
    file: 'new-view.ts',
    edits: [['if (more !== 0)', 'if (more > 0)']],
  },
  {
    name: 'certificate-signers-not-deduplicated',
    world: 'lying-successor',
    file: 'proofs.ts',
    edits: [['!areDistinctReplicas(statements, rules.replicas)', 'statements.length === 0']],
  },
  {
    name: 'certificate-digests-not-compared',
    world: 'lying-primary',
    file: 'proofs.ts',
    edits: [['prepares.every((prepare) => isSameSlot(prepare, proposed))', 'prepares.length > 0']],
  },
  {
    name: 'commits-of-a-batch-not-compared',
    world: 'lying-primary',
    file: 'proofs.ts',
    edits: [['commits.every((c) => isSameSlot(c, first))', 'commits.length > 0']],
  },
  {
    name: 'proposal-of-a-backup-accepted',
    world: 'lying-backup',
    file: 'ordering.ts',
    edits: [['sender !== primary(s) || sender === s.id)', 'sender === s.id)']],
  },
  {
    name: 'new-view-of-a-backup-accepted',
    world: 'lying-backup',
    file: 'new-view.ts',
    edits: [['m.sender !== primaryOf(replicas, m.view)', '!replicas.includes(m.sender)']],
  },
  {
    name: 'quorum-of-2f+1',
    world: 'six',
    file: 'quorum.ts',
    edits: [['Math.ceil((n + faultsMax(n) + 1) / 2)', '2 * faultsMax(n) + 1']],
  },
  {
    name: 'quorum-of-f+1',
    world: 'lying-primary',
    file: 'quorum.ts',
    edits: [['Math.ceil((n + faultsMax(n) + 1) / 2)', 'faultsMax(n) + 1']],
  },
  {
    name: 'prepares-keyed-without-digest',
    world: 'lying-primary',
    file: 'slot.ts',
    edits: [['      vote.digest === proposed.digest &&\n', '']],
  },
  {
    name: 'commits-keyed-without-digest',
    world: 'lying-primary',
    file: 'slot.ts',
    edits: [['one.view === view && one.digest === digest', 'one.view === view']],
  },
  {
    name: 'prepare-of-the-primary-counted',
    world: 'lying-primary',
    file: 'slot.ts',
    edits: [[' &&\n      vote.sender !== proposed.sender,', ',']],
  },
  {
    name: 'second-proposal-accepted',
    world: 'lying-primary',
    file: 'ordering.ts',
    edits: [
      ['slot.proposed !== null && slot.proposed.view === view', 'slot.proposed?.view === -1'],
      ['slot.preparedIn === s.view || ', ''],
    ],
  },
  {
    name: 'batch-of-another-digest-accepted',
    world: 'lying-primary',
    file: 'ordering.ts',
    edits: [['digestOf(s, batch) !== proposed.digest', 'digestOf(s, batch) === ""']],
  },
  {
    name: 'batch-of-another-digest-executed',
    world: 'lying-backup',
    file: 'status.ts',
    edits: [[' || digestOf(s, m.batch) !== first.digest)', ')']],
  },
  {
    name: 'votes-in-a-view-that-it-left',
    world: 'lying-primary',
    file: 'ordering.ts',
    edits: [
      ["  if (m.view < s.view) return out.note({ ...about, event: 'stale-message' })\n", ''],
      [
        'proposed === null || !s.active || proposed.view !== s.view) return',
        'proposed === null) return',
      ],
      ['slot.committedIn === s.view || ', 'slot.committedIn === proposed.view || '],
      ['slot.committedIn = s.view', 'slot.committedIn = proposed.view'],
    ],
  },
  {
    name: 'h-of-a-view-change-without-proof',
    world: 'lying-successor',
    file: 'proofs.ts',
    edits: [
      [
        'problem = stableProblem(m.checkpoints, rules)',
        'problem = m.stable < 0 ? stableProblem(m.checkpoints, rules) : null',
      ],
      [
        "m.checkpoints[0]?.index !== m.stable) return 'checkpoints",
        "m.stable < 0) return 'checkpoints",
      ],
    ],
  },
  {
    name: 'checkpoint-signers-not-deduplicated',
    world: 'lying-successor',
    file: 'proofs.ts',
    edits: [
      [
        'signersProblem(checkpoints, quorum(rules.replicas.length), rules)',
        "checkpoints.length < quorum(rules.replicas.length) ? 'too few' : null",
      ],
    ],
  },
  {
    name: 'checkpoint-signers-not-counted',
    world: 'lying-backup',
    file: 'proofs.ts',
    edits: [
      [
        'signersProblem(checkpoints, quorum(rules.replicas.length), rules)',
        'signersProblem(checkpoints, 1, rules)',
      ],
    ],
  },
  {
    name: 'checkpoint-on-one-word',
    world: 'checkpoint',
    file: 'checkpoint.ts',
    edits: [['agreeing(s, index, quorum(s.replicas.length))', 'agreeing(s, index, 1)']],
  },
  {
    name: 'checkpoints-of-two-states-added-up',
    world: 'checkpoint',
    file: 'checkpoint.ts',
    edits: [['const group = byDigest.get(one.digest)', 'const group = [...byDigest.values()][0]']],
  },
  {
    name: 'status-believed',
    world: 'lying-successor',
    file: 'status.ts',
    edits: [
      [
        '  helpIntoView(s, from, m, out)\n',
        '  s.lastExecuted = Math.max(s.lastExecuted, m.executed)\n',
      ],
    ],
  },
  {
    name: 'checkpoint-of-another-index',
    world: 'two-checkpoints',
    file: 'proofs.ts',
    edits: [['m.checkpoints[0]?.index !== m.stable', 'm.stable < 0']],
  },
]
