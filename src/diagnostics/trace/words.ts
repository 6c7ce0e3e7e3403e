/** The wording of a trace, which the command line and the dashboard share. */
import { listed } from '../incident/words.js'
import {
  type CommandTrace,
  type Delivery,
  ELECTION_EVENTS,
  type RequestTrace,
  type Step,
} from './trace.js'

const FATES: ReadonlyMap<string, string> = new Map([
  ['blocked', 'dropped by SetPartition'],
  ['lost', 'dropped by SetFaults'],
  ['disconnected', 'dropped: no connection'],
  ['full', 'dropped: the queue is full'],
  ['not-arrived', 'not arrived'],
])

export function milliseconds(ms: number): string {
  return `${Math.max(0, ms).toFixed(ms < 99.95 ? 1 : 0)} ms`
}

/** Returns a trace's titled sections. Opening the session is shown only if a fault affected it. */
export function sectionsOf({ opening, command }: CommandTrace): [title: string, RequestTrace][] {
  const sections: [string, RequestTrace][] = command === null ? [] : [['The command', command]]
  if (opening === null) return sections
  if (command === null) return [['The session did not open, so the command was not sent', opening]]
  // Ignore pre-votes, which a partitioned node requests all the time.
  const isStruck =
    opening.steps.some(
      ({ kind, detail }) => kind === 'election' && detail !== 'became-pre-candidate',
    ) || opening.missing.some(({ state }) => state === 'no-quorum')
  return isStruck ? [['Opening the session', opening], ...sections] : sections
}

export function nameOfMessage(message: string): string {
  return message === 'AppendEntriesReply' ? 'acknowledgement' : message
}

export function deliveryText({ fate, sentMs, arrivedMs }: Delivery): string {
  return arrivedMs === undefined
    ? (FATES.get(fate) ?? 'arrival unknown')
    : milliseconds(arrivedMs - sentMs)
}

export interface Context {
  readonly isPbft: boolean
  readonly voters: number
  /** The request's first log index. Steps of any other entry are labelled with their index. */
  readonly firstIndex: number
}

export function textOf(step: Omit<Step, 'text'>, context: Context): string {
  const text = phraseOf(step, context)
  const { index = context.firstIndex } = step
  const isClear = index === context.firstIndex || text.includes(`entry ${index}`)
  return isClear ? text : `${text} [entry ${index}]`
}

function phraseOf(step: Omit<Step, 'text'>, { isPbft, voters }: Context): string {
  const { index, term, detail = '', quorum = [], to = [], from } = step
  const entry = `entry ${index}`
  const message = nameOfMessage(step.message ?? '')
  const by = `by ${listed(quorum)} (${quorum.length} of ${voters})`
  switch (step.kind) {
    case 'received':
      if (detail === 'view-change') return `received during the view change to view ${term}`
      return `received as ${detail} in ${isPbft ? 'view' : 'term'} ${term}`
    case 'waiting':
      return "waits for an entry that enables the cluster's features"
    case 'appended':
      if (detail === 'fetched') return `fetched ${entry}`
      return `${isPbft ? 'pre-prepared' : 'appended'} as ${entry}`
    case 'synced':
      return `WAL synced (${milliseconds(step.waitedMs ?? 0)})`
    case 'sent':
      return `${message} to ${to.map((one) => `${one.node} (${deliveryText(one)})`).join(', ')}`
    case 'arrived':
      return `${message} from ${from}`
    case 'prepared':
      return `prepared ${by}`
    case 'committed':
      return quorum.length > 0 ? `committed ${by}` : 'learned of the commit'
    case 'applied':
      if (detail === 'copy') return `skipped the copy in ${entry}`
      return isPbft ? 'executed' : 'applied'
    case 'answered':
      return detail === '' ? 'answered' : `returned an error: ${detail}`
    case 'truncated':
      return `removed ${entry}, which a later leader does not have`
    case 'restored':
      return `installed a snapshot in place of ${entry}`
    case 'election': {
      const event = `${ELECTION_EVENTS.get(detail) ?? detail} ${term}`
      return quorum.length > 0 ? `${event}, asked for by ${listed(quorum)}` : event
    }
    case 'reply':
      return detail === '' ? `reply from ${from}` : `error from ${from}: ${detail}`
    case 'accepted':
      return `accepted the matching replies of ${listed(quorum)}`
  }
}
