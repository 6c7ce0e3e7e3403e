// Redis through ioredis, with BullMQ for jobs. A row is a string of JSON, and a sorted set has the keys in order.
import { CALLERS } from './loads.mjs'
import { library } from './tools.mjs'

const Redis = library('ioredis')
const { Queue, Worker } = library('bullmq')

export function open({ connection }) {
  const lone = new Redis(connection)
  // It saves CPU with many callers, and costs some with one.
  const pipelined = new Redis({ ...connection, enableAutoPipelining: true })
  // WATCH holds for a whole connection, so each caller has one.
  const own = Array.from({ length: CALLERS }, () => new Redis(connection))
  const mails = new Queue('mails', { connection, defaultJobOptions: { removeOnComplete: true } })
  const get = async (key, isShared) => JSON.parse(await (isShared ? pipelined : lone).get(key))
  return {
    versions: async () => ({ Redis: /^redis_version:(\S+)/m.exec(await lone.info('server'))[1] }),
    insert: (entries) =>
      lone
        .multi()
        .mset(entries.flatMap(([key, row]) => [key, JSON.stringify(row)]))
        .zadd('users', ...entries.flatMap(([key]) => [0, key]))
        .exec(),
    get,
    getStale: get,
    async list(after, limit) {
      const keys = await lone.zrange('users', `(${after}`, '+', 'BYLEX', 'LIMIT', 0, limit)
      return (await lone.mget(keys)).map((text) => JSON.parse(text))
    },
    async update(key, change, caller) {
      for (let committed = null; committed === null;) {
        const [, [, text]] = await own[caller].pipeline().watch(key).get(key).exec()
        const changed = JSON.stringify(change(JSON.parse(text)))
        committed = await own[caller].multi().set(key, changed).exec()
      }
    },
    increment: () => pipelined.incr('counter'),
    add: (data) => mails.add('mail', data),
    async work(handler, concurrency) {
      const worker = new Worker('mails', async (job) => handler(job.data), {
        connection,
        concurrency,
      })
      await worker.waitUntilReady()
      return () => worker.close()
    },
    publish: (key, row) => lone.multi().set(key, JSON.stringify(row)).publish(key, '').exec(),
    /** One subscription and one read serve all viewers. */
    async follow(key, viewers) {
      const subscriber = new Redis(connection)
      const refresh = async () => {
        const row = await get(key, false)
        for (const show of viewers) show(row)
      }
      await subscriber.on('message', refresh).subscribe(key)
      await refresh()
      return () => subscriber.disconnect()
    },
  }
}
