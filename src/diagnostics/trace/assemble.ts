/** Merges the steps that the client and each node have recorded into one trace. */
import type { NodeId } from '../../consensus/ids.js'
import type { RecordedStep } from '../../gen/quorate/v1/incidents.js'
import { findIncompleteNodes } from './missing.js'
import { offsetsOf, type TimedMessage } from './offsets.js'
import { CLIENT, type CommandTrace, type Delivery, type RequestTrace, type Step } from './trace.js'
import { type Context, textOf } from './words.js'

/** Copies of a message that are sent within this time are shown as one broadcast. */
const BROADCAST_MS = 5

export type Part = 'opening' | 'command'
export const PARTS: readonly Part[] = ['opening', 'command']

/** The steps that one node or the client has recorded, with times on its own clock. */
export interface Lane extends Record<Part, readonly RecordedStep[]> {
  readonly id: NodeId
  readonly name: string
  unknown: string | null
  /** The wall clock time at which the recording clock of this node or client was 0. */
  originMs: number
  /** Readings of this node's clock, each taken between two readings of the client's clock. */
  readonly readings: { askedMs: number; nowMs: number; answeredMs: number }[]
}

export interface Recordings extends Pick<CommandTrace, 'protocol' | 'error'> {
  readonly voters: readonly NodeId[]
  readonly client: Lane
  readonly nodes: readonly Lane[]
}

/** A recorded step, with its time on the client's clock and with node names in place of ids. */
export interface NodeStep extends RecordedStep {
  readonly node: string
}

export interface Cluster extends Pick<CommandTrace, 'protocol' | 'nodes'> {
  readonly voters: readonly string[]
}

export function assemble(recordings: Recordings): CommandTrace {
  const { protocol, error, client } = recordings
  const lanes = [client, ...recordings.nodes]
  const guessesMs = lanes.map(({ originMs }) => originMs - client.originMs)
  const offsets = offsetsOf(guessesMs, passagesOf(lanes))
  const nameOf = (id: NodeId) => lanes.find((lane) => lane.id === id)?.name ?? id
  const nodes = recordings.nodes.map(({ name, unknown, readings }, i) => {
    const clockErrorMs = readings.length === 0 ? null : rounded(offsets[i + 1]?.errorMs ?? 0)
    return { name, unknown, clockErrorMs }
  })
  const cluster = { protocol, nodes, voters: recordings.voters.map(nameOf) }
  const placed = (part: Part): NodeStep[] =>
    lanes
      .flatMap((lane, i) =>
        lane[part].map((step) => ({
          ...step,
          node: lane.name,
          atMs: step.atMs + (offsets[i]?.ms ?? 0),
          peer: nameOf(step.peer),
          quorum: step.quorum.map(nameOf).sort(),
        })),
      )
      .sort((a, b) => a.atMs - b.atMs)
  const command = fromFirstStep(placed('command'))
  const sentMs = command[0]?.atMs ?? Number.POSITIVE_INFINITY
  const opening = fromFirstStep(placed('opening')).filter(
    ({ kind, atMs }) => kind !== 'election' || atMs < sentMs,
  )
  const parts = { opening: requestOf(opening, cluster), command: requestOf(command, cluster) }
  return { protocol, error, nodes, ...parts }
}

/**
 * Returns the messages that bound the clock offsets. The client's clock readings come first, so
 * that a faulty replica's steps cannot shift a clock beyond those bounds.
 */
function passagesOf(lanes: readonly Lane[]): TimedMessage[] {
  const passages = lanes.flatMap(({ readings }, i) =>
    readings.flatMap(({ askedMs, nowMs, answeredMs }) => [
      { from: 0, sentMs: askedMs, to: i, arrivedMs: nowMs },
      { from: i, sentMs: nowMs, to: 0, arrivedMs: answeredMs },
    ]),
  )
  for (const part of PARTS)
    for (const [to, receiver] of lanes.entries())
      for (const step of receiver[part]) {
        const from = step.kind === 'received' ? 0 : lanes.findIndex(({ id }) => id === step.peer)
        const cause = lanes[from]?.[part].find((one) => isCause(one, step, receiver.id))
        if (cause !== undefined)
          passages.push({ from, sentMs: cause.atMs, to, arrivedMs: step.atMs })
      }
  return passages
}

/** Whether the sender's step `sent` caused the receiver's `step`, and so must precede it. */
function isCause(sent: RecordedStep, step: RecordedStep, receiver: string): boolean {
  if (step.kind === 'reply') return step.detail === '' && sent.kind === 'applied'
  if (sent.kind !== 'sent' || sent.peer !== receiver || sent.detail !== '') return false
  if (step.kind === 'received') return true
  const { kind, message, index, term } = step
  return (
    kind === 'arrived' && sent.message === message && sent.index === index && sent.term === term
  )
}

function fromFirstStep(steps: readonly NodeStep[]): NodeStep[] {
  const first = steps.findIndex(({ kind }) => kind !== 'election' && kind !== 'arrived')
  return first < 0 ? [] : steps.slice(first)
}

function requestOf(all: readonly NodeStep[], cluster: Cluster): RequestTrace | null {
  const [first] = all
  if (first === undefined) return null
  const since = ({ atMs }: NodeStep) => rounded(atMs - first.atMs)
  const isKnown = (node: string) => cluster.nodes.some((one) => one.name === node && !one.unknown)
  const arrivals = arrivalsOf(all, cluster)
  const paired = new Set(arrivals.values())
  // Drop unmatched arrivals, which are votes for a different batch at the same index.
  const placed = all.filter(
    (one) => one.kind !== 'arrived' || paired.has(one) || (!isKnown(one.peer) && isHeld(one, all)),
  )
  const rows: { readonly step: NodeStep; readonly to: Delivery[] }[] = []
  for (const step of placed) {
    const arrival = arrivals.get(step)
    if (step.kind === 'arrived' && paired.has(step)) continue
    if (step.node === CLIENT && arrival === undefined && isRepeated(step, placed)) continue
    const last = rows.findLast((row) => row.step.node === step.node)
    const row = last !== undefined && isPartOf(step, last.step) ? last : { step, to: [] }
    if (row !== last) rows.push(row)
    if (step.kind !== 'sent') continue
    const copy = { node: step.peer, sentMs: since(step) }
    // The fate of a client's request without a recorded arrival is unknown, because a node records
    // no request that it rejects as invalid or answers from a stored reply.
    const fate =
      step.detail || (isKnown(step.peer) && step.node !== CLIENT ? 'not-arrived' : 'unknown')
    if (arrival !== undefined) row.to.push({ ...copy, fate: 'arrived', arrivedMs: since(arrival) })
    else row.to.push({ ...copy, fate })
  }
  const context = {
    isPbft: cluster.protocol === 'pbft',
    voters: cluster.voters.length,
    firstIndex: placed.find(({ index }) => index > 0)?.index ?? 0,
  }
  const steps = rows.map(({ step, to }) => {
    const isCopy = step.kind === 'applied' && isRepeated(step, placed)
    return stepOf(isCopy ? { ...step, detail: 'copy' } : step, since(step), to, context)
  })
  return { steps, missing: findIncompleteNodes(placed, cluster) }
}

/** Maps each sending step to the receiver's step for that message, if the message arrived. */
function arrivalsOf(steps: readonly NodeStep[], { nodes }: Cluster): Map<NodeStep, NodeStep> {
  const arrivals = new Map<NodeStep, NodeStep>()
  for (const step of steps) {
    if (step.kind !== 'arrived' && step.kind !== 'received') continue
    const sender = step.kind === 'received' ? CLIENT : step.peer
    const copies = steps.filter((one) => one.node === sender && isCause(one, step, step.node))
    // Match the arrival to the latest copy sent before it. Only the client sends several copies,
    // and a node records a later copy only if its role has changed.
    const latestMs = step.atMs + (nodes.find(({ name }) => name === step.node)?.clockErrorMs ?? 0)
    const isAgain = copies.some((one) => arrivals.has(one))
    const sent =
      copies.findLast(({ atMs }) => atMs <= (isAgain ? latestMs : step.atMs)) ?? copies[0]
    if (sent !== undefined && !arrivals.has(sent)) arrivals.set(sent, step)
  }
  return arrivals
}

function isHeld({ node, index }: NodeStep, steps: readonly NodeStep[]): boolean {
  const appends = (one: NodeStep) => one.kind === 'appended' && one.node === node
  return index === 0 || steps.some((one) => appends(one) && one.index === index)
}

function isRepeated(step: NodeStep, steps: readonly NodeStep[]): boolean {
  const fields = ['node', 'kind', 'peer', 'detail', 'seq'] as const
  return steps.find((one) => fields.every((field) => one[field] === step[field])) !== step
}

/** Whether `step` continues `last`, as another copy of a broadcast or a record of the same sync. */
function isPartOf(step: NodeStep, last: NodeStep): boolean {
  const fields = ['kind', 'message', 'index', 'term'] as const
  if (fields.some((field) => last[field] !== step[field])) return false
  if (step.kind === 'synced') return step.atMs === last.atMs
  return step.kind === 'sent' && step.peer !== last.peer && step.atMs - last.atMs <= BROADCAST_MS
}

function stepOf(placed: NodeStep, atMs: number, to: Delivery[], context: Context): Step {
  const { node, index, term, message, peer, detail, quorum, waitedMs } = placed
  const kind = placed.kind as Step['kind']
  const step = {
    ...{ atMs, node, kind },
    ...(index > 0 && { index }),
    ...((index + term > 0 || kind === 'received' || kind === 'election') && { term }),
    ...(message !== '' && { message }),
    ...(quorum.length > 0 && { quorum }),
    ...(kind === 'synced' && { waitedMs: rounded(waitedMs) }),
    ...(kind === 'sent' ? { to } : { ...(peer && { from: peer }), ...(detail && { detail }) }),
  }
  return { ...step, text: textOf(step, context) }
}

function rounded(ms: number): number {
  return Math.round(ms * 1_000) / 1_000
}
