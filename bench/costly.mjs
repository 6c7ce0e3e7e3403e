// A modest client beside callers that overload its member. The method: bench/README.md#costly-callers. Linux.
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { LOADS } from './costly/loads.mjs'
import { measurePoint } from './costly/point.mjs'
import { describePoint, isSamePoint, render, SYSTEMS } from './costly/results.mjs'
import { describeMachine, newestEtcd, ROOT } from './figures/setup.mjs'
import { combinations } from './overload/matrix.mjs'
import { mergePoint, readPoints } from './overload/results.mjs'

const MATRIX = { load: Object.keys(LOADS), system: Object.keys(SYSTEMS) }
const USAGE = `npm run build && node bench/costly.mjs [OPTIONS]

  --load ${MATRIX.load}  --system ${MATRIX.system}
                   the points to measure; these are the defaults
  --scale 1        multiplies the keys, the clients and the durations, for a trial; only 1 is rendered
  --results FILE   the JSON file into which the points are merged (default: costly.json in this checkout)
  --render         measures nothing, and writes the table from the results
  --page FILE      the page for --render (default: docs/reference/performance.md)`

const string = (value) => ({ type: 'string', default: String(value) })
const { values: options } = parseArgs({
  options: {
    load: string(MATRIX.load),
    system: string(MATRIX.system),
    scale: string(1),
    results: string(join(ROOT, 'costly.json')),
    render: { type: 'boolean' },
    page: string(join(ROOT, 'docs/reference/performance.md')),
    help: { type: 'boolean' },
  },
})
if (options.help) console.log(USAGE)
else if (options.render) render(readPoints(options.results), options.page)
else await measure()

async function measure() {
  const scale = Number(options.scale)
  if (!(scale > 0)) reject('--scale takes a positive number')
  const points = combinations({ load: names('load'), system: names('system') })
  // The cluster kills its member when this process exits.
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
  const etcd = names('system').includes('etcd') ? newestEtcd() : null
  const machine = await describeMachine()
  for (const point of points) {
    const isEtcd = point.system === 'etcd'
    const program = isEtcd ? join(etcd.folder, 'etcd') : join(ROOT, 'bin/quorate.js')
    const measured = await measurePoint({ program, load: point.load, scale })
    const version = isEtcd ? { etcdVersion: etcd.version } : {}
    const result = { ...point, scale, machine, ...version, ...measured }
    mergePoint(options.results, result, isSamePoint)
    console.log(describePoint(result))
  }
}

function names(option) {
  const list = options[option].split(',')
  if (!list.every((name) => MATRIX[option].includes(name)))
    reject(`--${option} takes ${MATRIX[option].join(', ')}`)
  return list
}

function reject(message) {
  console.error(`costly: ${message}\n\n${USAGE}`)
  process.exit(2)
}
