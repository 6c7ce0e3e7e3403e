/** Bugs with which one faulty replica, or plain overload, starves a PBFT cluster (PROTOCOL 19). */
import type { Bugs } from './support/mutant.js'

const FAIRNESS = 'consensus/pbft/fairness.test.ts'
const TIMERS = 'consensus/pbft/requests/timers.ts'
const QUOTA = 'consensus/pbft/requests/quota.ts'
const QUEUE = 'consensus/pbft/requests/queue.ts'
const VIEW_CHANGE = 'consensus/pbft/view-change.ts'
const TENURE = 'consensus/pbft/tenure.ts'

export const BUGS: Bugs = {
  'pbft-junk-buys-time': {
    file: TIMERS,
    find: 'ticks >= workingFactor(s, request) * s.options.requestTicks',
    replace: 'false',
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
    find: 'from : client + from',
    replace: 'from : client',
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
  'pbft-small-requests-have-the-long-limit': {
    file: TIMERS,
    find: '? 2 : 1)',
    replace: '? 2 : 2)',
    why: 'A faulty primary delays each small write beyond its timeout, for a whole trial.',
    caughtBy: { test: { file: FAIRNESS, title: 'is replaced after three timeouts' } },
  },
  'pbft-large-requests-have-the-short-limit': {
    file: TIMERS,
    find: '? 2 : 1)',
    replace: '? 1 : 1)',
    why: 'On a saturated link, each correct primary is replaced and the backlog is sent again.',
    caughtBy: { test: { file: FAIRNESS, title: 'has six timeouts' } },
  },
  'pbft-acknowledged-request-stays-timed': {
    file: VIEW_CHANGE,
    find: '    rechargeIfAnswered(s, waiting)\n',
    replace: '',
    why: 'A faulty backup has its peers time a request that the primary queues behind replays.',
    caughtBy: { test: { file: FAIRNESS, title: 'acknowledges while its peers time it' } },
  },
  'pbft-acknowledged-request-blocks-the-front': {
    file: QUOTA,
    find: '  flows.splice(0, flows.length, ANSWERED)\n',
    replace: '',
    why: 'After a client has given up on a large request, its next ones are never timed.',
    caughtBy: { test: { file: FAIRNESS, title: 'has given up on the requests before it' } },
  },
  'pbft-idle-keys-lend-their-flows': {
    file: QUOTA,
    find: 'isPassed(s, request) ? from : client + from',
    replace: 'client + from',
    why: 'A faulty backup replays the last write of each idle client, and each gets a share of the links.',
    caughtBy: { test: { file: FAIRNESS, title: 'one flow for the last writes' } },
  },
  'pbft-retry-not-timed': {
    file: QUOTA,
    find: 'isPassed(s, request) ? from :',
    replace: 'isPassed(s, request) ? ANSWERED :',
    why: 'A faulty primary ignores the retry of a request that was answered with Overloaded.',
    caughtBy: { test: { file: FAIRNESS, title: 'answered with Overloaded' } },
  },
  'pbft-small-requests-wait-for-large-ones': {
    file: QUEUE,
    find: 'turn.start + Math.min(sizeOf(request), OVERTAKING_BYTES_MAX)',
    replace: 'turn.start',
    why: 'On a saturated link, a small request waits for a large one of every flow.',
    caughtBy: { test: { file: 'consensus/pbft/queue.test.ts', title: 'before the large ones' } },
  },
  'pbft-large-requests-overtaken-without-bound': {
    file: QUEUE,
    find: 'Math.min(sizeOf(request), OVERTAKING_BYTES_MAX)',
    replace: 'sizeOf(request)',
    why: 'A large request waits for as many bytes of every other flow.',
    caughtBy: { test: { file: 'consensus/pbft/queue.test.ts', title: 'within 32 KiB' } },
  },
  'pbft-no-resend-after-reconnection': {
    file: 'consensus/pbft/step.ts',
    find: '  if (input.isReconnected === true) Requests.forwardAgain(s)\n',
    replace: '',
    why: 'A backup repeats its lost requests one front at a time, until they time out.',
    caughtBy: {
      test: { file: 'consensus/pbft/large-requests.test.ts', title: 'after a reconnection' },
    },
  },
  'pbft-reconnection-postpones-broadcast': {
    file: 'consensus/pbft/requests/forwarding.ts',
    find: 'for (const waiting of s.waiting.values()) waiting.handedIn = null',
    replace:
      'for (const waiting of s.waiting.values()) Object.assign(waiting, { handedIn: null, toldElapsed: 0 })',
    why: 'A faulty primary keeps reconnecting, and only one backup ever times the request.',
    caughtBy: { test: { file: FAIRNESS, title: 'cannot postpone the broadcast' } },
  },
  'pbft-repeats-count-as-late': {
    file: TENURE,
    find: '!s.justExecuted.has(requestKey(request))',
    replace: 'true',
    why: 'Any client ends each tenure by repeating an executed request.',
    caughtBy: { test: { file: FAIRNESS, title: 'makes no primary look late' } },
  },
  'pbft-older-repeats-reported': {
    file: TENURE,
    find: ' && payer !== s.id',
    replace: '',
    why: 'In a busy cluster, any client raises `slow-primary` by repeating an executed request.',
    caughtBy: { test: { file: FAIRNESS, title: 'no longer remembers' } },
  },
  'pbft-bulk-load-reported': {
    file: TENURE,
    find: ' + transferTicks(s.waitingBytes)',
    replace: '',
    why: 'A bulk load between sites fails `status --check`.',
    caughtBy: { test: { file: FAIRNESS, title: 'under a bulk load' } },
  },
  'pbft-primary-reports-itself': {
    file: TENURE,
    find: 'if (!isPrimary(s)) s.lastDelay',
    replace: 's.lastDelay',
    why: 'A correct primary with a long queue fails `status --check`.',
    caughtBy: { test: { file: FAIRNESS, title: 'does not report itself' } },
  },
  'pbft-starving-primary-not-reported': {
    file: VIEW_CHANGE,
    find: '  if (s.active && s.tenure.isStarved === true) recordDelay(s)\n',
    replace: '',
    why: 'A primary is voted out within seconds, and no operator learns of it.',
    caughtBy: { test: { file: FAIRNESS, title: 'is replaced after three timeouts' } },
  },
  'epochs-view-entered-after-its-epoch': {
    file: 'consensus/pbft/new-view.ts',
    find: '    if (s.epoch !== m.epoch) return\n',
    replace: '',
    why: "A faulty VIEW-CHANGE with an epoch's last checkpoint crashes a correct replica.",
    caughtBy: {
      test: { file: 'consensus/pbft/epochs.test.ts', title: 'ends within a view change' },
    },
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
    find: ' && !(own && isStarving(s, request, elapsed))',
    replace: '',
    why: 'A faulty primary proposes a request to its only holder, and no other replica times it.',
    caughtBy: { test: { file: FAIRNESS, title: 'to the only backup that has it' } },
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
