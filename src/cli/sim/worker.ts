/** A child process of `quorate sim`. Runs one seed at a time, and ends when the channel closes. */
import type { Job } from '../../sim/job.js'
import { runJob, runWholeNodes } from './job.js'

process.on('message', async (job: Job) => {
  const report = job.wholeNodes === true ? await runWholeNodes(job) : runJob(job)
  // Ignore a failed send, since the parent may have exited already.
  process.send?.(report, undefined, undefined, () => {})
})
process.once('disconnect', () => process.exit(0))
// Ignore Ctrl-C, which reaches the whole process group. The parent then closes the channel.
process.on('SIGINT', () => {})
