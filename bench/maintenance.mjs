// The cost of restarting or replacing a member during writes. The method: bench/README.md#maintenance. Linux.
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { describeMachine, ROOT } from './figures/setup.mjs'
import { OPERATIONS } from './maintenance/operations.mjs'
import { describePoint, isSamePoint, MATRIX, render } from './maintenance/results.mjs'
import { STORES, startFilled, Writer } from './maintenance/workload.mjs'
import { combinations } from './overload/matrix.mjs'
import { mergePoint, readPoints } from './overload/results.mjs'

const USAGE = `npm run build && node bench/maintenance.mjs [OPTIONS]

  --protocol ${MATRIX.protocol}  --store ${MATRIX.store}  --operation ${MATRIX.operation}
                   the points to measure or render; these are the defaults. The empty store runs only "replace"
  --resume         measures only the points that are missing from the results
  --results FILE   the JSON file into which the points are merged (default: maintenance.json in this checkout)
  --render         measures nothing, and writes the tables from the results
  --page FILE      the page for --render (default: docs/reference/performance.md)`

const string = (value) => ({ type: 'string', default: String(value) })
const { values: options } = parseArgs({
  options: {
    protocol: string(MATRIX.protocol),
    store: string(MATRIX.store),
    operation: string(MATRIX.operation),
    results: string(join(ROOT, 'maintenance.json')),
    resume: { type: 'boolean' },
    render: { type: 'boolean' },
    page: string(join(ROOT, 'docs/reference/performance.md')),
    help: { type: 'boolean' },
  },
})
const clusters = combinations({ protocol: names('protocol'), store: names('store') })
if (options.help) console.log(USAGE)
else if (options.render)
  render(readPoints(options.results), clusters.flatMap(pointsOf), options.page)
else await measure()

function pointsOf(setup) {
  return names('operation')
    .filter((operation) => setup.store !== 'empty' || operation === 'replace')
    .map((operation) => ({ ...setup, operation }))
}

async function measure() {
  // The cluster kills its members when this process exits.
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
  const machine = await describeMachine()
  const kept = options.resume ? readPoints(options.results) : []
  for (const setup of clusters) {
    const due = pointsOf(setup).filter((point) => !kept.some((one) => isSamePoint(one, point)))
    if (due.length === 0) continue
    await measureCluster(setup, due, machine).catch((error) => {
      console.error(`maintenance: --protocol ${setup.protocol} --store ${setup.store}:`, error)
      process.exitCode = 1
    })
  }
}

/** The operations share a cluster, because filling it is expensive. */
async function measureCluster({ protocol, store }, points, machine) {
  const cluster = await startFilled(protocol, STORES[store])
  const writer = new Writer(cluster, STORES[store])
  try {
    for (const point of points) {
      const running = OPERATIONS[point.operation].run(cluster, writer)
      const result = { ...point, ...(await Promise.race([running, writer.failure])), machine }
      mergePoint(options.results, result, isSamePoint)
      console.log(describePoint(result))
    }
  } finally {
    writer.close()
    await cluster.close()
  }
}

/** Keeps the order of the matrix, so that a member is replaced last. */
function names(option) {
  const list = options[option].split(',')
  if (list.every((name) => MATRIX[option].includes(name)))
    return MATRIX[option].filter((name) => list.includes(name))
  console.error(`maintenance: --${option} takes ${MATRIX[option].join(', ')}\n\n${USAGE}`)
  process.exit(2)
}
