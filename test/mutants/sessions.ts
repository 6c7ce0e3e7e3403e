/** Bugs in sessions. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'acknowledged-seq-executed': {
    file: 'machine/machine.ts',
    find: 'if (session === null || seq <= session.ackedThrough) return EXPIRED',
    replace: `if (session === null) return EXPIRED
    if (seq <= session.ackedThrough) return encodeOk(this.#inner.apply(request.command, context))`,
    why: 'A session executes a late copy of a command whose answer the client has already acknowledged.',
    caughtBy: { mode: 'raft' },
  },
  'agreed-time-not-restored': {
    file: 'machine/machine.ts',
    find: `    this.#time = place.time
`,
    replace: '',
    why: 'A restored machine does not continue from the time in its snapshot, so leases and sessions expire at other times than elsewhere.',
    caughtBy: { mode: 'raft' },
  },
  'features-left-out-of-the-snapshot': {
    file: 'machine/snapshot.ts',
    find: `  if (place.features.size > 0) yield* frames.frame(FEATURES, encodeFeatures(place.features))
`,
    replace: '',
    why: 'A snapshot does not contain the enabled features, so a node that starts from it executes commands differently.',
    caughtBy: { mode: 'raft' },
  },
  'leases-wait-for-a-command': {
    file: 'machine/machine.ts',
    find: 'const advancing = this.raise.pending === null ?',
    replace: 'const advancing = this.raise.pending === null && entry.requests.length > 0 ?',
    why: "An entry without requests does not advance the machine's time, so leases in an idle cluster never expire.",
    caughtBy: { mode: 'raft-etcd' },
  },
  'only-the-last-answer-kept': {
    file: 'machine/sessions.ts',
    find: `    session.answers.set(seq, answer)
`,
    replace: `    session.answers.clear()
    session.answers.set(seq, answer)
`,
    why: 'A session keeps only the last answer, so a repeated earlier command is executed again.',
    caughtBy: { mode: 'raft' },
  },
  'ordinal-not-restored': {
    file: 'machine/machine.ts',
    find: `    this.#ordinal = place.ordinal
`,
    replace: '',
    why: 'A restored machine starts counting session ids again, so two clients can get the same session.',
    caughtBy: { mode: 'raft' },
  },
  'retry-executed': {
    file: 'machine/machine.ts',
    find: `    if (stored !== undefined) return stored
`,
    replace: '',
    why: 'A session does not recognize a repeated command, and executes it twice (fabric 1454).',
    caughtBy: {
      mode: 'raft',
      test: {
        file: 'machine/sessions.test.ts',
        title: '20: a known sequence number gets the stored answer',
      },
    },
    attack: {
      numbers: [20],
      defence: 'a request that is ordered again is answered, but not executed',
    },
  },
  'session-bytes-never-given-back': {
    file: 'machine/sessions.ts',
    find: `    session.answerBytes -= answer.length
    this.#answerBytes -= answer.length
`,
    replace: `    this.#answerBytes -= answer.length
`,
    why: "Acknowledged answers still count towards a session's limit, so in the end all its requests are rejected.",
    caughtBy: { mode: 'raft-small' },
  },
  'session-bytes-not-restored': {
    file: 'machine/session-records.ts',
    find: `    session.answerBytes += answer.length
`,
    replace: '',
    why: "The size of stored answers is not restored with a snapshot, so a session's limit differs between nodes.",
    caughtBy: {
      mode: 'raft-small',
      rare: true,
      test: { file: 'machine/sessions.test.ts', title: 'still count after a snapshot is restored' },
    },
  },
  'session-of-anybody': {
    file: 'machine/machine.ts',
    find: `    if (session.user !== user && !mayTakeOver(session.user, user)) return false
`,
    replace: '',
    why: "A user who names another one's session gets the answers stored in it, and uses up its numbers (this happened).",
    caughtBy: { mode: 'raft' },
  },
  'sessions-left-out-of-the-snapshot': {
    file: 'machine/snapshot.ts',
    find: `varint(view.size).finish())
  if (place.features.size > 0) yield* frames.frame(FEATURES, encodeFeatures(place.features))
  const { version = FIRST_VERSION, tally = NO_VOTES, lastChange = null, stateHash = null } = place
  if (version > FIRST_VERSION) yield* frames.frame(VERSION, encodeVersion(version))
  if (tally.ballots.size > 0) yield* frames.frame(TALLY, encodeTally(tally))
  if (lastChange !== null) yield* frames.frame(LAST_CHANGE, encodeLastChange(lastChange))
  if (stateHash !== null) yield* frames.frame(STATE_HASH, utf8Encode(stateHash))
  const { raise = NEVER_RAISED } = place
  if (hasRaise(raise)) yield* frames.frame(RAISE, encodeRaiseState(raise))
  for (const batch of writeSessions(view, snapshotBatchBytes)) yield* frames.frame(SESSIONS, batch)
`,
    replace: `varint(0).finish())
`,
    why: 'A snapshot does not contain the sessions, so a repeated command is executed again after a restore.',
    caughtBy: { mode: 'raft' },
  },
  'snapshot-sees-later-sessions': {
    file: 'machine/sessions.ts',
    find: 'for (const view of this.#views) if (view.number > session.keptAt) view.keep(session)',
    replace: 'session.keptAt = this.#captures',
    why: 'A snapshot contains sessions from a later moment than its data, so a restored node can lose a command (etcd 13766).',
    caughtBy: {
      test: {
        file: 'machine/snapshot.test.ts',
        title: 'changes that happen while the chunks are read are not in the snapshot',
      },
    },
  },
}
