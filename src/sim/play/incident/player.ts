/** Shows any moment of an incident as a scene of the playground. */
import type { NodeHistory } from '../../../diagnostics/incident/history.js'
import type { Incident } from '../../../diagnostics/incident/incident.js'
import { includes, shiftSpan } from '../../../diagnostics/incident/spans.js'
import { counted, duration } from '../../../diagnostics/incident/words.js'
import {
  type CoreScene,
  ENTRIES_SHOWN_MAX,
  type LoggedEvent,
  type MessageScene,
  type NodeScene,
  type Scene,
} from '../scene.js'
import { Cursor, EPSILON_MS, type Step } from './cursor.js'
import { type Summary, summaryOf } from './summary.js'
import { nameOfRecorded, noteWords, viewOf } from './views.js'

/** Real messages are in flight too briefly to be seen, so each is drawn for this long. */
const DRAWN_MS = 60
/** Maximum number of steps of one node with the same timestamp. */
const SAME_TIME_MAX = 16
/** Only the newest indices are shown, so that the logs line up however far a node is behind. */
const INDICES_SHOWN_MAX = 2 * ENTRIES_SHOWN_MAX

export interface IncidentFrame {
  readonly scene: Scene
  /** The last steps of the replay, oldest first. */
  readonly details: readonly LoggedEvent[]
}

export class IncidentPlayer {
  readonly summary: Summary
  readonly #incident: Incident
  readonly #cursors: readonly Cursor[]
  #atMs: number

  constructor(incident: Incident) {
    this.#incident = incident
    this.summary = summaryOf(incident)
    this.#cursors = incident.tracks.map((track) => new Cursor(track))
    this.#atMs = incident.fromMs
  }

  get moment(): IncidentFrame {
    const { nodes, faults, toMs } = this.#incident
    const atMs = this.#atMs
    const cutLinks = faults.flatMap((cause) => {
      const [from, ...deaf] = cause.nodes.map(({ name }) => name)
      const isCut = cause.kind === 'link' && includes(cause, atMs)
      return isCut && from !== undefined ? deaf.map((to) => ({ from, to })) : []
    })
    const scene = {
      ...{ atMs, event: 0, traceHash: '', failure: null, hasEnded: atMs >= toMs, cutLinks },
      nodes: withLastEntries(nodes.map((node) => this.#nodeScene(node))),
      messages: nodes.flatMap((node) => this.#messagesOf(node)),
    }
    return { scene, details: this.#details() }
  }

  seek(atMs: number): void {
    const { fromMs, toMs } = this.#incident
    this.#atMs = Math.max(fromMs, Math.min(toMs, atMs))
    for (const cursor of this.#cursors) cursor.seek(this.#atMs)
  }

  /** Goes to the next moment at which a node did more than send or answer a heartbeat. */
  step(): void {
    const next = this.summary.happenings.find(({ atMs }) => atMs > this.#atMs + EPSILON_MS)
    const endMs = next?.atMs ?? this.#incident.toMs
    do this.seek(Math.min(endMs, ...this.#cursors.map(({ nextMs }) => nextMs)))
    while (this.#atMs < endMs && !this.#hasStepped())
  }

  stepBack(): void {
    const before = [...this.summary.happenings, ...this.#details()]
      .map(({ atMs }) => atMs)
      .filter((atMs) => atMs < this.#atMs - EPSILON_MS)
    this.seek(before.reduce((last, atMs) => Math.max(last, atMs), this.#incident.fromMs))
  }

  #hasStepped(): boolean {
    return this.#cursors.some(({ steps }) => {
      const now = steps.slice(-SAME_TIME_MAX).filter((one) => one.atMs >= this.#atMs - EPSILON_MS)
      return now.some((step) => this.#wordsOf(step).length > 0)
    })
  }

  /** Returns the cursor of a recording that covers the node at the current time. */
  #cursorOf(node: NodeHistory): Cursor | undefined {
    return this.#cursors.find(({ track: { survey, offsetMs }, core }) => {
      const isNow = survey.covered.some((span) => includes(shiftSpan(span, offsetMs), this.#atMs))
      return core !== null && survey.recording.header.node === node.id && isNow
    })
  }

  #nodeScene(node: NodeHistory): NodeScene {
    const atMs = this.#atMs
    const about = { id: node.name, byzantine: null }
    if (!node.isCovered(atMs))
      return { ...about, life: this.#isDown(node, atMs) ? 'down' : 'unrecorded', core: null }
    const sync = node.slowSyncs.find((one) => includes(one, atMs))
    return {
      ...about,
      life: node.stalls.some((one) => includes(one, atMs)) ? 'paused' : 'up',
      core: this.#coreScene(node),
      ...(sync && { trouble: `waits for its disk, ${duration(atMs - sync.fromMs)}` }),
    }
  }

  #coreScene(node: NodeHistory): CoreScene | null {
    const core = this.#cursorOf(node)?.core
    if (core == null) {
      const standing = node.standingAt(this.#atMs + EPSILON_MS)
      return standing && { ...standing, votedFor: null, timer: null, log: [] }
    }
    const scene = viewOf(this.#incident).core(core, nameOfRecorded)
    // Hide digests: each recording replaces them by its own numbers, which cannot be compared.
    return { ...scene, log: scene.log.map((entry) => ({ ...entry, digest: null })) }
  }

  /** Returns the last message of each type to each peer. */
  #messagesOf(node: NodeHistory): MessageScene[] {
    const drawn = new Map<string, MessageScene>()
    const steps = this.#cursorOf(node)?.steps.filter(({ atMs }) => atMs > this.#atMs - DRAWN_MS)
    for (const { atMs, effects } of steps ?? [])
      for (const effect of effects) {
        if (effect.type !== 'Send') continue
        const peer = this.#incident.nodes.find(({ id }) => id === effect.to)
        const isHeld =
          effect.gate === 'durable' && node.slowSyncs.some((one) => includes(one, atMs))
        if (peer === undefined || isHeld) continue
        const { type, short, label } = viewOf(this.#incident).message(
          effect.message,
          nameOfRecorded,
        )
        const [key, arrivesMs] = [`${node.id} ${peer.id} ${type}`, atMs + DRAWN_MS]
        const isLost =
          this.#isDown(peer, atMs) ||
          peer.silencesOf(node.id).some((one) => one.fromMs < atMs && arrivesMs < one.toMs)
        const ends = { from: node.name, to: peer.name }
        drawn.set(key, { ...ends, key, type, short, label, sentMs: atMs, arrivesMs, isLost })
      }
    return [...drawn.values()]
  }

  #isDown(node: NodeHistory, atMs: number): boolean {
    return this.#incident.faults.some(
      (cause) => cause.kind === 'ended' && cause.nodes[0] === node && includes(cause, atMs),
    )
  }

  #details(): LoggedEvent[] {
    return this.#incident.nodes
      .flatMap((node) =>
        (this.#cursorOf(node)?.steps ?? []).flatMap((step) =>
          this.#wordsOf(step).map((words) => {
            const { atMs } = step
            return { ...words, event: atMs, atMs, node: node.name, isDetail: true }
          }),
        ),
      )
      .sort((a, b) => a.atMs - b.atMs)
  }

  /** Describes a step's input and notes. Returns an empty list for a routine step. */
  #wordsOf({ input, effects }: Step): Pick<LoggedEvent, 'kind' | 'text' | 'rule'>[] {
    const notes = effects.flatMap((effect) =>
      effect.type === 'Note'
        ? [{ kind: 'rule', ...noteWords(this.#incident, effect.note) } as const]
        : [],
    )
    const text = this.#inputWords(input)
    return text === null ? notes : [{ kind: 'message', text, rule: null }, ...notes]
  }

  #inputWords(input: Step['input']): string | null {
    if (input.type === 'Propose') return `is given ${counted(input.requests.length, 'request')}`
    if (input.type === 'Persisted') return 'has synced its log'
    if (input.type !== 'Receive') return null
    const { label, weight } = viewOf(this.#incident).message(input.message, nameOfRecorded)
    const from = this.#incident.nodes.find(({ id }) => id === input.from)?.name ?? input.from
    return weight === 'routine' ? null : `receives from ${from}: ${label}`
  }
}

function withLastEntries(nodes: readonly NodeScene[]): NodeScene[] {
  const last = Math.max(0, ...nodes.map(({ core }) => core?.log.at(-1)?.index ?? 0))
  return nodes.map(({ core, ...node }) => ({
    ...node,
    core: core && {
      ...core,
      log: core.log.filter(({ index }) => index > last - INDICES_SHOWN_MAX),
    },
  }))
}
