// Raft, PBFT and etcd under open-loop load on saturated links. The method: bench/README.md#overload. Linux.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { availableParallelism } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { describeMachine, newestEtcd, ROOT } from './figures/setup.mjs'
import { combinations, isCpuBound, MATRIX } from './overload/matrix.mjs'
import { render } from './overload/render.mjs'
import {
  describePoint,
  isSamePoint,
  mergePoint,
  optionsOf,
  readPoints,
} from './overload/results.mjs'

const USAGE = `npm run build && node bench/overload.mjs [OPTIONS]

  --system raft,pbft,etcd  --mbit 100,10  --rtt 2,80  --size small,large  --via leader,follower  --load 0.5,1,2,4
                   the points to measure; these are the defaults
  --seconds 8      the measured time of a point, after its load has settled
  --cores N        the CPU budget for clusters that run side by side (default: all cores); 0.1 runs one at a time
  --resume         measures only the points that are missing from the results, or that saturated the CPU
  --checkout DIR   runs the members of another built checkout; its points are kept apart, and are not rendered
  --results FILE   the JSON file into which the points are merged (default: overload.json in this checkout)
  --render         measures nothing, and writes the plot and the table from the results
  --page FILE      the page for --render (default: docs/reference/performance.md)`

/** Estimated cores for a cluster with its links and its load. */
const CORES = {
  raft: { base: 0.5, perMbit: 0.012 },
  pbft: { base: 1, perMbit: 0.01 },
  etcd: { base: 0.3, perMbit: 0.004 },
}

const string = (value) => ({ type: 'string', default: String(value) })
const { values: options } = parseArgs({
  options: {
    system: string(MATRIX.system),
    mbit: string(MATRIX.mbit),
    rtt: string(MATRIX.rttMs),
    size: string(MATRIX.size),
    via: string(MATRIX.via),
    load: string(MATRIX.load),
    seconds: string(8),
    cores: string(availableParallelism()),
    checkout: { type: 'string' },
    results: string(join(ROOT, 'overload.json')),
    resume: { type: 'boolean' },
    render: { type: 'boolean' },
    page: string(join(ROOT, 'docs/reference/performance.md')),
    help: { type: 'boolean' },
  },
})
if (options.help) console.log(USAGE)
else if (options.render) render(readPoints(options.results), options.page)
else await measure()

async function measure() {
  const selected = {
    system: names('system'),
    mbit: numbers('mbit'),
    rttMs: numbers('rtt'),
    size: names('size'),
    via: names('via'),
  }
  const loads = numbers('load').sort((a, b) => a - b)
  const [seconds] = numbers('seconds')
  const [cores] = numbers('cores')
  const checkout = options.checkout === undefined ? null : resolve(options.checkout)
  const etcd = selected.system.includes('etcd') ? newestEtcd() : null
  const machine = await describeMachine(checkout ?? ROOT)
  const kept = options.resume ? readPoints(options.results).filter((one) => !isCpuBound(one)) : []
  await runSideBySide(combinations(selected), cores, async (ramp) => {
    const isEtcd = ramp.system === 'etcd'
    const program = isEtcd ? join(etcd.folder, 'etcd') : join(checkout ?? ROOT, 'bin/quorate.js')
    const setup = {
      ...ramp,
      checkout,
      seconds,
      machine,
      ...(isEtcd && { etcdVersion: etcd.version }),
    }
    const due = loads.filter((load) => !kept.some((one) => isSamePoint(one, { ...setup, load })))
    if (due.length > 0) await runRamp(setup, program, due)
  })
}

/** Starts the most expensive ramp that fits into the budget, or any if none is running. */
async function runSideBySide(ramps, cores, run) {
  const costOf = ({ system, mbit }) => CORES[system].base + CORES[system].perMbit * mbit
  const waiting = ramps.toSorted((a, b) => costOf(b) - costOf(a))
  const running = new Map()
  while (waiting.length > 0) {
    const used = [...running.keys()].reduce((sum, ramp) => sum + costOf(ramp), 0)
    const next = waiting.findIndex((ramp) => used === 0 || used + costOf(ramp) <= cores)
    if (next === -1) await Promise.race(running.values())
    else {
      const [ramp] = waiting.splice(next, 1)
      running.set(
        ramp,
        run(ramp).then(() => running.delete(ramp)),
      )
    }
  }
  await Promise.all(running.values())
}

/** Each ramp has its own process, so that its load does not delay the links of another. */
async function runRamp(setup, program, loads) {
  const child = fork(join(import.meta.dirname, 'overload/ramp.mjs'), [
    JSON.stringify({ ...setup, program, loads }),
  ])
  child.on('message', (measured) => {
    const point = { ...setup, ...measured }
    mergePoint(options.results, point)
    console.log(describePoint(point))
  })
  const [code] = await once(child, 'close')
  if (code === 0) return
  console.error(`overload: failed: ${optionsOf(setup)}`)
  process.exitCode = 1
}

function names(option) {
  const list = options[option].split(',')
  if (!list.every((name) => MATRIX[option].includes(name)))
    refuse(`--${option} takes ${MATRIX[option].join(', ')}`)
  return list
}

function numbers(option) {
  const list = options[option].split(',').map(Number)
  if (!list.every((one) => Number.isFinite(one) && one > 0))
    refuse(`--${option} takes positive numbers`)
  return list
}

function refuse(message) {
  console.error(`overload: ${message}\n\n${USAGE}`)
  process.exit(2)
}
