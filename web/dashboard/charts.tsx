/** Throughput and latency over the last ten minutes. */
import { useEffect, useRef } from 'preact/hooks'
import uPlot from 'uplot'
import 'uplot/dist/uPlot.min.css'
import type { Sample } from '../../src/diagnostics/dashboard-answers.js'
import { Panel } from '../shared/components.js'

const HEIGHT_PX = 170
/** The minimum height of the y axis, so that an empty chart still has a scale. */
const SCALE_MIN = 1
/** The minimum width of the time axis, in seconds. */
const SPAN_S_MIN = 120

interface Line {
  readonly label: string
  readonly colour: string
  readonly value: (sample: Sample) => number | null
}

const THROUGHPUT: readonly Line[] = [
  { label: 'Requests/s', colour: '--accent', value: (sample) => sample.requestsPerSecond },
]
const LATENCY: readonly Line[] = [
  { label: 'Median', colour: '--accent', value: (sample) => sample.medianMs },
  { label: 'Slowest', colour: '--warn', value: (sample) => sample.slowestMs },
]

export function Charts({ samples }: { samples: readonly Sample[] }) {
  const last = samples.at(-1)
  const rate = last === undefined ? '–' : formatNumber(last.requestsPerSecond)
  const median = samples.findLast((sample) => sample.medianMs !== null)?.medianMs
  return (
    <div class="charts">
      <Panel
        title="Throughput"
        aside={<span class="muted">now {rate} requests/s, whole cluster</span>}
      >
        <Chart samples={samples} lines={THROUGHPUT} unit="" />
      </Panel>
      <Panel
        title="Latency"
        aside={
          <span class="muted">
            {median == null ? 'no requests yet' : `last ${formatNumber(median)} ms for a write`}
          </span>
        }
      >
        <Chart samples={samples} lines={LATENCY} unit=" ms" />
      </Panel>
    </div>
  )
}

function Chart(props: { samples: readonly Sample[]; lines: readonly Line[]; unit: string }) {
  const { samples, lines, unit } = props
  const box = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot | null>(null)
  useEffect(() => {
    const parent = box.current
    if (parent === null) return
    const draw = () => {
      plot.current?.destroy()
      plot.current = newPlot(parent, lines, unit)
    }
    draw()
    const resized = new ResizeObserver(() =>
      plot.current?.setSize({ width: parent.clientWidth, height: HEIGHT_PX }),
    )
    resized.observe(parent)
    return () => {
      resized.disconnect()
      plot.current?.destroy()
      plot.current = null
    }
  }, [lines, unit])
  useEffect(() => {
    const now = samples.at(-1)?.atMs ?? 0
    const times = samples.map(({ atMs }) => (atMs - now) / 1_000)
    plot.current?.setData([times, ...lines.map(({ value }) => samples.map(value))])
  }, [samples, lines])
  return <div ref={box} class="chart" aria-hidden="true" />
}

function newPlot(parent: HTMLElement, lines: readonly Line[], unit: string): uPlot {
  // Resolve the colour at each draw, because the theme may change.
  const colour = (name: string) => () => resolved(parent, name)
  const axis = { stroke: colour('--muted'), grid: { stroke: colour('--line'), width: 1 } }
  const options: uPlot.Options = {
    width: parent.clientWidth,
    height: HEIGHT_PX,
    legend: { show: lines.length > 1, live: false },
    cursor: { y: false },
    scales: {
      x: { time: false, range: (_, min) => [Math.min(min ?? 0, -SPAN_S_MIN), 0] },
      y: { range: (_, __, max) => [0, Math.max(SCALE_MIN, (max ?? 0) * 1.1)] },
    },
    axes: [
      { ...axis, incrs: [30, 60, 120, 300], values: (_, splits) => splits.map(ago) },
      { ...axis, size: 62, values: (_, splits) => withUnit(splits, unit) },
    ],
    series: [
      {},
      ...lines.map((line) => ({
        label: line.label,
        stroke: colour(line.colour),
        width: 1.5,
        spanGaps: true,
        points: { size: 5, filter: onlyPoint },
      })),
    ],
  }
  return new uPlot(options, [[], ...lines.map(() => [])], parent)
}

/** A single value makes no line, so it is drawn as a point. */
function onlyPoint({ data }: uPlot, series: number): number[] {
  const found = [...(data[series] ?? [])].flatMap((value, i) => (value == null ? [] : [i]))
  return found.length === 1 ? found : []
}

/** Resolves a CSS colour through an element, since a canvas supports no `var` or `light-dark`. */
function resolved(parent: HTMLElement, name: string): string {
  const probe = document.createElement('i')
  probe.style.color = `var(${name})`
  parent.append(probe)
  const { color } = getComputedStyle(probe)
  probe.remove()
  return color
}

/** Labels an axis in one unit, which its largest value determines. */
function withUnit(numbers: readonly number[], unit: string): string[] {
  return unit === ' ms' && Math.max(...numbers) >= 1_000
    ? numbers.map((number) => `${formatNumber(number / 1_000)} s`)
    : numbers.map((number) => formatNumber(number) + unit)
}

function ago(seconds: number): string {
  return seconds === 0 ? 'now' : `${seconds / 60} min`
}

export function formatNumber(number: number): string {
  const digits = number >= 100 || Number.isInteger(number) ? 0 : number >= 10 ? 1 : 2
  return number.toLocaleString('en', { maximumFractionDigits: digits })
}
