/** Jobs of one key run one after the other, in the order of their commits. Other keys run beside them. */
import { type Job, queue, type Tables, type Tx, table } from 'quorate/tables'

export const layout = {
  events: table<string, [key: string, position: number]>(),
  /** A key has one job while it has events. That job runs the first of them. */
  keys: queue<string>(),
}
type Layout = typeof layout

export async function enqueue({ events, keys }: Tx<Layout>, key: string, event: string) {
  const [last] = await events.list({ equals: [key], reverse: true, limit: 1 })
  events.set([key, (last?.[0][1] ?? 0) + 1], event)
  if (last === undefined) keys.add(key, { id: key })
}

/** An event that fails holds up its key. If its job is dead, `keys.retry(key)` lets the key go on. */
export function workInOrder(db: Tables<Layout>, handle: (key: string, event: string) => unknown) {
  const runFirst = async (key: string, job: Job<Layout>) => {
    const [first] = await db.read(({ events }) => events.list({ equals: [key], limit: 1 }))
    if (first !== undefined) await handle(key, first[1])
    await job.finish(async ({ events, keys }) => {
      if (first !== undefined) events.delete(first[0])
      const [next] = await events.list({ equals: [key], limit: 1 })
      if (next !== undefined) keys.add(key, { id: key })
    })
  }
  return db.work('keys', runFirst, { concurrency: 8 })
}
