/** The recorded cluster at the cursor: timeline, ring, events, logs and checks. */
import { useEffect, useRef, useState } from 'preact/hooks'
import type { Span } from '../../../src/diagnostics/incident/spans.js'
import { timeOfDay } from '../../../src/diagnostics/incident/words.js'
import type { IncidentFrame } from '../../../src/sim/play/incident/player.js'
import type { Summary } from '../../../src/sim/play/incident/summary.js'
import type { NodeScene } from '../../../src/sim/play/scene.js'
import { Badge, Panel } from '../../shared/components.js'
import { Events } from '../events.js'
import { Logs } from '../logs.js'
import { Ring } from '../ring.js'
import { FRAME_MS_MAX, PlaybackControls, SPEEDS, type Speed, useKeys } from '../time.js'
import { roleLabel } from '../words.js'
import type { WorkerCommand } from './messages.js'
import { Timeline } from './timeline.js'

/** The minimum time shown before and after an episode. */
const MARGIN_MS = 1_000
const TONES = { holds: 'good', broken: 'bad', unknown: 'plain' } as const

export function ReplayView(props: {
  readonly summary: Summary
  readonly moment: IncidentFrame
  readonly episode: Span | null
  send(order: WorkerCommand): void
}) {
  const { summary, moment, episode, send } = props
  const { scene } = moment
  const [isPlaying, setPlaying] = useState(false)
  const [speed, setSpeed] = useState<Speed>('Normal')
  const [selected, setSelected] = useState<string | null>(null)
  const [isWhole, setWhole] = useState(false)
  const still = (order: WorkerCommand) => {
    setPlaying(false)
    send(order)
  }
  const seek = (atMs: number) => still({ type: 'seek', atMs })
  usePlay(isPlaying && !scene.hasEnded ? SPEEDS[speed] : 0, scene.atMs, send)
  useEffect(() => setPlaying(false), [episode])
  useKeys({
    ' ': () => setPlaying((was) => !was),
    ArrowRight: () => still({ type: 'step' }),
    ArrowLeft: () => still({ type: 'back' }),
  })
  const node = scene.nodes.find(({ id }) => id === selected)
  const whole = episode !== null && (
    <label class="check">
      <input type="checkbox" checked={isWhole} onChange={() => setWhole(!isWhole)} /> The whole
      recording
    </label>
  )
  return (
    <>
      <Panel title="Cluster" aside={whole}>
        <Timeline
          lanes={summary.lanes}
          shown={episode === null || isWhole ? summary : around(episode, summary)}
          atMs={scene.atMs}
          onSeek={seek}
        />
        <div class="stage">
          <div>
            <Ring
              scene={scene}
              selected={selected}
              onSelect={(id) => setSelected(id === selected ? null : id)}
            />
          </div>
          <div class="side">
            <PlaybackControls
              {...{ speed, setSpeed, isPlaying: isPlaying && !scene.hasEnded }}
              clock={`${timeOfDay(scene.atMs, 3)} UTC`}
              isAtStart={scene.atMs <= summary.fromMs}
              hasEnded={scene.hasEnded}
              onPlay={() => setPlaying(!isPlaying)}
              onStep={() => still({ type: 'step' })}
              onBack={() => still({ type: 'back' })}
            />
            <p class={node === undefined ? 'muted' : ''}>
              {node === undefined
                ? 'Choose a node to see its timer and its vote.'
                : nodeWords(node)}
            </p>
            <section aria-labelledby="happened">
              <h3 id="happened">Up to the cursor</h3>
              <Events
                happenings={happeningsAt(summary, moment)}
                timeOf={(atMs) => timeOfDay(atMs, 3)}
                onSeek={seek}
              />
            </section>
          </div>
        </div>
      </Panel>
      <div class="columns">
        <Panel title="Logs">
          <Logs scene={scene} protocol={summary.protocol} />
        </Panel>
        <Panel title="Invariants">
          <ul class="invariants">
            {summary.checks.map(({ name, says, verdict }) => (
              <li key={name}>
                <Badge tone={TONES[verdict]}>{verdict}</Badge>
                <span>
                  <b>{name}.</b> <span class="muted">{says}</span>
                </span>
              </li>
            ))}
          </ul>
        </Panel>
      </div>
    </>
  )
}

function around({ fromMs, toMs }: Span, all: Span): Span {
  const marginMs = Math.max(MARGIN_MS, (toMs - fromMs) / 2)
  return {
    fromMs: Math.max(all.fromMs, fromMs - marginMs),
    toMs: Math.min(all.toMs, toMs + marginMs),
  }
}

/** Merges recorded and replayed events without duplicates, since an event can be in both. */
function happeningsAt({ happenings }: Summary, { scene, details }: IncidentFrame) {
  const keyOf = (one: (typeof details)[number]) => `${one.atMs.toFixed(1)} ${one.node} ${one.text}`
  const news = happenings
    .filter(({ atMs }) => atMs <= scene.atMs + 0.05)
    .slice(-details.length - 100)
  const recorded = new Map(news.map((one) => [keyOf(one), one]))
  const merged = new Set([...details.map((one) => recorded.get(keyOf(one)) ?? one), ...news])
  return [...merged].sort((a, b) => a.atMs - b.atMs)
}

function nodeWords(node: NodeScene): string {
  const { id, core } = node
  if (core === null) return `${id}: ${roleLabel(node)}.`
  const { timer, leader, votedFor, commitIndex } = core
  return [
    `${id}: ${roleLabel(node)}`,
    leader === null ? 'no known leader' : `led by ${leader}`,
    ...(votedFor === null ? [] : [`voted for ${votedFor}`]),
    `committed up to ${commitIndex}`,
    ...(timer === null ? [] : [`${timer.name} at tick ${timer.elapsed} of ${timer.of}`]),
  ].join(', ')
}

/** Advances the cursor by `rate` recorded ms per real ms. */
function usePlay(rate: number, atMs: number, send: (order: WorkerCommand) => void): void {
  const from = useRef(atMs)
  from.current = atMs
  useEffect(() => {
    if (rate === 0) return
    let [last, toMs] = [performance.now(), from.current]
    let frame = requestAnimationFrame(function next(now) {
      toMs += Math.min(FRAME_MS_MAX, Math.max(0, now - last)) * rate
      last = now
      send({ type: 'seek', atMs: toMs })
      frame = requestAnimationFrame(next)
    })
    return () => cancelAnimationFrame(frame)
  }, [rate])
}
