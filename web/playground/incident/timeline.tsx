/** Each node's roles and faults over time, with the cursor. */
import type { Span } from '../../../src/diagnostics/incident/spans.js'
import { duration, timeOfDay } from '../../../src/diagnostics/incident/words.js'
import type { Lane } from '../../../src/sim/play/incident/summary.js'

export function Timeline(props: {
  readonly lanes: readonly Lane[]
  readonly shown: Span
  readonly atMs: number
  onSeek(atMs: number): void
}) {
  const { lanes, shown, atMs, onSeek } = props
  const lengthMs = Math.max(1, shown.toMs - shown.fromMs)
  const percent = (ms: number) => Math.max(0, Math.min(100, (100 * (ms - shown.fromMs)) / lengthMs))
  const bar = (span: Span & { readonly label: string }, kind: string) => {
    if (span.toMs < shown.fromMs || span.fromMs > shown.toMs) return null
    const [left, right] = [percent(span.fromMs), percent(span.toMs)]
    return (
      <span
        key={`${kind} ${span.fromMs}`}
        class={`bar ${kind}`}
        title={`${span.label}, ${duration(span.toMs - span.fromMs)}`}
        style={{ left: `${left}%`, width: `${right - left}%` }}
      >
        {span.label}
      </span>
    )
  }
  return (
    <div class="timeline">
      {lanes.map(({ node, roles, faults }) => (
        <div key={node} class="lane">
          <b>{node}</b>
          <div class="bars">
            <div>{roles.map((one) => bar(one, kindOf(one.role)))}</div>
            {faults.length > 0 && <div>{faults.map((one) => bar(one, 'bad'))}</div>}
            <span class="cursor" style={{ left: `${percent(atMs)}%` }} />
          </div>
        </div>
      ))}
      <div class="lane">
        <span />
        <div>
          <input
            type="range"
            aria-label="Cursor"
            aria-valuetext={timeOfDay(atMs, 3)}
            min={0}
            max={Math.ceil(lengthMs)}
            value={Math.round(atMs - shown.fromMs)}
            onInput={({ currentTarget }) => onSeek(shown.fromMs + currentTarget.valueAsNumber)}
          />
          <p class="ends muted">
            <span>{timeOfDay(shown.fromMs, 1)}</span>
            <span>{duration(lengthMs)}</span>
            <span>{timeOfDay(shown.toMs, 1)}</span>
          </p>
        </div>
      </div>
    </div>
  )
}

function kindOf(role: string): string {
  if (role === 'leader' || role === 'primary') return 'good'
  return /candidate|view-change/.test(role) ? 'warn' : 'plain'
}
