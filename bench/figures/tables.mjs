// How the sections about `quorate/tables` show the rows of their benches.
import { LOCAL_LOADS, SERVER_LOADS } from '../rivals/loads.mjs'
import { LIBRARIES } from '../rivals/tools.mjs'
import { beside, megabytes, microseconds, pairOf, rowOf } from './cells.mjs'
import { number, paragraph, table } from './markdown.mjs'

const RIVAL_SIDES = {
  alone: 'one node',
  three: 'three nodes',
  client: 'client',
  redis: 'Redis',
  postgres: 'Postgres',
  standby: 'with standby',
}
const RIVAL_PAIRS = {
  'one node to Redis': ['alone', 'redis'],
  'one node to Postgres': ['alone', 'postgres'],
  'three nodes to Redis': ['three', 'redis'],
  'three nodes to Postgres with standby': ['three', 'standby'],
}

/** A ratio in which tables are behind is bold. */
const marked = (value) => (value > 1 ? `**${number(value)}**` : number(value))

export function rivals([rows]) {
  const of = (load, name) => rowOf(rows, { load, name })
  const ratio = (load, own, other) => of(load, own).us / of(load, other).us
  const byLoad = (title, columns, cell) =>
    table(
      [title, ...Object.keys(columns)],
      Object.entries(SERVER_LOADS).map(([load, { label }]) => [
        label,
        ...Object.values(columns).map((column) => cell(load, column)),
      ]),
    )
  const sides = Object.fromEntries(Object.entries(RIVAL_SIDES).map((pair) => pair.toReversed()))
  const programs = Object.assign({}, ...rows.map(({ versions }) => versions), LIBRARIES)
  const versions = Object.entries(programs).map((pair) => pair.join(' '))
  const stale = of('stale-32', 'client').us / of('read-32', 'client').us
  return {
    body: [
      byLoad('CPU, as a ratio', RIVAL_PAIRS, (load, pair) => marked(ratio(load, ...pair))),
      byLoad('CPU for an operation', sides, (load, name) => microseconds(of(load, name).us)),
      byLoad('operations a second', sides, (load, name) => number(of(load, name).rate)),
      paragraph(`Through a client with 32 callers, a stale read takes ${number(stale)} times the CPU of a linearizable
        one. A job that runs alone takes ${of('jobs-1', 'three').commits.toFixed(2)} commits, with its share of the one
        that adds it. The rivals are ${new Intl.ListFormat('en-GB').format(versions)}.`),
    ],
  }
}

export function memory([rows]) {
  const pair = pairOf(rows, {}, ['defaults', 'small'])
  // A part that has shrunk has added nothing.
  const added = (part) => pair.map((row) => megabytes(Math.max(0, row.added[part])))
  return {
    body: [
      table(
        [`${number(pair[0].updates)} updates`, 'defaults', 'small settings'],
        [
          ['updates a second', ...pair.map(({ rate }) => number(rate))],
          ['resident memory when idle', ...pair.map(({ idle }) => megabytes(idle))],
          ['most memory above that', ...added('resident')],
          ["of it, V8's young generation", ...added('young')],
          ["of it, the rest of V8's heap", ...added('old')],
          ['of it, outside the heap: history, log and compiler', ...added('outside')],
        ],
      ),
    ],
  }
}

export function tables([[scattered, counter, commits, jobs]]) {
  const cells = ({ sides }, at) => [number(sides[at].rate), number(sides[at].rate / sides[0].rate)]
  return {
    body: [
      table(
        ['commits a second', 'scattered keys', 'ratio', 'one counter', 'ratio'],
        scattered.sides.map(({ name }, at) => [
          name,
          ...cells(scattered, at),
          ...cells(counter, at),
        ]),
      ),
      table(
        [
          'CPU of one embedded node',
          ...commits.sides.map(({ name }) => `${name} rows and jobs`),
          'ratio',
        ],
        [
          ['a commit', ...beside(commits.sides, 'us', microseconds)],
          ['claiming and finishing a job', ...beside(jobs.sides, 'us', microseconds)],
        ],
      ),
    ],
  }
}

export function sqlite([rows]) {
  const sides = (load) => pairOf(rows, { load }, ['sqlite', 'holder', 'second'])
  const line = (label, load, key, format) => {
    const [rival, ...ours] = sides(load).map((row) => row[key])
    return [label, format(rival), ...ours.flatMap((own) => [format(own), marked(own / rival)])]
  }
  const head = ['SQLite', 'holder', 'ratio', 'second process', 'ratio']
  const loads = Object.entries(LOCAL_LOADS)
  return {
    body: [
      table(
        ['CPU', ...head],
        [
          ...loads.map(([load, { label }]) => line(label, load, 'us', microseconds)),
          line('a script starts and reads a row', 'footprint', 'startUs', microseconds),
        ],
      ),
      table(
        ['operations a second', 'SQLite', 'holder', 'second process'],
        ['read-1', 'update-1', 'update-32'].map((load) => [
          LOCAL_LOADS[load].label,
          ...sides(load).map(({ rate }) => number(rate)),
        ]),
      ),
      table(
        ['after the run', ...head],
        [
          line('resident memory', 'footprint', 'memory', megabytes),
          line('files', 'footprint', 'disk', megabytes),
        ],
      ),
      `The rival is SQLite ${sides('footprint')[0].versions.SQLite}.`,
    ],
  }
}

/** One row for each dimension. The benchmark itself prints every operation. */
export function growth([rows]) {
  const ratioOf = ({ smallMicros, largeMicros }) => largeMicros / smallMicros
  const groups = Map.groupBy(rows, ({ grows, from }) => `${from} ${grows}`)
  const lines = [...groups.values()].map((group) => {
    const sorted = group.toSorted((a, b) => ratioOf(a) - ratioOf(b))
    const worst = sorted.at(-1)
    return [
      `${number(worst.from)} to ${number(worst.to)} ${worst.grows}`,
      group.length,
      number(ratioOf(sorted[Math.floor(sorted.length / 2)])),
      number(ratioOf(worst)),
      worst.call,
    ]
  })
  const head = ['CPU', 'operations', 'median ratio', 'highest ratio', 'its operation']
  return { body: [table(head, lines)] }
}

export function overload([rows]) {
  return { body: [asPrinted('offered, of capacity', rows)] }
}

export function takeOver([rows]) {
  return { body: [asPrinted('store and holder', rows)] }
}

/** For a bench that reports the table which it prints. */
function asPrinted(title, [lines]) {
  return table(
    [title, ...Object.keys(Object.values(lines)[0])],
    Object.entries(lines).map(([name, cells]) => [name, ...Object.values(cells).map(number)]),
  )
}
