// Loaded into a node with `--import`: measures the CPU time of its main thread in each turn of the event loop. Linux.
// The parent sends `begin`, and `end` for the longest turns since then.
import { openSync, readSync } from 'node:fs'
import { PerformanceObserver } from 'node:perf_hooks'

/** Shorter turns are not kept. */
const KEPT_MS_MIN = 2
/** How long the collector's last pauses may be reported late. */
const REPORT_MS = 100

const file = openSync(`/proc/self/task/${process.pid}/schedstat`)
const buffer = Buffer.alloc(64)
function cpuMs() {
  const length = readSync(file, buffer, 0, buffer.length, 0)
  return Number(buffer.toString('latin1', 0, length).split(' ', 1)[0]) / 1e6
}

let turns = []
let pauses = []
let isMeasured = false
let timer = null
new PerformanceObserver((list) => {
  if (isMeasured) pauses.push(...list.getEntries())
}).observe({ type: 'gc' })

function measure(from, cpuFrom) {
  const to = performance.now()
  const cpu = cpuMs()
  if (cpu - cpuFrom >= KEPT_MS_MIN) turns.push({ from, to, cpu: cpu - cpuFrom })
  if (isMeasured) timer = setTimeout(measure, 1, to, cpu)
}

/** The collector's share of a turn: its pauses are measured by the clock, which runs while others have the core. */
function collecting({ from, to, cpu }) {
  // Too short to matter, and there are many.
  if (cpu < 10) return 0
  const paused = pauses
    .filter(({ startTime }) => startTime >= from && startTime <= to)
    .reduce((sum, { duration }) => sum + duration, 0)
  return Math.min(cpu, paused * Math.min(1, cpu / (to - from)))
}

const longest = (times) => times.reduce((most, ms) => Math.max(most, ms), 0)

process.on('message', (message) => {
  if (message === 'begin') {
    turns = []
    pauses = []
    isMeasured = true
    clearTimeout(timer)
    timer = setTimeout(measure, 1, performance.now(), cpuMs())
  } else if (message === 'end')
    setTimeout(() => {
      isMeasured = false
      const own = turns.map((turn) => turn.cpu - collecting(turn))
      const collector = longest(pauses.map(({ duration }) => duration))
      const withCollectorMs = longest(turns.map(({ cpu }) => cpu))
      process.send({ longestMs: longest(own), withCollectorMs, collectorMs: collector })
    }, REPORT_MS)
})
process.channel?.unref()
