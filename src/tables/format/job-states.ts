/** The job states, and the key range that holds the jobs of each state. */
import type { JobState } from '../api/job-api.js'
import { deadFolderOf, dueFolderOf, runningFolderOf, type Span, startingWith } from './paths.js'
import { dueTimers, laterTimers } from './timers.js'

export const JOB_STATES: readonly JobState[] = ['waiting', 'delayed', 'running', 'dead']

/**
 * Returns the key range of each job state. A running job counts as due when its claim expires. So
 * `delayed` also includes the running jobs, and a job whose claim has expired is `waiting`.
 */
export function spansOfQueue(queue: string, now: number): Record<JobState, Span> {
  return {
    waiting: dueTimers(dueFolderOf(queue), now),
    delayed: laterTimers(dueFolderOf(queue), now),
    running: laterTimers(runningFolderOf(queue), now),
    dead: startingWith(`${deadFolderOf(queue)}/`),
  }
}
