/** A child process of `quorate sim`. Runs one seed at a time, and ends when the channel closes. */
import type { Job } from '../../sim/job.js'
import { runJob, runWholeNodes } from './job.js'

process.on('message', async (job: Job) => {
  const report = job.wholeNodes === true ? await runWholeNodes(job) : runJob(job)
  // The parent may have ended already.
  process.send?.(report, undefined, undefined, () => {})
})
process.once('disconnect', () => process.exit(0))
// Ctrl-C reaches all processes of the group. The parent then closes the channel.
process.on('SIGINT', () => {})
