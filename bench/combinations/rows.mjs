// The combinations, and how a seed draws a sample of them with its sizes.
import { createHash } from 'node:crypto'

/** Each but the first is mutual TLS with authentication enabled. It names how a request identifies its user. */
export const SECURITIES = ['none', 'token', 'jwt', 'certificate']
const APIS = ['go', 'json', 'EtcdClient', 'Client']

const SMALL = { valueBytes: [16, 512], keys: [100, 1_000] }
const LARGE = { valueBytes: [8_000, 250_000], keys: [20, 50] }
/** The range of each size, by operation. */
const OPERATIONS = {
  put: { small: SMALL, large: LARGE },
  get: { small: SMALL, large: LARGE },
  /** Kubernetes' update: a Put if the key's revision is unchanged, and otherwise a Get. */
  txn: { small: { valueBytes: SMALL.valueBytes }, large: { valueBytes: LARGE.valueBytes } },
  /** One Range of all keys. */
  list: {
    small: { valueBytes: [16, 512], keys: [10, 100] },
    large: { valueBytes: [500, 4_000], keys: [500, 3_000], callers: [1, 8] },
  },
  /** A Put, and its event for every watcher. */
  watch: {
    small: { ...SMALL, watchers: [1, 20] },
    large: { valueBytes: [500, 4_000], keys: [100, 1_000], watchers: [100, 500] },
  },
  /** A keep-alive for the caller's own lease. */
  renew: { small: { keysPerLease: [1, 3] }, large: { keysPerLease: [30, 100] } },
  /** Acquiring and releasing a lock, which this many callers share. */
  lock: { small: { contenders: [1, 2] }, large: { contenders: [8, 50], callers: [50, 100] } },
}

/** With one caller on each node there is little batching, so the code that runs once for a batch gets warm too. */
export const WARM_UP_ROWS = ['put', 'get'].map((operation) => ({
  ...{ operation, api: 'go' },
  ...{ callers: 3, connections: 3, keys: 1_000, valueBytes: 256 },
}))

export const NOTES = {
  renew: "Quorate commits renewals to its log. etcd keeps them only in its leader's memory.",
  Client: "etcd cannot serve Client's API. In those rows it gets the same calls from EtcdClient.",
}

/** Returns why a combination cannot run, if so. */
function obstacleOf({ operation, security, api }) {
  if (api === 'json' && security === 'certificate')
    return 'neither etcd nor Quorate takes the user of a JSON request from its certificate'
  if (api === 'Client' && ['watch', 'renew', 'lock'].includes(operation))
    return 'Client has no such call'
}

/** Returns the rows that match a pattern. Without patterns, it draws rows until `count` of them can run. */
export function drawRows(seed, count, patterns) {
  const all = Object.keys(OPERATIONS).flatMap((operation) =>
    SECURITIES.flatMap((security) =>
      APIS.flatMap((api) =>
        ['small', 'large'].map((size) => drawRow(seed, { operation, security, api, size })),
      ),
    ),
  )
  if (patterns !== undefined) return [...new Set(patterns.flatMap((one) => matching(all, one)))]
  all.sort((a, b) => fraction(seed, a.name) - fraction(seed, b.name))
  const last = all.filter(({ obstacle }) => obstacle === undefined)[count - 1]
  return last === undefined ? all : all.slice(0, all.indexOf(last) + 1)
}

function matching(rows, pattern) {
  const words = pattern.split('/')
  const found = rows.filter(({ name }) => words.every((word) => name.split('/').includes(word)))
  if (found.length === 0) throw new Error(`no row matches ${pattern}; one is ${rows[0].name}`)
  return found
}

/** A row's sizes depend only on the seed and its name, so it is the same when it runs alone. */
function drawRow(seed, combination) {
  const { operation, security, api, size } = combination
  const name = [operation, security, api, size].join('/')
  // On a logarithmic scale, so that 1 to 10 callers are as likely as 10 to 100.
  const draw = (what, [min, max]) => Math.round(min * (max / min) ** fraction(seed, name, what))
  const ranges = Object.entries({ callers: [1, 100], ...OPERATIONS[operation][size] })
  const sizes = Object.fromEntries(ranges.map(([what, range]) => [what, draw(what, range)]))
  // HTTP/1.1 needs a connection for each call in flight.
  sizes.connections = api === 'json' ? sizes.callers : draw('connections', [1, sizes.callers])
  const description = Object.entries(sizes)
    .map((pair) => pair.join('='))
    .join(' ')
  return { ...combination, ...sizes, name, description, obstacle: obstacleOf(combination) }
}

/** Returns a number from 0 to 1 that the words determine. */
function fraction(...words) {
  return createHash('sha256').update(words.join()).digest().readUInt32BE() / 2 ** 32
}
