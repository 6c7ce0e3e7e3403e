/** Retries or cancels the jobs that the user has selected, and reports what was done. */
import { useEffect, useRef, useState } from 'preact/hooks'
import type {
  CountedJobs,
  JobState,
  JobsChangedAnswer,
  NamedJob,
} from '../../src/diagnostics/dashboard-tables.js'
import type { Tone } from '../shared/components.js'
import { isOutcomeUnknown, messageOf, post } from './api.js'
import { formatCount } from './table-parts.js'
import { refreshViews } from './use-polled.js'

/** The jobs as the page showed them. The node skips those that have changed since. */
export type Selection = readonly NamedJob[] | CountedJobs

interface Outcome {
  readonly text: string
  readonly tone: Tone
}

const WORDS = {
  retry: { doing: 'Retrying', done: 'Retried', or: ', or a newer job has the same id' },
  cancel: { doing: 'Cancelling', done: 'Cancelled', or: '' },
} as const
type Verb = keyof typeof WORDS

export function sizeOf(selection: Selection): number {
  return 'count' in selection ? selection.count : selection.length
}

export function useJobAction(place: { prefix: string; queue: string; state: JobState }) {
  const [outcome, setOutcome] = useState<Outcome>({ text: '', tone: 'plain' })
  const [running, setRunning] = useState<Selection | null>(null)
  const isStopped = useRef(false)
  const bar = useRef<HTMLDivElement>(null)
  const stop = () => {
    isStopped.current = true
    setOutcome({ text: 'Stopping …', tone: 'plain' })
  }
  // Stop on unmount, because no other view has a button for that.
  useEffect(() => stop, [])
  const run = async (verb: Verb, selection: Selection) => {
    const { doing, done } = WORDS[verb]
    isStopped.current = false
    setRunning(selection)
    // Move the focus, because the clicked button disappears with its job.
    bar.current?.focus({ preventScroll: true })
    let [count, next]: [number, string | null] = [0, null]
    const progress = () =>
      `${count.toLocaleString('en')} of ${formatCount(sizeOf(selection), 'job')}`
    try {
      do {
        setOutcome({ text: `${doing} … ${count === 0 ? '' : progress()}`, tone: 'plain' })
        const fields = { ...place, ...requestOf(selection, count, next) }
        const answer: JobsChangedAnswer = await post(`${verb}-jobs`, fields)
        count += answer.count
        next = answer.next
      } while (next !== null && !isStopped.current)
      setOutcome(
        next === null
          ? outcomeOf(verb, place.state, selection, count)
          : { text: `Stopped. ${done} ${progress()}.`, tone: 'warn' },
      )
    } catch (error) {
      const before = count === 0 ? '' : `${done} ${progress()}. `
      const failure = isOutcomeUnknown(error)
        ? `The last request may have been executed: ${messageOf(error)}. The list shows which jobs are left.`
        : `${doing} has failed: ${messageOf(error)}.`
      setOutcome({ text: before + failure, tone: 'bad' })
    }
    setRunning(null)
    refreshViews()
  }
  const mayStop = running !== null && 'count' in running
  return { run, stop: mayStop ? stop : null, isBusy: running !== null, outcome, bar }
}

function requestOf(selection: Selection, done: number, after: string | null) {
  return 'count' in selection
    ? { counted: { ...selection, count: selection.count - done, after } }
    : { jobs: selection.map(({ id, fingerprint }) => ({ id, fingerprint })) }
}

function outcomeOf(verb: Verb, state: JobState, selection: Selection, count: number): Outcome {
  const { done, or } = WORDS[verb]
  const skipped = sizeOf(selection) - count
  const id = 'count' in selection || selection.length > 1 ? undefined : selection[0]?.id
  const cause = `${state === 'waiting' || state === 'delayed' ? 'started or ' : ''}changed in the meantime${or}`
  if (id !== undefined && skipped > 0)
    return { text: `Nothing was ${done.toLowerCase()}: ${id} has ${cause}.`, tone: 'warn' }
  const sentences = [`${done} ${id ?? formatCount(count, 'job')}.`]
  if (skipped > 0) sentences.push(`Skipped ${formatCount(skipped, 'job')} that had ${cause}.`)
  if (state === 'running' && count > 0)
    sentences.push('A running handler is signalled to abort, but may still run to its end.')
  return { text: sentences.join(' '), tone: skipped > 0 ? 'warn' : 'good' }
}
