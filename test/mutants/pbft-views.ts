/** Bugs in PBFT's view changes. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'pbft-one-closed-link-ends-the-view': {
    file: 'consensus/pbft/lost-primary.ts',
    find: ' || by.length < quorum(s.replicas.length)',
    replace: '',
    why: 'A backup leaves its view alone when its connection from the primary closes.',
    caughtBy: {
      mode: 'pbft',
      test: { file: 'consensus/pbft/lost-primary.test.ts', title: 'f faulty replicas of 4' },
    },
  },
  'pbft-damaged-view-change-counted': {
    file: 'consensus/pbft/view-change.ts',
    find: `  if (problem !== null) return out.note({ ...about, event: 'view-change-refused', detail: problem })
`,
    replace: `  if (problem !== null) out.note({ ...about, event: 'view-change-refused', detail: problem })
`,
    why: 'A VIEW-CHANGE with an invalid certificate is counted, so the NEW-VIEW that contains it is rejected (concord 50).',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-new-view.test.ts',
        title: '7: ignores a view change with one invalid certificate, but not those of others',
      },
    },
    attack: { numbers: [7], defence: 'a VIEW-CHANGE with any invalid part is ignored as a whole' },
  },
  'pbft-far-views-kept': {
    file: 'consensus/pbft/view-change.ts',
    find: `  s.viewChanges.set(m.sender, m)
  settle(s, out)
}

export function countOwn`,
    replace: `  s.viewChanges.set(\`\${m.sender} \${m.view}\`, m)
  settle(s, out)
}

export function countOwn`,
    why: 'Every VIEW-CHANGE of a sender is kept, for any view, so a faulty replica can use up the memory of others (Besu GHSA-23rh-rrqg-wq82).',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-flooding.test.ts',
        title: '25: far indices, views and checkpoints use no memory',
      },
    },
    attack: { numbers: [25], defence: 'only the newest VIEW-CHANGE of each replica is stored' },
  },
  'pbft-heard-once-for-ever': {
    file: 'consensus/pbft/connectivity.ts',
    find: `  s.heard.clear()
`,
    replace: '',
    why: 'A peer counts as reachable once it has been heard, so a replica that is cut off times out and leaves the view alone.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/connectivity.test.ts',
        title: 'with an open request stays in its view, and the next failure costs no view',
      },
    },
  },
  'pbft-new-view-not-recorded': {
    file: 'consensus/pbft/new-view.ts',
    find: `  out.persist({ type: 'NewViewAccepted', newView: m })
`,
    replace: '',
    why: 'A replica does not record the NEW-VIEW that it accepted, so after a restart it may accept other proposals in that view.',
    caughtBy: { mode: 'pbft' },
  },
  'pbft-new-view-of-all': {
    file: 'consensus/pbft/new-view.ts',
    find: 'asking.slice(0, quorum(s.replicas.length))',
    replace: 'asking.slice(0)',
    why: 'A NEW-VIEW contains all view changes instead of Q, so it can exceed the largest message, and the view never begins.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/new-view-size.test.ts',
        title: '17: a NEW-VIEW contains Q view changes, however many the primary has',
      },
    },
    attack: { numbers: [17], defence: 'a NEW-VIEW contains only the Q view changes that it needs' },
  },
  'pbft-new-view-senders-not-deduplicated': {
    file: 'consensus/pbft/new-view.ts',
    find: `  if (!areDistinctReplicas(m.viewChanges, replicas))
    return 'view changes of replicas that are not distinct'
`,
    replace: '',
    why: 'A NEW-VIEW may contain Q view changes of one sender, so a faulty primary needs no quorum (Fabric 0.6 recvNewView, FISCO isValidNewViewMsg).',
    caughtBy: {
      test: { file: 'consensus/pbft/attacks-new-view.test.ts', title: '1: a sender counted twice' },
      world: 'pbft/lying-successor',
    },
    attack: { numbers: [1], defence: 'a NEW-VIEW needs view changes of Q distinct replicas' },
  },
  'pbft-not-the-highest-view': {
    file: 'consensus/pbft/new-view.ts',
    find: 'if (known === undefined || known.view < proposed.view)',
    replace: 'if (known === undefined || known.view > proposed.view)',
    why: 'Of two certificates for an index the one of the lower view is used, so a committed batch can be replaced (themis takes any).',
    caughtBy: {
      mode: 'pbft-small',
      rare: true,
      test: {
        file: 'consensus/pbft/attacks-new-view.test.ts',
        title: '5: of two certificates for an index the one of the higher view counts',
      },
      world: 'pbft/three-views',
    },
    attack: {
      numbers: [5],
      defence: 'of two certificates for an index, the one of the higher view counts',
    },
  },
  'pbft-null-requests-left-out': {
    file: 'consensus/pbft/new-view.ts',
    find: 'digests.push(best.get(index)?.digest ?? nullDigest)',
    replace: 'digests.push(best.get(index)?.digest ?? [...best.values()][0]?.digest ?? nullDigest)',
    why: 'An index without a certificate gets the batch of another index instead of the null batch, so that batch is executed twice.',
    caughtBy: {
      mode: 'pbft',
      test: { file: 'consensus/scenario.test.ts', title: 'null-request.txt' },
    },
  },
  'pbft-o-may-be-shorter': {
    file: 'consensus/pbft/new-view.ts',
    find: 'if (m.proposals.length !== digests.length)',
    replace: 'if (m.proposals.length > digests.length)',
    why: 'A NEW-VIEW with fewer proposals than its view changes require is accepted, so a committed batch can be lost.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-new-view.test.ts',
        title: '3: a prepared request left out',
      },
      world: 'pbft/lying-successor',
    },
    attack: {
      numbers: [3],
      defence: 'a NEW-VIEW must contain every proposal that follows from its view changes',
    },
  },
  'pbft-o-not-compared': {
    file: 'consensus/pbft/new-view.ts',
    find: 'if (index !== from + 1 + i || digest !== digests[i])',
    replace: 'if (index !== from + 1 + i)',
    why: 'The proposals of a NEW-VIEW are not compared with its view changes, so a faulty primary can replace a committed batch (FISCO).',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-new-view.test.ts',
        title: '3: another batch in its place',
      },
      world: 'pbft/lying-successor',
    },
    attack: {
      numbers: [3],
      defence: 'each replica computes the proposals of a NEW-VIEW itself and compares them',
    },
  },
  'pbft-old-requests-count': {
    file: 'consensus/pbft/tenure.ts',
    find: '    if (seq <= (s.lastSeqs.get(key) ?? 0)) continue\n',
    replace: '',
    why: "Requests that were executed long ago count towards a primary's throughput, so a slow primary that repeats them is not replaced.",
    caughtBy: {
      test: {
        file: 'consensus/pbft/tenure.test.ts',
        title: '27: that fills its batches with old requests is judged by the new ones',
      },
    },
    attack: { numbers: [27], defence: "only new requests count towards a primary's throughput" },
  },
  'pbft-patience-before-it-has-met': {
    file: 'consensus/pbft/view-change.ts',
    find: 'hasQuorumContact(s) && areRequestTimersRunning(s)',
    replace: 'areRequestTimersRunning(s)',
    why: 'View-change timers run without contact to a quorum, so a replica that starts early or is cut off leaves the view alone.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/view-change-timers.test.ts',
        title: 'a replica that starts long before the others does not leave the view',
      },
    },
  },
  'pbft-patience-waits-for-all': {
    file: 'consensus/pbft/connectivity.ts',
    find: 's.heard.size + 1 < quorum(s.replicas.length)',
    replace: 's.heard.size + 1 < s.replicas.length',
    why: 'View-change timers run only while all replicas are reachable, so one silent replica keeps a silent primary in place.',
    caughtBy: {
      test: { file: 'consensus/pbft/connectivity.test.ts', title: 'the primary included (4, 1)' },
    },
  },
  'pbft-prepared-set-missing': {
    file: 'consensus/pbft/view-change.ts',
    find: 'const prepared = preparedAbove(s)',
    replace: 'const prepared = preparedAbove(s).slice(0, 0)',
    why: 'A VIEW-CHANGE contains no prepared certificates, so a committed batch can be lost (sawtooth-pbft).',
    caughtBy: {
      mode: 'pbft',
      test: {
        file: 'consensus/pbft/attacks-durability.test.ts',
        title: '4: a view change shows everything that the replica prepared above h',
      },
      world: 'pbft/lying-backup',
      twins: true,
    },
    attack: {
      numbers: [4],
      defence: 'a VIEW-CHANGE contains everything that was prepared above h',
    },
  },
  'pbft-primary-chooses-the-next': {
    file: 'consensus/pbft/view-change.ts',
    find: 's.active && view === s.view + 1',
    replace: 's.active && view !== undefined && view > s.view',
    why: "Replicas follow a primary that leaves its view to any later one, so faulty replicas can hand the primary's role to each other.",
    caughtBy: {
      test: {
        file: 'consensus/pbft/view-change.test.ts',
        title: 'replicas do not follow a primary over a view, so it cannot choose its successor',
      },
    },
  },
  'pbft-primary-for-ever': {
    file: 'consensus/pbft/tenure.ts',
    find: 'tenure.isOver = isSlow || isLate || isUncompared || tenure.elapsed >= tenureTicks',
    replace: 'tenure.isOver = isSlow && tenureTicks < 0',
    why: 'A slow primary that never causes a timeout is never replaced, so it can slow the cluster down forever (Aardvark).',
    caughtBy: {
      test: {
        file: 'consensus/pbft/tenure.test.ts',
        title: '27: that is always just in time is replaced, after one trial each time',
      },
    },
    attack: { numbers: [27], defence: 'the tenure of a primary is limited' },
  },
  'pbft-tenures-not-compared': {
    file: 'consensus/pbft/tenure.ts',
    find: '2 * done < usual && ',
    replace: 'done > usual && ',
    why: 'The throughput of primaries is not compared, so a slow one keeps a full tenure each time.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/tenure.test.ts',
        title: '27: that is always just in time is replaced, after one trial each time',
      },
    },
    attack: {
      numbers: [27],
      defence: 'a primary that executes less than others has a short tenure',
    },
  },
  'pbft-lone-replica-stays-out': {
    file: 'consensus/pbft/tenure.ts',
    find: 'if (tickAlone(s) ||',
    replace: 'if (',
    why: 'A replica that has left its view alone never votes again in an idle cluster.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/tenure.test.ts',
        title: 'is followed by an idle cluster, but once in a tenure at most',
      },
    },
  },
  'pbft-lone-replica-ends-each-view': {
    file: 'consensus/pbft/tenure.ts',
    find: 'cutPauseTicks === 0 ||',
    replace: 'cutPauseTicks >= 0 ||',
    why: 'One faulty replica ends each view until its own comes.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/tenure.test.ts',
        title: 'is followed by an idle cluster, but once in a tenure at most',
      },
    },
  },
  'pbft-view-without-quorum-stays': {
    file: 'consensus/pbft/tenure.ts',
    find: ' || inView.length < quorum(s.replicas.length)',
    replace: '',
    why: 'Three running replicas stay in two views, and the clients of one find no primary.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/tenure.test.ts',
        title: 'is followed at any time if the view has no quorum without it',
      },
    },
  },
  'pbft-view-change-never-timed-out': {
    file: 'consensus/pbft/view-change.ts',
    find: 'if (s.viewChangeElapsed < s.viewChangeTicks) return',
    replace: 'if (s.viewChangeTicks > 0) return',
    why: 'A replica waits forever for a NEW-VIEW that does not arrive.',
    caughtBy: {
      mode: 'pbft',
      rare: true,
      test: {
        file: 'consensus/pbft/view-change.test.ts',
        title: 'f consecutive primaries may be silent',
      },
    },
  },
  'pbft-waits-for-those-of-its-own-view': {
    file: 'consensus/pbft/view-change.ts',
    find: `  if (left.length < q) return
`,
    replace: `  if (left.filter((m) => m.view === s.view).length < q) return
`,
    why: 'A view change times out only if Q replicas ask for the same view, so three replicas in different views never agree on one.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/view-change.test.ts',
        title: '9: three replicas that ask for different views agree on one',
      },
    },
    attack: {
      numbers: [9],
      defence: 'a view change times out once Q replicas ask for its view or a later one',
    },
  },
  'pbft-new-view-of-fewer-than-q': {
    file: 'consensus/pbft/new-view.ts',
    find: 'if (more !== 0)',
    replace: 'if (more > 0)',
    why: 'A NEW-VIEW with fewer than Q view changes is accepted, so it can leave out a committed batch.',
    caughtBy: { world: 'pbft/lying-successor' },
  },
  'pbft-certificate-digests-not-compared': {
    file: 'consensus/pbft/proofs.ts',
    find: 'prepares.every((prepare) => isSameSlot(prepare, proposed))',
    replace: 'prepares.length > 0',
    why: 'PREPAREs for another batch count in the certificate of a view change.',
    caughtBy: { world: 'pbft/lying-primary' },
  },
  'pbft-new-view-of-a-backup-accepted': {
    file: 'consensus/pbft/new-view.ts',
    find: 'm.sender !== primaryOf(replicas, m.view)',
    replace: '!replicas.includes(m.sender)',
    why: 'A replica accepts a NEW-VIEW that does not come from the primary of that view.',
    caughtBy: { world: 'pbft/lying-backup' },
  },
  'pbft-votes-in-a-view-that-it-left': {
    file: 'consensus/pbft/ordering.ts',
    find: "  if (m.view < s.view) return out.note({ ...about, event: 'stale-message' })\n",
    replace: '',
    also: [
      {
        find: 'proposed === null || !s.active || proposed.view !== s.view) return',
        replace: 'proposed === null) return',
      },
      {
        find: 'slot.committedIn === s.view || ',
        replace: 'slot.committedIn === proposed.view || ',
      },
      { find: 'slot.committedIn = s.view', replace: 'slot.committedIn = proposed.view' },
    ],
    why: 'A replica sends a COMMIT in a view that it has left, so its VIEW-CHANGE lacks a batch that may commit.',
    caughtBy: { world: 'pbft/lying-primary' },
  },
  'pbft-checkpoint-of-another-index': {
    file: 'consensus/pbft/proofs.ts',
    find: 'm.checkpoints[0]?.index !== m.stable',
    replace: 'm.stable < 0',
    why: 'A VIEW-CHANGE proves its h with the certificate of another checkpoint.',
    caughtBy: { world: 'pbft/two-checkpoints' },
  },
}
