/** Bugs with which one faulty replica, or plain overload, starves a PBFT cluster (PROTOCOL 19). */
import type { Bugs } from './support/mutant.js'

const FAIRNESS = 'consensus/pbft/fairness.test.ts'
const TIMERS = 'consensus/pbft/requests/timers.ts'
const TENURE = 'consensus/pbft/tenure.ts'

export const BUGS: Bugs = {
  'pbft-junk-buys-time': {
    file: TIMERS,
    find: 'Math.max(workingFactor(s) * s.options.requestTicks, s.requestTicks)',
    replace: 'Number.POSITIVE_INFINITY',
    why: 'A primary that orders junk lets all other requests wait until the backstop.',
    caughtBy: {
      mode: 'pbft-starvation',
      test: { file: FAIRNESS, title: 'is replaced after three timeouts' },
    },
  },
  'pbft-whole-backlog-timed': {
    file: TIMERS,
    find: 'bytes < FRONT_BYTES',
    replace: 'true',
    why: 'A faulty backup sends its peers a backlog, and they replace a correct primary for it.',
    caughtBy: { test: { file: FAIRNESS, title: 'causes no vote with a backlog' } },
  },
  'pbft-backlog-timed-but-not-relayed': {
    file: 'consensus/pbft/view-change.ts',
    find: 'of timedRequests(s))',
    replace: 'of s.waiting.values())',
    why: 'Backups time the whole backlog of a faulty peer, but relay only its front to the primary.',
    caughtBy: { mode: 'pbft-starvation' },
  },
  'pbft-mute-primary-relays-to-itself': {
    file: 'consensus/pbft/requests/forwarding.ts',
    find: 'if (s.active && !isPrimary(s)) forward(',
    replace: 'if (s.active) forward(',
    why: 'A primary with a damaged log sends a request to itself, which stops the node.',
    caughtBy: { test: { file: 'consensus/pbft/damaged-log.test.ts', title: 'not to itself' } },
  },
  'pbft-mute-primary-queues': {
    file: 'consensus/pbft/new-view.ts',
    find: '  if (s.mute) return\n',
    replace: '',
    why: 'A primary with a damaged log keeps requests in a queue that it never proposes.',
    caughtBy: { test: { file: 'consensus/pbft/damaged-log.test.ts', title: 'broadcasts its' } },
  },
  'pbft-votes-resent-for-free': {
    file: 'consensus/pbft/status.ts',
    find: '  chargeResend(s, to, 0)\n  out.send(to, vote)',
    replace: '  out.send(to, vote)',
    why: 'False reports of lag make a replica send thousands of votes a second.',
    caughtBy: {
      test: { file: 'consensus/pbft/resend-budget.test.ts', title: 'pays for each commit' },
    },
  },
  'pbft-flows-by-key-alone': {
    file: 'consensus/pbft/requests/quota.ts',
    find: 'ANSWERED : client + from',
    replace: 'ANSWERED : client',
    why: 'What a correct backup relays waits behind the backlog of a faulty one at the primary.',
    caughtBy: { test: { file: FAIRNESS, title: 'causes none if the primary gets the backlog' } },
  },
  'pbft-known-request-joins-no-flow': {
    file: 'consensus/pbft/requests/forwarding.ts',
    find: 'if (!known.flows.includes(flow)) known.flows.push(flow)',
    replace: '',
    why: 'A relayed request keeps its place at the end of the backlog of a faulty backup.',
    caughtBy: { test: { file: FAIRNESS, title: 'causes none if the primary gets the backlog' } },
  },
  'pbft-limit-doubles-without-cap': {
    file: TIMERS,
    find: 'Math.min(doublings, STARVED_DOUBLINGS_MAX)',
    replace: 'doublings',
    why: 'A faulty primary inherits a limit of many seconds.',
    caughtBy: { test: { file: FAIRNESS, title: 'doubles the limit only' } },
  },
  'pbft-faulty-primaries-double-the-limit': {
    file: TIMERS,
    find: 'starvedViews - faultsMax(replicas.length)',
    replace: 'starvedViews',
    why: 'The second of two faulty primaries delays each write beyond its timeout, for a whole trial.',
    caughtBy: { test: { file: FAIRNESS, title: 'doubles the limit only' } },
  },
  'pbft-starved-view-waits-for-checkpoint': {
    file: TENURE,
    find: ' && !isStarved',
    replace: '',
    why: 'A primary that starves a request gets three more seconds.',
    caughtBy: { test: { file: FAIRNESS, title: 'without waiting for a checkpoint' } },
  },
  'pbft-paused-backup-never-votes': {
    file: TENURE,
    find: ' || joins',
    replace: '',
    why: 'A faulty primary keeps one backup behind, and the other two cannot end its view.',
    caughtBy: { test: { file: FAIRNESS, title: 'the timers of one backup are paused' } },
  },
  'pbft-every-backup-joins-votes': {
    file: TENURE,
    find: '!isTiming && ',
    replace: '',
    why: 'A faulty backup ends any tenure by delaying one correct replica.',
    caughtBy: { test: { file: FAIRNESS, title: 'together with one correct backup' } },
  },
  'pbft-proposed-request-never-broadcast': {
    file: 'consensus/pbft/requests/forwarding.ts',
    find: ' && !(waiting.own && waiting.elapsed >= starvedTicks(s))',
    replace: '',
    why: 'A faulty primary proposes a request to its only holder, and no other replica times it.',
    caughtBy: { test: { file: FAIRNESS, title: 'to the only backup that has it' } },
  },
  'pbft-large-requests-broadcast-too-late': {
    file: 'consensus/pbft/requests/forwarding.ts',
    find: ' && !(own && s.tenure.isStarved === true)',
    replace: '',
    why: 'A primary delays the large requests of one backup beyond their timeout, and only that one votes.',
    caughtBy: { test: { file: FAIRNESS, title: 'large requests of one backup' } },
  },
  'pbft-late-primary-passes-its-trial': {
    file: TENURE,
    find: 'isSlow || isLate ||',
    replace: 'isSlow ||',
    why: 'A primary delays each request by almost three timeouts, for its whole tenure.',
    caughtBy: { test: { file: FAIRNESS, title: 'fails its trial' } },
  },
  'pbft-first-trials-by-view-number': {
    file: TENURE,
    find: 's.rates.size <= 2 * faultsMax(replicas.length)',
    replace: 's.view < 2',
    why: 'After a rolling restart a slow primary is compared with nothing, and keeps its tenure.',
    caughtBy: {
      test: { file: 'consensus/pbft/tenure.test.ts', title: 'restarts have erased the rates' },
    },
  },
  'pbft-resends-without-budget': {
    file: 'consensus/pbft/resend-budget.ts',
    find: 'budget.usedBytes < BURST_BYTES',
    replace: 'true',
    why: 'False reports of lag make a replica send thousands of batches a second.',
    caughtBy: {
      mode: 'pbft-starvation',
      test: { file: 'consensus/pbft/resend-budget.test.ts', title: 'a limited number of batches' },
    },
  },
  'pbft-catching-up-uses-the-budget': {
    file: 'consensus/pbft/resend-budget.ts',
    find: ' || index > budget.sentThrough',
    replace: '',
    why: 'A correct replica catches up no faster than a faulty one may repeat requests.',
    caughtBy: {
      test: { file: 'consensus/pbft/resend-budget.test.ts', title: 'each new one at once' },
    },
  },
  'pbft-requests-verified-ahead-of-votes': {
    file: 'server/signed-intake.ts',
    find: '(this.#busyMs ?? 0) >= TURN_MS_MAX',
    replace: 'false',
    why: 'On a saturated CPU, votes wait behind new requests until every view times out.',
    caughtBy: {
      test: { file: 'server/submit-stream.test.ts', title: 'a few signed messages' },
    },
  },
  'pbft-small-commands-cost-nothing': {
    file: 'consensus/client/pbft-window.ts',
    find: 'const COMMAND_BYTES_MIN = 4 * 1024',
    replace: 'const COMMAND_BYTES_MIN = 0',
    why: "A client's smallest window holds more small commands than a slow CPU verifies in time.",
    caughtBy: {
      mode: 'pbft-cpu-overload',
      test: { file: 'client/core/pbft.test.ts', title: 'behind 16 others at first' },
    },
  },
  'pbft-queued-commands-signed-singly': {
    file: 'consensus/client/pbft-window.ts',
    find: 'return delayMs > GATHERING_DELAY_MS && ',
    replace: 'return false && ',
    why: 'A window that grew with shared signatures fills with single ones, and stalls a slow CPU.',
    caughtBy: { test: { file: 'client/core/pbft.test.ts', title: 'to share a signature' } },
  },
  'pbft-primary-proposes-behind-its-new-view': {
    file: 'consensus/pbft/ordering.ts',
    find: 'if (isOpening(s)) return false',
    replace: '',
    why: 'On slow links, the first proposals of each view arrive with expired timestamps.',
    caughtBy: { test: { file: 'consensus/pbft/opening.test.ts', title: 'a view survives' } },
  },
  'pbft-primary-times-out-behind-its-new-view': {
    file: 'consensus/pbft/view-change.ts',
    find: ' && !isOpening(s)',
    replace: '',
    why: 'On slow links, each primary leaves its view before the backups have entered it.',
    caughtBy: { test: { file: 'consensus/pbft/opening.test.ts', title: 'a view survives' } },
  },
  'epochs-wait-for-the-new-replica': {
    file: 'consensus/pbft/epochs.ts',
    find: 'primary(s) === proof.change.replica',
    replace: 'false',
    why: 'Writes wait for a timeout, because the primary of the new epoch has not started.',
    caughtBy: {
      test: { file: 'consensus/pbft/epochs.test.ts', title: 'if the new key is its primary' },
    },
  },
}
