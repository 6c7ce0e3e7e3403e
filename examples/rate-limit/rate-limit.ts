/** A token bucket for each caller, shared by all instances. */
import { type Tables, table } from 'quorate/tables'

/** The time at which a bucket is full again. Its row expires then. */
export const layout = { buckets: table<number>() }

/** Takes a token and returns 0, or returns the ms until there is one. A refusal writes nothing. */
export function admit(
  db: Tables<typeof layout>,
  caller: string,
  { burst = 10, refillMs = 1_000 } = {},
): Promise<number> {
  return db.write(async ({ buckets }) => {
    const fullAt = (await buckets.get(caller)) ?? 0
    const now = db.now()
    const fullInMs = Math.max(0, fullAt - now) + refillMs
    if (fullInMs > burst * refillMs) return fullInMs - burst * refillMs
    buckets.set(caller, now + fullInMs, { ttlMs: fullInMs })
    return 0
  })
}
