// The same work on tables, on Redis with BullMQ and on Postgres with graphile-worker. After a build; Linux, Node 24.
//
//     node bench/rivals.mjs [LOAD...] [--sides A,B] [--seconds 0.5] [--turns 4] [--warm-up 4] [--old CHECKOUT]
//     node bench/rivals.mjs read-1 --sides alone,redis --turns 2 --warm-up 1
//
// The loads are in rivals/loads.mjs and the sides in rivals/sides.mjs; the default is all of them. `--old` adds the
// chosen sides of tables from another built checkout. The sides take turns, so that a busy machine slows all of them.
// CPU is that of all processes of a side. With `node --cpu-prof`, the processes of the load write profiles.
import { loadavg } from 'node:os'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { SERVER_LOADS } from './rivals/loads.mjs'
import { openSide, SIDES, TABLES } from './rivals/sides.mjs'
import { compare, turn } from './rivals/turns.mjs'
import { report } from './support/report.mjs'

/** Before its turns, a load runs for this share of the warm-up. */
const LOAD_WARM_UP_SHARE = 1 / 4

const option = (value) => ({ type: 'string', default: value })
const { values, positionals } = parseArgs({
  options: {
    sides: option(Object.keys(SIDES).join()),
    seconds: option('0.5'),
    turns: option('4'),
    'warm-up': option('4'),
    old: { type: 'string' },
  },
  allowPositionals: true,
})
const loads = chosen(
  'load',
  positionals.length > 0 ? positionals : Object.keys(SERVER_LOADS),
  SERVER_LOADS,
)
const names = chosen('side', values.sides.split(','), SIDES)
const [turnMs, warmUpMs] = [1_000 * values.seconds, 1_000 * values['warm-up']]
const turns = Number(values.turns)
if (!(turnMs > 0 && turns >= 1 && warmUpMs >= 0))
  refuse('--seconds and --turns must be above 0, and --warm-up at least 0')
// The handlers of `exit` then end the servers.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(1))

const sides = []
for (const name of names) {
  sides.push(await openSide(name, name, resolve(import.meta.dirname, '..')))
  if (values.old !== undefined && TABLES.includes(name))
    sides.push(await openSide(`old ${name}`, name, resolve(values.old)))
}
for (const { name, versions } of sides) report({ name, versions })
// Much of a node's code runs once for each commit, so V8 compiles it late.
for (const side of sides) await turn(side, 'update-1', warmUpMs)
for (const load of loads)
  await compare(sides, load, { turns, turnMs, warmUpMs: warmUpMs * LOAD_WARM_UP_SHARE })
await Promise.all(sides.map((side) => side.close()))
console.log(`Node ${process.version}, load average ${loadavg()[0].toFixed(1)}`)
process.exit()

function chosen(what, given, known) {
  for (const name of given)
    if (!Object.hasOwn(known, name))
      refuse(`no ${what} ${name}; there are ${Object.keys(known).join(', ')}`)
  return [...new Set(given)]
}

function refuse(message) {
  console.error(`rivals: ${message}`)
  process.exit(2)
}
