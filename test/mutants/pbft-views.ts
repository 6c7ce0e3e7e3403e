/** Bugs in PBFT's view changes. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'pbft-damaged-view-change-counted': {
    protocol: 'pbft',
    file: 'consensus/pbft/view-change.ts',
    find: `  if (problem !== null) return out.note({ ...about, event: 'view-change-refused', detail: problem })
`,
    replace: `  if (problem !== null) out.note({ ...about, event: 'view-change-refused', detail: problem })
`,
    why: 'A VIEW-CHANGE with an invalid certificate is counted, so the NEW-VIEW that contains it is rejected (concord 50).',
  },
  'pbft-far-views-kept': {
    protocol: 'pbft',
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
  },
  'pbft-heard-once-for-ever': {
    protocol: 'pbft',
    file: 'consensus/pbft/connectivity.ts',
    find: `  s.heard.clear()
`,
    replace: '',
    why: 'A peer counts as reachable once it has been heard, so a replica that is cut off times out and leaves the view alone.',
    killer: {
      file: 'consensus/pbft/connectivity.test.ts',
      test: 'with an open request stays in its view, and the next failure costs no view',
    },
  },
  'pbft-new-view-not-recorded': {
    protocol: 'pbft',
    file: 'consensus/pbft/new-view.ts',
    find: `  out.persist({ type: 'NewViewAccepted', newView: m })
`,
    replace: '',
    why: 'A replica does not record the NEW-VIEW that it accepted, so after a restart it may accept other proposals in that view.',
  },
  'pbft-new-view-of-all': {
    protocol: 'pbft',
    file: 'consensus/pbft/new-view.ts',
    find: 'asking.slice(0, quorum(s.replicas.length))',
    replace: 'asking.slice(0)',
    why: 'A NEW-VIEW contains all view changes instead of Q, so it can exceed the largest message, and the view never begins.',
  },
  'pbft-new-view-senders-not-deduplicated': {
    protocol: 'pbft',
    file: 'consensus/pbft/new-view.ts',
    find: `  if (!areDistinctReplicas(m.viewChanges, replicas))
    return 'view changes of replicas that are not distinct'
`,
    replace: '',
    why: 'A NEW-VIEW may contain Q view changes of one sender, so a faulty primary needs no quorum (Fabric 0.6 recvNewView, FISCO isValidNewViewMsg).',
  },
  'pbft-not-the-highest-view': {
    protocol: 'pbft-small',
    file: 'consensus/pbft/new-view.ts',
    find: 'if (known === undefined || known.view < proposed.view)',
    replace: 'if (known === undefined || known.view > proposed.view)',
    why: 'Of two certificates for an index the one of the lower view is used, so a committed batch can be replaced (themis takes any).',
  },
  'pbft-null-requests-left-out': {
    protocol: 'pbft',
    file: 'consensus/pbft/new-view.ts',
    find: 'digests.push(best.get(index)?.digest ?? nullDigest)',
    replace: 'digests.push(best.get(index)?.digest ?? [...best.values()][0]?.digest ?? nullDigest)',
    why: 'An index without a certificate gets the batch of another index instead of the null batch, so that batch is executed twice.',
  },
  'pbft-o-may-be-shorter': {
    protocol: 'pbft',
    file: 'consensus/pbft/new-view.ts',
    find: 'if (m.proposals.length !== digests.length)',
    replace: 'if (m.proposals.length > digests.length)',
    why: 'A NEW-VIEW with fewer proposals than its view changes require is accepted, so a committed batch can be lost.',
  },
  'pbft-o-not-compared': {
    protocol: 'pbft',
    file: 'consensus/pbft/new-view.ts',
    find: 'if (index !== from + 1 + i || digest !== digests[i])',
    replace: 'if (index !== from + 1 + i)',
    why: 'The proposals of a NEW-VIEW are not compared with its view changes, so a faulty primary can replace a committed batch (FISCO).',
  },
  'pbft-old-requests-count': {
    protocol: 'pbft',
    file: 'consensus/pbft/tenure.ts',
    find: '    if (seq <= (s.lastSeqs.get(key) ?? 0)) continue\n',
    replace: '',
    why: "Requests that were executed long ago count towards a primary's throughput, so a slow primary that repeats them is not replaced.",
  },
  'pbft-patience-before-it-has-met': {
    protocol: 'pbft',
    file: 'consensus/pbft/view-change.ts',
    find: 'hasQuorumContact(s) ? longestWait(s) : 0',
    replace: 'longestWait(s)',
    why: 'View-change timers run without contact to a quorum, so a replica that starts early or is cut off leaves the view alone.',
    killer: {
      file: 'consensus/pbft/view-change-timers.test.ts',
      test: 'a replica that starts long before the others does not leave the view',
    },
  },
  'pbft-patience-waits-for-all': {
    protocol: 'pbft',
    file: 'consensus/pbft/connectivity.ts',
    find: 's.heard.size + 1 < quorum(s.replicas.length)',
    replace: 's.heard.size + 1 < s.replicas.length',
    why: 'View-change timers run only while all replicas are reachable, so one silent replica keeps a silent primary in place.',
    killer: {
      file: 'consensus/pbft/connectivity.test.ts',
      test: 'the primary included (4, 1)',
    },
  },
  'pbft-prepared-set-missing': {
    protocol: 'pbft',
    file: 'consensus/pbft/view-change.ts',
    find: 'const prepared = preparedAbove(s)',
    replace: 'const prepared = preparedAbove(s).slice(0, 0)',
    why: 'A VIEW-CHANGE contains no prepared certificates, so a committed batch can be lost (sawtooth-pbft).',
  },
  'pbft-primary-chooses-the-next': {
    protocol: 'pbft',
    file: 'consensus/pbft/view-change.ts',
    find: 's.active && view === s.view + 1',
    replace: 's.active && view !== undefined && view > s.view',
    why: "Replicas follow a primary that leaves its view to any later one, so faulty replicas can hand the primary's role to each other.",
    killer: {
      file: 'consensus/pbft/view-change.test.ts',
      test: 'replicas do not follow a primary over a view, so it cannot choose its successor',
    },
  },
  'pbft-primary-for-ever': {
    protocol: 'pbft',
    file: 'consensus/pbft/tenure.ts',
    find: 'tenure.isOver = isSlow || tenure.elapsed >= tenureTicks || s.view < replicas.length',
    replace: 'tenure.isOver = isSlow && tenureTicks < 0',
    why: 'A slow primary that never causes a timeout is never replaced, so it can slow the cluster down forever (Aardvark).',
  },
  'pbft-tenures-not-compared': {
    protocol: 'pbft',
    file: 'consensus/pbft/tenure.ts',
    find: '2 * done < usual && ',
    replace: 'done > usual && ',
    why: 'The throughput of primaries is not compared, so a slow one keeps a full tenure each time.',
  },
  'pbft-view-change-never-timed-out': {
    protocol: 'pbft',
    file: 'consensus/pbft/view-change.ts',
    find: 'if (s.viewChangeElapsed < s.viewChangeTicks) return',
    replace: 'if (s.viewChangeTicks > 0) return',
    why: 'A replica waits forever for a NEW-VIEW that does not arrive.',
  },
  'pbft-waits-for-those-of-its-own-view': {
    protocol: 'pbft',
    file: 'consensus/pbft/view-change.ts',
    find: `  if (left.length < q) return
`,
    replace: `  if (left.filter((m) => m.view === s.view).length < q) return
`,
    why: 'A view change times out only if Q replicas ask for the same view, so three replicas in different views never agree on one.',
  },
}
