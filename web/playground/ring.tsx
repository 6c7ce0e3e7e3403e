/** The nodes in a ring, their timers as arcs, and the messages between them. */
import { useRef, useState } from 'preact/hooks'
import type { MessageScene, NodeScene, Scene } from '../../src/sim/play/scene.js'
import { hueOf, isLeading, roleLabel } from './words.js'

const SIZE = 640
const CENTRE = SIZE / 2
const RING = 218
const NODE = 44
const TIMER = NODE + 9

interface Point {
  readonly x: number
  readonly y: number
}

export function Ring(props: {
  readonly scene: Scene
  readonly selected: string | null
  onSelect(id: string): void
  /** Called with the two groups that a drawn line separates. Absent for a read-only cluster. */
  readonly onPartition?: (groups: readonly string[]) => void
  readonly onMessage?: (message: MessageScene) => void
}) {
  const { scene, selected, onSelect, onPartition, onMessage } = props
  const svg = useRef<SVGSVGElement>(null)
  const [line, setLine] = useState<readonly [Point, Point] | null>(null)
  const places = new Map(scene.nodes.map(({ id }, i) => [id, placeOf(i, scene.nodes.length)]))
  const at = (event: PointerEvent): Point => {
    const toScreen = svg.current?.getScreenCTM()
    const point = new DOMPoint(event.clientX, event.clientY)
    return toScreen ? point.matrixTransform(toScreen.inverse()) : point
  }
  const finish = () => {
    const groups = line === null ? [] : groupsOf(line, places)
    if (groups.length === 2) onPartition?.(groups)
    setLine(null)
  }
  return (
    // biome-ignore lint/a11y/useSemanticElements: a drawing is no fieldset
    <svg
      ref={svg}
      class="ring"
      viewBox={`0 0 ${SIZE} ${SIZE}`}
      role="group"
      aria-label={`The cluster. Each node is a button${onPartition ? '; draw a line between nodes to cut them off from each other' : ''}.`}
      onPointerDown={(event) => {
        if (event.target !== svg.current || onPartition === undefined) return
        svg.current?.setPointerCapture(event.pointerId)
        setLine([at(event), at(event)])
      }}
      onPointerMove={(event) => line !== null && setLine([line[0], at(event)])}
      onPointerUp={finish}
      onPointerCancel={() => setLine(null)}
    >
      {links(scene, places)}
      {scene.messages.map((message) => (
        <Message
          key={message.key}
          message={message}
          nowMs={scene.atMs}
          places={places}
          onClick={() => onMessage?.(message)}
        />
      ))}
      {scene.nodes.map((node) => (
        <Node
          key={node.id}
          node={node}
          place={places.get(node.id) ?? { x: 0, y: 0 }}
          isSelected={node.id === selected}
          onClick={() => onSelect(node.id)}
        />
      ))}
      {line && <line class="cutter" x1={line[0].x} y1={line[0].y} x2={line[1].x} y2={line[1].y} />}
    </svg>
  )
}

function placeOf(i: number, count: number): Point {
  const angle = (2 * Math.PI * i) / count - Math.PI / 2
  return { x: CENTRE + RING * Math.cos(angle), y: CENTRE + RING * Math.sin(angle) }
}

function links({ nodes, cutLinks }: Scene, places: ReadonlyMap<string, Point>) {
  const cut = new Set(cutLinks.map(({ from, to }) => `${from}>${to}`))
  return nodes.flatMap(({ id: a }, i) =>
    nodes.slice(i + 1).map(({ id: b }) => {
      const isCut = cut.has(`${a}>${b}`) || cut.has(`${b}>${a}`)
      const [from, to] = [places.get(a), places.get(b)]
      return (
        <line
          key={`${a}${b}`}
          class={isCut ? 'link cut' : 'link'}
          x1={from?.x}
          y1={from?.y}
          x2={to?.x}
          y2={to?.y}
        />
      )
    }),
  )
}

function Node(props: {
  readonly node: NodeScene
  readonly place: Point
  readonly isSelected: boolean
  onClick(): void
}) {
  const { node, place, isSelected, onClick } = props
  const { id, life, core, byzantine } = node
  const around = 2 * Math.PI * TIMER
  const left = core?.timer ? 1 - Math.min(1, core.timer.elapsed / core.timer.of) : 0
  const isFaulty = byzantine !== null
  const classes = [
    'node',
    life,
    isFaulty && 'faulty',
    isLeading(core) && 'leading',
    isSelected && 'selected',
  ]
  return (
    // biome-ignore lint/a11y/useSemanticElements: a drawing has no button element
    <g
      class={classes.filter(Boolean).join(' ')}
      transform={`translate(${place.x} ${place.y})`}
      role="button"
      tabindex={0}
      aria-pressed={isSelected}
      aria-label={`${id}: ${roleLabel(node)}${isFaulty ? `, faulty: ${byzantine}` : ''}`}
      onClick={onClick}
      onKeyDown={(event) => {
        if (event.key !== 'Enter' && event.key !== ' ') return
        event.preventDefault()
        event.stopPropagation()
        onClick()
      }}
    >
      <circle class="body" r={NODE} />
      {core && <circle class="term" r={NODE - 5} style={{ stroke: hueOf(core.term) }} />}
      {core?.timer && life === 'up' && (
        <circle
          class="timer"
          r={TIMER}
          transform="rotate(-90)"
          stroke-dasharray={`${left * around} ${around}`}
        />
      )}
      <text class="name" y={core ? -6 : 5}>
        {id}
      </text>
      {core && (
        <text
          y={14}
        >{`${core.role === 'view-change' || isPbft(core.role) ? 'view' : 'term'} ${core.term}`}</text>
      )}
      <text class="role" y={NODE + 32}>
        {isFaulty ? `${roleLabel(node)}, faulty` : roleLabel(node)}
      </text>
      {node.trouble !== undefined && (
        <text class="trouble" y={NODE + 52}>
          {node.trouble}
        </text>
      )}
    </g>
  )
}

function isPbft(role: string): boolean {
  return role === 'primary' || role === 'backup'
}

function Message(props: {
  readonly message: MessageScene
  readonly nowMs: number
  readonly places: ReadonlyMap<string, Point>
  onClick(): void
}) {
  const { message, nowMs, places, onClick } = props
  const { from, to, sentMs, arrivesMs, isLost, type, short, label } = message
  const [a, b] = [places.get(from), places.get(to)]
  if (a === undefined || b === undefined) return null
  const share = Math.min(1, Math.max(0, (nowMs - sentMs) / Math.max(0.01, arrivesMs - sentMs)))
  // Move from edge to edge, offset sideways so that opposite messages do not overlap.
  const length = Math.hypot(b.x - a.x, b.y - a.y)
  const [dx, dy] = [(b.x - a.x) / length, (b.y - a.y) / length]
  const along = NODE + share * (length - 2 * NODE)
  const x = a.x + dx * along - dy * 7
  const y = a.y + dy * along + dx * 7
  return (
    // biome-ignore lint/a11y/noStaticElementInteractions: the list of messages has the same as buttons
    <g
      class={`message ${kindOf(type)}${isLost ? ' lost' : ''}`}
      transform={`translate(${x} ${y})`}
      onClick={onClick}
    >
      <title>{`${from} to ${to}: ${label}`}</title>
      <circle r={short === '' ? 5 : 7} />
      {short !== '' && (
        <text x={11} y={4}>
          {short}
        </text>
      )}
    </g>
  )
}

function kindOf(type: string): string {
  if (/Reply$/.test(type)) return 'reply'
  if (/Vote|View/.test(type)) return 'vote'
  return type === 'Heartbeat' || type === 'Status' ? 'heartbeat' : 'data'
}

/** Splits the nodes by their side of the line. A single group means no partition. */
function groupsOf([a, b]: readonly [Point, Point], places: ReadonlyMap<string, Point>): string[] {
  if (Math.hypot(b.x - a.x, b.y - a.y) < NODE) return []
  const isLeft = ({ x, y }: Point) => (b.x - a.x) * (y - a.y) - (b.y - a.y) * (x - a.x) > 0
  const side = (left: boolean) =>
    [...places].filter(([, place]) => isLeft(place) === left).map(([id]) => id)
  return [side(true), side(false)].filter(({ length }) => length > 0).map((ids) => ids.join('+'))
}
