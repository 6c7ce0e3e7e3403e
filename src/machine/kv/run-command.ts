/** Executes commands that have passed validation, and makes the checks that depend on the state. */

import { SMALL_RESPONSE_BYTES_MAX } from '../../base/response-size.js'
import type { Steps } from '../../base/steps.js'
import { runAuth, type TokenListener } from '../auth/auth-commands.js'
import type { Caller } from '../auth/caller.js'
import type { ApplyContext, QueryMeter } from '../state-machine.js'
import { runAlarm } from './alarm-commands.js'
import { answerFits } from './answer-size.js'
import { runChanges } from './changes.js'
import type { Command } from './commands.js'
import type { Counts } from './counts.js'
import { KV_ERRORS, type KvError } from './errors.js'
import { grantLease, keepAlive, listLeases, revokeLease, timeToLive } from './lease-commands.js'
import { checkReadRevision, readRange } from './range.js'
import {
  ANSWER_BYTES_MAX,
  encodeError,
  encodeReply,
  type Reply,
  withEncodedSize,
} from './replies.js'
import type { Store } from './store.js'
import { runTxn } from './txn.js'
import { checkPutState, runDeleteRange, runPut } from './writes.js'

type KeyCommand = Exclude<
  Command,
  { readonly type: `Lease${string}` | 'Alarm' | 'Changes' | 'Auth' }
>

export interface RunContext {
  readonly caller: Caller | null
  readonly context: Pick<ApplyContext, 'index' | 'time' | 'principal' | 'features'>
  readonly tokens: TokenListener | null
  readonly userChanged?: (name: string) => void
  /** Called before and after a compaction. */
  readonly compacting: (revision: number) => void
  readonly compacted: () => void
  /** The revision that a query reads, or null for a command. */
  readonly readAt: number | null
  /** For a rewound query: the store's compact revision when the query first began. */
  readonly compactRevision?: number
}

/** Runs a query of keys, and sets `meter.rewind`. The caller must pin the revision. */
export function* runRewindably(
  store: Store,
  command: KeyCommand,
  run: RunContext,
  meter: QueryMeter,
): Steps<Uint8Array> {
  const { compactRevision } = store
  let steps = runCommand(store, command, run, meter)
  meter.rewind = () => {
    meter.responseBytes = 0
    steps = runCommand(store, command, { ...run, compactRevision }, meter)
  }
  for (; ; yield) {
    const step = steps.next()
    if (step.done === true) return step.value
  }
}

/** Executes a command, and returns its encoded result. The caller commits the revision. */
export function* runCommand(
  store: Store,
  command: Command,
  run: RunContext,
  meter?: QueryMeter,
): Steps<Uint8Array> {
  const { caller, context, tokens, userChanged } = run
  const { index, principal = null, features } = context
  switch (command.type) {
    case 'Auth':
      return runAuth(store, command.request, {
        caller,
        index,
        principal,
        features,
        tokens,
        userChanged,
      })
    case 'LeaseGrant':
      return grantLease(store, command.request, context)
    case 'LeaseRevoke':
      return yield* revokeLease(store, command.request)
    case 'LeaseKeepAlives':
      return keepAlive(store, command.request, context)
    case 'LeaseTimeToLive':
      return yield* timeToLive(store, command.request, context)
    case 'LeaseLeases':
      return yield* listLeases(store)
    case 'Alarm':
      return runAlarm(store, command.request, index)
    case 'Changes':
      return runChanges(store, command.request)
    default: {
      const reply = yield* runOnKeys(store, command, run)
      if ('code' in reply) return encodeError(reply)
      // Only reads can fail here. The size of a write's response was checked before it ran.
      if (reply.size > ANSWER_BYTES_MAX) return encodeError(KV_ERRORS.answerTooLarge)
      if (meter !== undefined && reply.size > SMALL_RESPONSE_BYTES_MAX) {
        meter.responseBytes = reply.size
        yield
      }
      const result = yield* encodeReply(reply)
      // Update the metrics last, because a query may be dropped at any step and restarted.
      if (countRanges(store.counts, reply) > 1) store.counts.txns++
      return result
    }
  }
}

/** Adds the reply's ranges to the metrics. Returns the number of operations in the reply. */
function countRanges(counts: Counts, reply: Reply): number {
  if (reply.type === 'Range') counts.ranges++
  if (reply.type !== 'Txn') return 1
  let operations = 0
  for (const response of reply.responses) operations += countRanges(counts, response)
  return operations
}

function* runOnKeys(store: Store, command: KeyCommand, run: RunContext): Steps<Reply | KvError> {
  const { readAt, compactRevision = store.compactRevision } = run
  switch (command.type) {
    case 'Put':
      return checkPutState(store, command.request) ?? runPut(store, command.request)
    case 'Range':
      return (
        checkReadRevision(store, command.request.revision, compactRevision) ??
        (yield* readRange(
          store,
          command.request,
          readAt ?? store.visibleRevision,
          store.limits.collectedBytesMax,
        ))
      )
    case 'DeleteRange':
      return (yield* answerFits(store, [command]))
        ? yield* runDeleteRange(store, command.request)
        : KV_ERRORS.answerTooLarge
    case 'Txn':
      return yield* runTxn(store, command.request, readAt, compactRevision)
    case 'Compact': {
      const revision = command.request.revision
      if (revision <= store.compactRevision) return KV_ERRORS.compacted
      if (revision > store.revision) return KV_ERRORS.futureRevision
      run.compacting(revision)
      store.compact(revision)
      run.compacted()
      return withEncodedSize({ type: 'Compact', revision: store.revision })
    }
    case 'Refused':
      return command.error
  }
}
