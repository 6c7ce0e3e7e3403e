/** The states of a job, and the paths by which the jobs of each state are found. */
import type { JobState } from '../api/job-api.js'
import { deadOf, dueOf, runningOf, type Span, startingWith } from './paths.js'
import { dueTimers, laterTimers } from './timers.js'

export const JOB_STATES: readonly JobState[] = ['waiting', 'delayed', 'running', 'dead']

/**
 * The timer of a running job is the end of its claim. So `delayed` includes the running jobs, and a
 * job whose claim has run out is `waiting`.
 */
export function spansOfQueue(queue: string, now: number): Record<JobState, Span> {
  return {
    waiting: dueTimers(dueOf(queue), now),
    delayed: laterTimers(dueOf(queue), now),
    running: laterTimers(runningOf(queue), now),
    dead: startingWith(`${deadOf(queue)}/`),
  }
}
