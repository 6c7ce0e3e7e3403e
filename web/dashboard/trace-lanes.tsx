/** Draws a trace: a lane for each node, a mark for each of its steps, and an arrow for each message. */
import {
  COMMIT_INDEX,
  type CommandTrace,
  type Delivery,
  type RequestTrace,
  type Step,
} from '../../src/diagnostics/trace/trace.js'
import { deliveryText, milliseconds, nameOfMessage } from '../../src/diagnostics/trace/words.js'

/** All lengths are in px. */
const WIDTH = 1_120
const LEFT = 136
const RIGHT = 56
const TOP = 26
const LANE = 88
/** The minimum distance between steps: about half a label, as labels alternate above and below. */
const MARK_GAP = 40
const MOMENT_GAP = 4
/** The range of widths for about 2 ms on the time axis. The largest width that fits is used. */
const SCALE = { min: 3, max: 1_000 }
const TICK_GAP = 84
const NAME_CHARS_MAX = 11

const PHASES: ReadonlyMap<string, string> = new Map([
  ['AppendEntries', 'phase-propose'],
  ['PrePrepare', 'phase-propose'],
  ['AppendEntriesReply', 'phase-vote'],
  ['Prepare', 'phase-vote'],
  [COMMIT_INDEX, 'phase-commit'],
  ['Commit', 'phase-commit'],
])

const ELECTION_LABELS: ReadonlyMap<string, string> = new Map([
  ['became-pre-candidate', 'pre-vote'],
  ['became-candidate', 'candidate'],
  ['became-leader', 'elected'],
  ['request-timed-out', 'timed out'],
  ['primary-lost', 'no primary'],
  ['view-change-started', 'view change'],
  ['became-primary', 'new view'],
  ['became-backup', 'new view'],
])

/** Returns the CSS class that colours a step. */
export function phaseOf({ kind, message, detail }: Step): string {
  if (message !== undefined) return PHASES.get(message) ?? 'phase-other'
  const isTrouble = kind === 'election' || kind === 'truncated' || (kind === 'answered' && detail)
  return isTrouble ? 'phase-trouble' : ''
}

export function Legend({ steps }: { steps: readonly Step[] }) {
  const messages = new Map(steps.flatMap((step) => (step.message ? [[step.message, step]] : [])))
  return (
    <ul class="trace-legend" aria-label="Messages">
      {[...messages].map(([message, step]) => (
        <li key={message} class={phaseOf(step)}>
          {nameOfMessage(message)}
        </li>
      ))}
    </ul>
  )
}

interface LanesProps {
  readonly trace: CommandTrace
  readonly request: RequestTrace
  readonly pointed: Step | null
  point(step: Step | null): void
}

export function Lanes({ trace, request: { steps }, pointed, point }: LanesProps) {
  const { places, ticks, width } = layOut(steps)
  const xOf = (what: Step | Delivery) => places.get(what) ?? 0
  const yOf = (node: string) =>
    TOP + LANE * (0.5 + trace.nodes.findIndex(({ name }) => name === node))
  const height = TOP + LANE * trace.nodes.length
  const marks = steps.filter(({ to }) => to === undefined)
  const common = (step: Step) => ({
    class: `step ${phaseOf(step)} ${pointed === null || pointed === step ? '' : 'faded'}`,
    onPointerEnter: () => point(step),
    onPointerLeave: () => point(null),
  })
  return (
    <div class="scroll">
      <svg
        class="trace-lanes"
        viewBox={`0 0 ${width} ${height}`}
        style={{ minWidth: `${0.75 * width}px` }}
        role="img"
        aria-label="The steps below, as lanes and arrows"
      >
        {trace.nodes.map(({ name, unknown }) => (
          <g
            key={name}
            class={unknown ? 'lane unknown' : 'lane'}
            transform={`translate(0 ${yOf(name)})`}
          >
            <title>{name}</title>
            <rect y={3 - LANE / 2} width={width} height={LANE - 6} rx="8" />
            <line x1={LEFT - 24} x2={width - 12} />
            <text class="name" x="12">
              {name.length > NAME_CHARS_MAX ? `…${name.slice(1 - NAME_CHARS_MAX)}` : name}
            </text>
            <text x="12" y="17">
              {unknown ? 'unknown' : roleOf(name, steps)}
            </text>
          </g>
        ))}
        {ticks.map(({ x, atMs }) => (
          <g key={x} class="tick">
            <line x1={x} x2={x} y1={TOP - 6} y2={height} />
            <text x={x} y={TOP - 12}>
              {milliseconds(atMs)}
            </text>
          </g>
        ))}
        {steps.flatMap((step) =>
          step.to?.map((to) => (
            <g key={`${xOf(step)} ${to.node}`} {...common(step)}>
              <title>{`${nameOfMessage(step.message ?? '')} from ${step.node} to ${to.node}: ${deliveryText(to)}`}</title>
              <Arrow
                x={xOf(step)}
                y={yOf(step.node)}
                toX={xOf(to)}
                toY={yOf(to.node)}
                fate={to.fate}
              />
            </g>
          )),
        )}
        {marks.map((step) => {
          const own = marks.filter(({ node }) => node === step.node)
          const written = own.findLast(
            (one) => one.kind === step.detail && one.index === step.index && one.atMs <= step.atMs,
          )
          return (
            <g
              key={xOf(step)}
              {...common(step)}
              transform={`translate(${xOf(step)} ${yOf(step.node)})`}
            >
              <title>{`${milliseconds(step.atMs)}: ${step.text}`}</title>
              {written && <line class="sync" x1={xOf(written) - xOf(step) + 5} />}
              <circle class={step.kind} r={step.quorum ? 6.5 : 4} />
              <text class={step.quorum ? 'quorum' : ''} y={own.indexOf(step) % 2 === 0 ? -13 : 22}>
                {labelOf(step)}
              </text>
            </g>
          )
        })}
      </svg>
    </div>
  )
}

/** An undelivered message stops short of its lane, with a cross if dropped and otherwise a ring. */
function Arrow({
  x,
  y,
  toX,
  toY,
  fate,
}: Record<'x' | 'y' | 'toX' | 'toY', number> & { fate: string }) {
  const hasArrived = fate === 'arrived'
  // Draw an undelivered message vertically, so that it does not end on another arrow.
  const endX = hasArrived ? toX : x
  const endY = toY - Math.sign(toY - y) * (hasArrived ? 1 : 14)
  const degrees = (Math.atan2(endY - y, endX - x) * 180) / Math.PI
  const end = `translate(${endX} ${endY})`
  return (
    <>
      <line class={hasArrived ? 'arrow' : 'arrow broken'} x1={x} y1={y} x2={endX} y2={endY} />
      {hasArrived ? (
        <path class="head" d="M0 0l-10 -4v8z" transform={`${end} rotate(${degrees})`} />
      ) : fate === 'unknown' || fate === 'not-arrived' ? (
        <circle class="open" r="4" transform={end} />
      ) : (
        <path class="cross" d="M-5 -5l10 10m0 -10l-10 10" transform={end} />
      )}
    </>
  )
}

/**
 * Computes the x position of each step. Steps are microseconds or seconds apart, so distances grow
 * with the logarithm of the time. The order is kept, and each lane's labels get enough space.
 */
function layOut(steps: readonly Step[]) {
  const moments = steps
    .flatMap((step) => [
      { what: step, atMs: step.atMs, lane: step.to === undefined ? step.node : null },
      ...(step.to ?? []).flatMap((what) =>
        what.arrivedMs === undefined ? [] : { what, atMs: what.arrivedMs, lane: null },
      ),
    ])
    .sort((a, b) => a.atMs - b.atMs)
  const spread = (scale: number) => {
    const free = new Map<string | null, number>()
    let last = { x: LEFT, atMs: 0 }
    return moments.map(({ what, atMs, lane }) => {
      const gap = MOMENT_GAP + scale * Math.log1p(Math.max(0, atMs - last.atMs))
      last = { x: Math.max(last.x + gap, free.get(lane) ?? 0), atMs }
      if (lane !== null) free.set(lane, last.x + MARK_GAP)
      return { what, ...last }
    })
  }
  const widthAt = (scale: number) => (spread(scale).at(-1)?.x ?? 0) + RIGHT
  let scale = SCALE.max
  while (scale > SCALE.min && widthAt(scale) > WIDTH) scale *= 0.97
  const [placed, width] = [spread(scale), Math.max(WIDTH, widthAt(scale))]
  const ticks: typeof placed = []
  for (const one of placed) if (one.x >= (ticks.at(-1)?.x ?? 0) + TICK_GAP) ticks.push(one)
  return { places: new Map(placed.map(({ what, x }) => [what, x])), ticks, width }
}

function roleOf(node: string, steps: readonly Step[]): string {
  const role = steps.findLast((one) => one.node === node && one.kind === 'appended')?.detail ?? ''
  return role === 'fetched' ? '' : role
}

function labelOf({ kind, text, detail }: Step): string {
  if (kind === 'election') return ELECTION_LABELS.get(detail ?? '') ?? 'stepped down'
  if (kind === 'answered' && detail !== undefined) return 'error'
  return kind === 'appended' || kind === 'applied' ? (text.split(' ')[0] ?? kind) : kind
}
