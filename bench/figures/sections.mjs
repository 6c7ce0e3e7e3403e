// The sections of docs/reference/performance.md: the benches of each, and how the rows that they report become its tables.
import { beside, megabytes, microseconds, pairOf, rowOf } from './cells.mjs'
import { duration, number, paragraph, table } from './markdown.mjs'
import { growth, memory, overload, rivals, sqlite, tables, takeOver } from './tables.mjs'

const REQUESTS = {
  1: 'Put, one client',
  100: 'Put, 100 clients',
  500: 'Put, 500 clients',
  'range-1': 'linearizable Range, one client',
  range: 'linearizable Range, 100 clients',
  watch: 'Put with 1,000 watchers, one client',
  txn: 'transaction of 100 Puts, 10 clients',
  '1mb': 'Put of 1 MB, three clients',
}
const PBFT_LOADS = {
  '1-1kb': 'one client writes',
  '1-read': 'one client reads',
  'program-100-1kb': '100 clients write over shared connections',
  '100-1kb': '100 clients write, each over its own connections',
}
const PHASES = {
  load: 'loading, 100 keys in a transaction',
  'page of 500 keys': 'page of 500 keys',
  count: 'count of all keys',
  compaction: 'compaction',
  backup: 'backup',
  'that member catches up': 'a member far behind catches up',
  'restart after SIGKILL': 'restart after `kill -9`',
  'restart after SIGKILL at once': 'the same right after loading',
}
const BESIDE_ETCD = ['etcd', 'Quorate', 'ratio']

/** A bench with its arguments, and with those of `--trial`. */
const bench = (name, full, trial) => ({
  full: `${name}.mjs ${full}`.trimEnd(),
  trial: `${name}.mjs ${trial}`,
})
/** Many clients come before one, which alone would take long to get a node's code compiled. */
const requestLoads = '100,500,1,range,range-1,watch,txn,1mb'
const pbftLoads = 'program-100-1kb,100-1kb,1-1kb,1-read'

/** `render` gets the rows of each bench. It returns the parts of the `body`. */
export const SECTIONS = {
  rivals: {
    benches: [bench('rivals', '--seconds 0.5 --turns 4', '--seconds 0.1 --turns 1 --warm-up 0')],
    render: rivals,
    isWithoutEtcd: true,
    minutesMax: 12,
  },
  sqlite: {
    benches: [bench('sqlite', '--seconds 0.3 --turns 4', '--seconds 0.05 --turns 1 --warm-up 0')],
    render: sqlite,
    isWithoutEtcd: true,
  },
  requests: {
    benches: [
      bench(
        'etcd-go',
        `3 ${requestLoads} --seconds 2`,
        `1 ${requestLoads} --seconds 1 --warm-up 0`,
      ),
      bench('etcd-go', '3 100 --seconds 2 --tls', '1 100 --seconds 1 --warm-up 0 --tls'),
      bench('users', '61 1', '1 0.5'),
    ],
    render: requests,
  },
  secure: {
    benches: [
      bench(
        'etcd-go',
        '5 100 --seconds 2 --tls --users',
        '1 100 --seconds 1 --warm-up 0 --tls --users',
      ),
    ],
    render: secure,
  },
  footprint: {
    benches: [bench('start', '5', '1'), bench('idle', '15', '3'), bench('load', '5', '1')],
    render: footprint,
  },
  failover: {
    benches: [
      bench('failover', '7', '1'),
      bench('pbft-failover', '7', '1'),
      bench('lost-machine', '3 30', '1 8'),
    ],
    render: failover,
  },
  pbft: {
    benches: [
      bench('bearing', `${pbftLoads} 3 10`, `${pbftLoads} 1 0`),
      bench('bearing', '1-1kb 3 2 1000000', '1-1kb 1 0 1000000'),
    ],
    render: pbft,
    isWithoutEtcd: true,
  },
  watches: {
    benches: [
      bench('watchers', '10000 5 20000 etcd', '200 1 1000 etcd'),
      bench('watchers', '10000 5 20000', '200 1 1000'),
      bench('leases', '100000 1000 20', '200 10 21'),
    ],
    render: watches,
  },
  keys: { benches: [bench('keys', '500000 3', '2000 3')], render: keys },
  loading: { benches: [bench('loading', '1000000 1', '5000 1')], render: loading },
  tables: {
    benches: [
      bench(
        'tables',
        '--seconds 2 --turns 2 --rows 300000',
        '--seconds 0.5 --turns 1 --callers 2 --rows 4000',
      ),
    ],
    render: tables,
  },
  memory: {
    benches: [bench('memory', '--updates 200000', '--updates 2000')],
    render: memory,
    isWithoutEtcd: true,
  },
  growth: { benches: [bench('growth', '', '--scale 0.1')], render: growth, isWithoutEtcd: true },
  overload: {
    benches: [bench('tables-overload', '--seconds 8', '--seconds 1')],
    render: overload,
    isWithoutEtcd: true,
  },
  'take-over': {
    benches: [bench('take-over', '--rounds 3 --writes 1000', '--rounds 1 --writes 50 --rows 100')],
    render: takeOver,
    isWithoutEtcd: true,
  },
  archive: {
    benches: [
      bench(
        'archive',
        '--puts 20000 --rounds 5 --megabytes 300',
        '--puts 500 --rounds 1 --megabytes 1',
      ),
    ],
    render: archive,
    isWithoutEtcd: true,
  },
  transport: { benches: [bench('transport', '3', '1')], render: transport, isWithoutEtcd: true },
}

function requests([plain, tls, [users]]) {
  const loads = Object.entries(REQUESTS).map(([load, label]) => [label, pairOf(plain, { load })])
  loads.push(['Put over TLS with client certificates, 100 clients', pairOf(tls)])
  const latencies = ({ p50Ms, p99Ms }) => `${number(p50Ms)}; ${number(p99Ms)} ms`
  return {
    body: [
      table(
        ['requests a second', ...BESIDE_ETCD, 'etcd, p50; p99', 'Quorate, p50; p99'],
        loads.map(([label, pair]) => [
          label,
          ...beside(pair, 'rate', number),
          ...pair.map(latencies),
        ]),
      ),
      table(
        ['CPU of three nodes for a request', ...BESIDE_ETCD],
        loads.map(([label, pair]) => [label, ...beside(pair, 'us', microseconds)]),
      ),
      `With [users](../users.md), a Put takes Quorate ${users.ratio.toFixed(2)} times the CPU that it takes without.`,
    ],
  }
}

function secure([rows]) {
  const pair = pairOf(rows)
  return {
    body: [
      table(
        ['mutual TLS and users, 100 clients', ...BESIDE_ETCD],
        [
          ['Puts a second', ...beside(pair, 'rate', number)],
          ['CPU of three nodes for a Put', ...beside(pair, 'us', microseconds)],
          ['latency, p50', ...beside(pair, 'p50Ms', duration)],
          ['latency, p99', ...beside(pair, 'p99Ms', duration)],
        ],
      ),
    ],
  }
}

function footprint([start, idle, library]) {
  const cpu = beside(pairOf(idle), 'ms', duration)
  const memory = beside(pairOf(idle), 'bytes', megabytes)
  return {
    body: [
      table(
        ['one node without keys', ...BESIDE_ETCD],
        [
          ['time of a restart', ...beside(pairOf(start), 'ms', duration)],
          ['CPU of a restart', ...beside(pairOf(start), 'cpuMs', duration)],
          ['CPU in each idle second', ...cpu],
          ['resident memory when idle', ...memory],
        ],
      ),
      table(
        ['CPU to load the library', '`import`', '`require`'],
        library.map((row) => [`\`${row.entry}\``, duration(row.imported), duration(row.required)]),
      ),
    ],
  }
}

function failover([raft, [primary], lost]) {
  const cell = (times) =>
    times ? `${duration(times.medianMs)} (${duration(times.longestMs)})` : ''
  const rows = raft.map(({ failure, name, clients: [go, etcdClient, client] }) => [
    `${failure}: ${name}`,
    ...[go, etcdClient, client].map(cell),
  ])
  rows.push(['killed, idle: Quorate over PBFT', '', '', cell(primary)])
  return {
    body: [
      lostMachine(lost),
      table(['leader', "etcd's Go client", '`EtcdClient`', '`Client`'], rows),
    ],
  }
}

function lostMachine(rows) {
  const [{ seconds }] = rows
  const time = (ms) => (ms < 1_000 * seconds ? duration(ms) : `${seconds} s or more`)
  const both = (name, client) =>
    ['follower', 'leader'].map((role) => rowOf(rows, { name, client, role }))
  const line = (name, client, label) => [
    `${name}, ${label}`,
    ...both(name, client).flatMap(({ medianMs, longestMs, pauses, failed }) => [
      medianMs < 1_000 * seconds ? `${time(medianMs)} (${time(longestMs)})` : time(medianMs),
      ...(/watch|work/.test(client) ? ['', ''] : [pauses, failed]),
    ]),
  ]
  const lines = [
    ...['EtcdClient get', 'EtcdClient put', 'EtcdClient watch', 'Client get', 'Client put'].map(
      (client) => line('Quorate', client, `\`${client.replace(' ', '.')}\``),
    ),
    line('Quorate', 'tables write', 'a write of tables'),
    line('Quorate', 'tables work', 'a job of an idle worker'),
    ...['Quorate', 'etcd'].flatMap((name) =>
      ['get', 'put', 'watch'].map((call) => line(name, `Go ${call}`, `Go client's ${call}`)),
    ),
  ]
  const head = ['follower', 'leader'].flatMap((role) => [`lost ${role}`, 'pauses', 'failed'])
  return table(['cluster and client', ...head], lines)
}

function pbft([small, large]) {
  const cells = (rows, load) => {
    const pair = pairOf(rows, { load }, ['raft', 'pbft'])
    return [...beside(pair, 'rate', number), ...pair.map(({ p50Ms }) => duration(p50Ms))]
  }
  const rows = Object.entries(PBFT_LOADS).map(([load, label]) => [label, ...cells(small, load)])
  rows.push(['one client writes values of 1 MB', ...cells(large, '1-1kb')])
  return {
    body: [table(['requests a second', 'Raft', 'PBFT', 'ratio', 'Raft, p50', 'PBFT, p50'], rows)],
  }
}

function watches([[etcd], [quorate], [leases]]) {
  const pair = [etcd, quorate]
  return {
    body: [
      table(
        [`${number(quorate.watchers)} watchers on one node`, ...BESIDE_ETCD],
        [
          [
            `events a second, of ${number(quorate.offered)} offered`,
            ...beside(pair, 'rate', number),
          ],
          ['from a write to its event, p50', ...beside(pair, 'p50Ms', duration)],
          ['the same, p99', ...beside(pair, 'p99Ms', duration)],
        ],
      ),
      paragraph(`Three Quorate nodes need ${number(leases.cores)} cores to keep ${number(leases.leases)} leases alive for
        ${number(leases.connections)} connections. They answer ${number(leases.rate)} keep-alives a second, 99 % of them
        within ${duration(leases.p99Ms)}. This load is not run on etcd.`),
    ],
  }
}

function keys([rows]) {
  const sizes = pairOf(rows, { what: 'sizes' })
  const [{ keys, nodes }] = sizes
  const bytes = (count) => `${number(count / keys)} B`
  const phases = Object.entries(PHASES).map(([what, label]) => {
    const pair = pairOf(rows, { what })
    // support/turn-times.mjs keeps no shorter turns.
    return [
      label,
      ...beside(pair, 'ms', duration),
      pair[1].turnMs === 0 ? 'under 2 ms' : duration(pair[1].turnMs),
    ]
  })
  const title = `${number(keys)} keys, ${nodes} nodes`
  return {
    body: [
      table(
        [title, ...BESIDE_ETCD, 'longest turn'],
        [
          ["a node's memory, for each key", ...beside(sizes, 'memory', bytes), ''],
          ["a node's files, for each key", ...beside(sizes, 'disk', bytes), ''],
          ...phases,
        ],
      ),
    ],
  }
}

function loading([rows]) {
  const pair = pairOf(rows)
  const times = {
    loadingMs: 'loading',
    p50Ms: 'a lone Put meanwhile, p50',
    p99Ms: 'the same, p99',
    longestMs: 'the longest',
  }
  const lines = Object.entries(times).map(([key, label]) => [label, ...beside(pair, key, duration)])
  return { body: [table([`${number(pair[0].keys)} keys, one node`, ...BESIDE_ETCD], lines)] }
}

function archive([[lost, cpu, memory]]) {
  const peaks = {
    'the pages of the store alone': memory['pages alone, MB'],
    'a node that is loaded with these keys, without an archive': memory['loading, MB'],
    'the same, while it sends them in pieces': memory['loading with pieces, MB'],
    'a node that starts with them, and saves a backup': memory['started and backed up, MB'],
    '`snapshot restore` from that backup': memory['restoring the backup'].peakMegabytes,
    '`snapshot restore` from the pieces': memory['restoring the pieces'].peakMegabytes,
  }
  return {
    body: [
      paragraph(`When the node is killed under writes and restored without its disk, the oldest lost write is
        ${duration(lost['median, ms'])} old in the median, and ${duration(lost['most, ms'])} at most. A put of 256 bytes
        from 100 callers takes ${microseconds(cpu['without, µs'])} of the node's CPU, and
        ${microseconds(cpu['with, µs'])} with an archive.`),
      table(
        [
          `${number(memory['restoring the backup'].keys)} keys with 1,000 bytes each`,
          'most memory',
        ],
        Object.entries(peaks).map(([what, peak]) => [what, megabytes(1e6 * peak)]),
      ),
    ],
  }
}

function transport([rows]) {
  const cells = beside(pairOf(rows, {}, ['node:http2', 'ours']), 'us', microseconds)
  const head = ['CPU of the server', "Node's `http2`", 'Quorate', 'ratio']
  return { body: [table(head, [['a unary call', ...cells]])] }
}
