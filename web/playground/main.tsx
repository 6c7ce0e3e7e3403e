/** The playground: a cluster that runs the production code in the simulator, in a web worker. */
import { render } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { messageArguments } from '../../src/sim/play/actions.js'
import '../shared/base.css'
import { Badge, Panel } from '../shared/components.js'
import { applyTheme, ThemeButton } from '../shared/theme.js'
import { hasPosition, keepInHistory, useUrlSync } from './address.js'
import { type Act, MessageControls, NetworkControls, NodeControls } from './controls.js'
import { mergeViews, SimulationWorker } from './engine.js'
import { Events } from './events.js'
import { useFocusRecovery } from './focus.js'
import { Invariants } from './invariants.js'
import { LessonCard } from './lesson-card.js'
import { LESSONS } from './lessons.js'
import { Logs } from './logs.js'
import type { View, WorkerCommand, WorkerReply } from './messages.js'
import './playground.css'
import { Ring } from './ring.js'
import { FRAME_MS_MAX, PlaybackControls, SPEEDS, type Speed, useKeys } from './time.js'
import { nodeCountLabel } from './words.js'

const FIRST = 'protocol=raft&seed=1&nodes=5'
/** The same breakpoint as in playground.css. */
const ONE_COLUMN = '(max-width: 820px)'

function App() {
  const [view, setView] = useState<View | null>(null)
  const [refused, setRefused] = useState<string | null>(null)
  const [crash, setCrash] = useState<string | null>(null)
  const [isPlaying, setPlaying] = useState(true)
  const [speed, setSpeed] = useState<Speed>('Normal')
  const [selected, setSelected] = useState<string | null>(null)
  const engine = useRef<SimulationWorker | null>(null)
  const latest = useRef<View | null>(null)
  const goesOn = useRef(true)
  const send = (order: WorkerCommand) => engine.current?.send(order)

  useUrlSync(view, isPlaying)
  useFocusRecovery()
  // On a phone, the header would push the ring and the chosen node's buttons off the screen.
  const stage = useRef<HTMLDivElement>(null)
  const nodeControls = useRef<HTMLDivElement>(null)
  useEffect(() => {
    if (view?.lesson && matchMedia(ONE_COLUMN).matches) stage.current?.scrollIntoView()
  }, [view?.lesson?.id])
  useEffect(() => nodeControls.current?.scrollIntoView({ block: 'nearest' }), [selected])

  const show = (link: string) => {
    setSelected(null)
    send({ type: 'open', link })
    goesOn.current = !hasPosition(link)
    setPlaying(goesOn.current)
  }

  const onReport = (report: WorkerReply) => {
    if (report.type === 'refused') {
      latest.current = null
      setView(null)
      setRefused(report.why)
      return
    }
    const before = latest.current
    const now = mergeViews(before, report)
    latest.current = now
    setView(now)
    setRefused(null)
    const isOver = now.lesson?.isOver === true && before?.lesson?.isOver === false
    if (!isOver && !now.scene.hasEnded) return
    // Also set the ref, because the next frame may come before the next render.
    goesOn.current = false
    setPlaying(false)
  }

  useEffect(() => {
    engine.current = new SimulationWorker(onReport, setCrash)
    const open = () => {
      // Clear the view, or the previous simulation would overwrite the new URL with its own.
      setView(null)
      if (!location.hash.startsWith('#incident')) show(location.hash.slice(1) || FIRST)
    }
    open()
    addEventListener('hashchange', open)
    return () => removeEventListener('hashchange', open)
  }, [])

  useEffect(() => {
    if (!isPlaying) return
    goesOn.current = true
    let last = performance.now()
    let frame = requestAnimationFrame(function next(now) {
      const scene = latest.current?.scene
      if (goesOn.current && scene !== undefined && engine.current?.isBusy === false) {
        const ms = Math.min(FRAME_MS_MAX, now - last) * SPEEDS[speed]
        send({ type: 'advance', toMs: scene.atMs + ms })
        last = now
      }
      frame = requestAnimationFrame(next)
    })
    return () => cancelAnimationFrame(frame)
  }, [isPlaying, speed])

  const still = (order: WorkerCommand) => {
    setPlaying(false)
    send(order)
  }
  useKeys({
    ' ': () => setPlaying((was) => !was),
    ArrowRight: () => still({ type: 'step' }),
    ArrowLeft: () => still({ type: 'back' }),
  })
  const open = (link: string) => {
    keepInHistory()
    show(link)
  }
  const act: Act = (name, ...on) => send({ type: 'act', name, on })
  const startLesson = (id: string) => {
    keepInHistory()
    setSelected(null)
    send({ type: 'lesson', id })
    setPlaying(true)
  }

  if (crash !== null)
    return (
      <main>
        <Header />
        <Panel title="The page has failed">
          <p>The cause: {crash}.</p>
          <p>
            Reload the page, or <a href={location.pathname}>start a new cluster</a>.
          </p>
        </Panel>
      </main>
    )
  if (refused !== null)
    return (
      <main>
        <Header />
        <Panel title="Cannot open this link">
          <p>The link cannot be opened here: {refused}.</p>
          <p class="buttons">
            <button type="button" class="primary" onClick={() => open(FIRST)}>
              Start a new cluster
            </button>
          </p>
        </Panel>
      </main>
    )
  if (view === null)
    return (
      <main>
        <Header />
        <p>Starting …</p>
      </main>
    )

  const { scene, protocol, seed, nodes } = view
  const node = scene.nodes.find(({ id }) => id === selected) ?? null
  return (
    <main>
      <Header />
      <Panel
        title={nodes === null ? `Seed ${seed} of quorate sim` : 'Cluster'}
        aside={<Choice view={view} open={open} startLesson={startLesson} />}
      >
        <div class="stage played" ref={stage}>
          <LessonCard
            {...{ view, isPlaying }}
            onNext={() => {
              send({ type: 'continue' })
              setPlaying(true)
            }}
            onPrevious={() => still({ type: 'previous' })}
            onRepeat={startLesson}
          />
          <div class="cluster">
            <Ring
              scene={scene}
              selected={selected}
              onSelect={(id) => setSelected(id === selected ? null : id)}
              onPartition={(groups) => act('partition', ...groups)}
              onMessage={({ key }) => {
                setPlaying(false)
                act('lose', ...messageArguments(key))
              }}
            />
            <section aria-label="Logs">
              <Logs scene={scene} protocol={protocol} downLogs={view.downLogs} />
            </section>
          </div>
          <div class="side">
            <PlaybackControls
              {...{ isPlaying, speed, setSpeed }}
              clock={`${(scene.atMs / 1_000).toFixed(3)} s`}
              isAtStart={scene.event === 0}
              hasEnded={scene.hasEnded}
              onPlay={() => setPlaying(!isPlaying)}
              onStep={() => still({ type: 'step' })}
              onBack={() => still({ type: 'back' })}
            />
            {view.hasEnd && (
              <End
                scene={scene}
                onEnd={() => still({ type: 'advance', toMs: Number.MAX_SAFE_INTEGER })}
              />
            )}
            {node === null ? (
              <p class="muted" hidden={view.lesson !== null}>
                Choose a node to kill, pause or isolate it. Draw a line across the ring to split the
                network. Click a message to lose it.
              </p>
            ) : (
              <div class="node-controls" ref={nodeControls}>
                <NodeControls {...{ node, scene, protocol, act }} isDrawn={nodes === null} />
              </div>
            )}
            <NetworkControls scene={scene} act={act} />
            <MessageControls messages={scene.messages} act={act} />
            <section aria-labelledby="happened">
              <h3 id="happened">What happened</h3>
              <Events
                happenings={view.happenings ?? []}
                onSeek={(event) => still({ type: 'seek', event })}
              />
            </section>
          </div>
        </div>
      </Panel>
      <Panel
        title="Invariants"
        aside={
          <Badge tone={scene.failure === null ? 'good' : 'bad'}>
            {scene.failure === null ? 'all hold' : 'broken'}
          </Badge>
        }
      >
        <Invariants scene={scene} protocol={protocol} />
      </Panel>
      <footer class="muted">
        <p>
          Consensus, the log and recovery use the same code as <code>quorate serve</code>. The
          clock, network and disks are simulated. This page's URL reproduces the run, event for
          event, on the same build. Trace hash <code>{scene.traceHash}</code> after {scene.event}{' '}
          events.
        </p>
        <p>Keys: space plays and pauses, the arrows step forwards and back.</p>
        <p>
          <a href="#incident">Open the recordings of a real cluster</a>
        </p>
      </footer>
    </main>
  )
}

function Header() {
  return (
    <header class="top">
      <div>
        <h1>Quorate playground</h1>
        <p class="muted">
          A cluster of the code that runs in production, in slow motion. Break it, and see what it
          does.
        </p>
      </div>
      <ThemeButton />
    </header>
  )
}

function Choice(props: {
  readonly view: View
  open(link: string): void
  startLesson(id: string): void
}) {
  const { view, open, startLesson } = props
  const { protocol, nodes, lesson } = view
  const anew = (one: string, size: number) =>
    open(`protocol=${one}&seed=${1 + Math.floor(Math.random() * 999_999)}&nodes=${size}`)
  return (
    <div class="buttons">
      <select
        aria-label="Lesson"
        value={lesson?.id ?? ''}
        onChange={({ currentTarget: { value } }) => {
          if (value !== '') startLesson(value)
        }}
      >
        <option value="">Lessons …</option>
        {LESSONS.map(({ id, title }) => (
          <option key={id} value={id}>
            {title}
          </option>
        ))}
      </select>
      <select
        aria-label="Protocol"
        value={protocol}
        onChange={({ currentTarget: { value } }) => anew(value, value === 'pbft' ? 4 : 5)}
      >
        <option value="raft">Raft</option>
        <option value="pbft">PBFT</option>
      </select>
      <select
        aria-label="Nodes"
        value={nodes ?? ''}
        onChange={({ currentTarget: { value } }) => anew(protocol, Number(value))}
      >
        {nodes === null && <option value="">{nodeCountLabel(view.scene.nodes.length)}</option>}
        {(protocol === 'raft' ? [1, 2, 3, 4, 5, 7] : [4, 5, 6, 7]).map((size) => (
          <option key={size} value={size}>
            {nodeCountLabel(size)}
          </option>
        ))}
      </select>
      <button type="button" onClick={() => anew(protocol, nodes ?? (protocol === 'pbft' ? 4 : 5))}>
        New run
      </button>
    </div>
  )
}

/** Skips to the end of a `quorate sim` run. Most users want to see the end and then step back. */
function End({ scene, onEnd }: { scene: View['scene']; onEnd(): void }) {
  const [isAsked, setAsked] = useState(false)
  const { hasEnded, failure } = scene
  useEffect(() => {
    if (hasEnded) setAsked(false)
  }, [hasEnded])
  if (hasEnded)
    return (
      <p role="status">
        The run has ended
        {failure === null
          ? ', and every check passed'
          : ` with a failed check: ${failure.invariant}`}
        . Step back to see what led to it.
      </p>
    )
  return (
    <p class="buttons">
      <button
        type="button"
        disabled={isAsked}
        onClick={() => {
          setAsked(true)
          onEnd()
        }}
      >
        {isAsked ? 'Running to the end …' : 'To the end'}
      </button>
    </p>
  )
}

const link = new URLSearchParams(location.hash.slice(1))
applyTheme()
addEventListener('hashchange', () => {
  // Reload when switching between the playground and the incident page, which load separately.
  if (link.has('incident') || location.hash.startsWith('#incident')) location.reload()
})
if (link.has('incident'))
  import('./incident/page.js').then(({ IncidentPage }) =>
    render(<IncidentPage link={link} />, document.body),
  )
else render(<App />, document.body)
