/** Runs a task at the times of a cron pattern, on one of all the instances that call `runCron`. */
import { Cron } from 'croner'
import { queue, type Tables, type Tx } from 'quorate/tables'

export const layout = { reports: queue<string>() }
const ID = 'next'

/**
 * The task gets the time for which it was planned. That is its idempotency key, as it runs again if
 * its instance fails. After a time without instances, it runs once for all that was missed.
 */
export async function runCron(
  db: Tables<typeof layout>,
  pattern: string,
  task: (planned: string) => unknown,
) {
  const cron = new Cron(pattern, { timezone: 'UTC' })
  const planNext = ({ reports }: Tx<typeof layout>) => {
    const at = cron.nextRun(new Date(db.now()))
    if (at !== null) reports.add(at.toISOString(), { id: ID, at })
  }
  await db.write(async (tx) => {
    if (!(await tx.reports.has(ID))) planNext(tx)
  })
  return db.work(
    'reports',
    async (planned, job) => {
      await task(planned)
      await job.finish(planNext)
    },
    // A dead job would have no successor.
    { attempts: Number.POSITIVE_INFINITY },
  )
}
