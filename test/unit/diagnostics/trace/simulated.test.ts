/**
 * A trace is made of a core's effects. Here it is compared with what the simulator sees from outside:
 * the states of cores and machines, the syncs of disks, and the messages on the network.
 */
import { expect, it } from 'vitest'
import type { Core } from '../../../../src/consensus/contract.js'
import type { RequestId } from '../../../../src/consensus/ids.js'
import type * as Pbft from '../../../../src/consensus/pbft/index.js'
import { batchAt } from '../../../../src/consensus/pbft/slot.js'
import type * as Raft from '../../../../src/consensus/raft/index.js'
import * as Log from '../../../../src/consensus/raft/log.js'
import { assemble, type Lane } from '../../../../src/diagnostics/trace/assemble.js'
import { StepFilter } from '../../../../src/diagnostics/trace/filter.js'
import { traceablePbft } from '../../../../src/diagnostics/trace/pbft.js'
import { traceableRaft } from '../../../../src/diagnostics/trace/raft.js'
import { StepRecorder, type Traceable } from '../../../../src/diagnostics/trace/step-recorder.js'
import { CLIENT, COMMIT_INDEX, type Step } from '../../../../src/diagnostics/trace/trace.js'
import { FAULT_GROUPS } from '../../../../src/sim/faults.js'
import { pbftSim } from '../../../../src/sim/pbft.js'
import type { SimProtocol } from '../../../../src/sim/protocol.js'
import { raftSim } from '../../../../src/sim/raft.js'
import { NO_DEMANDS } from '../../../../src/sim/run/options.js'
import { Run } from '../../../../src/sim/run/run.js'
import { seedsUntil } from '../../../support/seeds.js'

interface Content {
  readonly index: number
  readonly requests: readonly RequestId[]
}

/** An entry as a core holds it. `reached`: the steps that its state shows. */
interface Held extends Content {
  readonly reached: readonly string[]
  readonly isCommitted: boolean
}

interface Onlooker<M, C> {
  entriesOf(core: C): Held[]
  /** Returns the entries that a message is about, each with the message's name and term. */
  contentOf(message: M, sender: C): (Content & { readonly name: string })[]
}

const raft: Onlooker<Raft.Message, Raft.Raft> = {
  entriesOf: ({ state: s }) =>
    Log.slice(s.log, s.log.offset.index, Log.lastIndex(s.log)).map(({ index, term, requests }) => {
      const isCommitted = index <= s.commitIndex
      const reached = [`appended ${term}`, ...(isCommitted ? ['committed'] : [])]
      return { index, requests, isCommitted, reached }
    }),
  contentOf: (m, { state: { log } }) => {
    const named = (name: string, entries: readonly Content[]) =>
      entries.map(({ index, requests }) => ({ index, requests, name: `${name} ${m.term}` }))
    const upTo = (index: number) =>
      Log.slice(log, log.offset.index, Math.min(index, Log.lastIndex(log))).filter(
        ({ term }) => term <= m.term,
      )
    if (m.type === 'Forward') return named(m.type, [{ index: 0, requests: m.requests }])
    if (m.type === 'AppendEntriesReply' && m.accepted) return named(m.type, upTo(m.matchIndex))
    if (m.type !== 'AppendEntries') return []
    const committed = upTo(Math.min(m.leaderCommit, m.prev.index))
    return [...named(m.type, m.entries), ...named(COMMIT_INDEX, committed)]
  },
}

const pbft: Onlooker<Pbft.Message, Pbft.Pbft> = {
  entriesOf: ({ state }) =>
    [...state.slots.values()].flatMap((slot) =>
      [...slot.batches.keys()].map((digest) => {
        const { index, prepared, committed } = slot
        const by = (votes: readonly { sender: string }[]) => votes.map((one) => one.sender).sort()
        const isCommitted = committed?.[0]?.digest === digest
        const reached = ['appended']
        if (prepared?.proposed.digest === digest)
          reached.push(
            `prepared ${prepared.proposed.view} ${by([prepared.proposed, ...prepared.prepares])}`,
          )
        if (isCommitted) reached.push(`committed ${by(committed)}`)
        return { index, requests: batchAt(slot, digest)?.requests ?? [], isCommitted, reached }
      }),
    ),
  contentOf: (m, { state }) => {
    const of = (index: number, view: number, batch?: Pick<Content, 'requests'> | null) => [
      { index, name: `${m.type} ${view}`, requests: batch?.requests ?? [] },
    ]
    if (m.type === 'Forward') return of(0, 0, m)
    if (m.type === 'PrePrepare') return of(m.proposed.index, m.proposed.view, m.batch)
    if (m.type === 'FetchedBatch') return of(m.index, 0, m.batch)
    if (m.type === 'CommittedBatch') return of(m.commits[0]!.index, 0, m.batch)
    if (m.type !== 'Prepare' && m.type !== 'Commit') return []
    return of(m.index, m.view, batchAt(state.slots.get(m.index), m.digest))
  },
}

/** Each node's clock is ahead of the world's by another time, which its wall clock does not show. */
const aheadMs = (id: string) => 1_024 * Number(id.slice(1))

/** Returns for each command its steps, and when each thing first happened to it. */
function watch<M extends { readonly type: string }, R, O, C extends Core<M, R>>(
  sim: SimProtocol<M, R, O, C>,
  traceable: (core: C) => Traceable<M, R>,
  onlooker: Onlooker<M, C>,
  seed: number,
) {
  const run = new Run({
    ...{ sim, seed, forMs: 5_000, demands: NO_DEMANDS },
    // A restart ends a trace, and a snapshot hides entries from the onlooker.
    adjust: ({ limits: _, ...drawn }) => ({
      ...drawn,
      ...{ nodes: 4, memberChanges: false, snapshotEntries: 1e6, rotsAtEnd: false },
      kinds: new Set(FAULT_GROUPS.network.filter((kind) => kind !== 'message-flipped')),
      workload: { ...drawn.workload, clients: 2 },
    }),
  })
  const { world, cluster } = run
  const happened = new Map<string, Map<string, number>>()
  const note = (node: string, { index, requests }: Content, what: string): boolean => {
    const line = `${node} #${index} ${what}`
    let isNew = false
    for (const { session, seq } of requests) {
      const lines = happened.get(`${session} ${seq}`) ?? new Map()
      isNew ||= !lines.has(line)
      if (!lines.has(line)) happened.set(`${session} ${seq}`, lines.set(line, world.now))
    }
    return isNew
  }
  const held = new Map<string, Held[]>()
  const travelling = new Map<string, ReturnType<typeof onlooker.contentOf>>()
  const keyOf = (from: string, m: M) =>
    from + Buffer.from(sim.protocol.encodeMessage(m)!).toString('hex')
  const unsynced = new Set<{ id: string; entry: Content; batch: number }>()
  const checker = cluster.protocolChecker
  const { stepped, synced, sent } = checker
  checker.stepped = (id, core, input, effects) => {
    stepped.call(checker, id, core, input, effects)
    if (input.type === 'Receive')
      for (const one of travelling.get(keyOf(input.from, input.message)) ?? [])
        note(input.from, one, `${one.name} arrived at ${id}`)
    if (effects.length === 0) return
    const [batch = 0] = effects.flatMap((one) => (one.type === 'Persist' ? one.batch : []))
    held.set(id, onlooker.entriesOf(core))
    for (const entry of held.get(id)!)
      for (const what of entry.reached)
        if (note(id, entry, what) && !what.startsWith('committed'))
          unsynced.add({ id, entry, batch })
  }
  checker.synced = (id, batch) => {
    synced.call(checker, id, batch)
    for (const one of unsynced)
      if (one.id === id && one.batch <= batch && unsynced.delete(one)) note(id, one.entry, 'synced')
  }
  checker.sent = (from, to, message) => {
    sent.call(checker, from, to, message)
    const content = onlooker.contentOf(message, cluster.nodes.find(({ id }) => id === from)!.core!)
    travelling.set(keyOf(from, message), content)
    for (const one of content) note(from, one, `${one.name} sent to ${to}`)
  }
  const recorders = new Map<string, StepRecorder<M, R>>()
  const applied = new Map<string, number>()
  while (world.now < 4_000 && happened.size < 40 && run.step())
    for (const { id, core, driver, machine } of cluster.nodes) {
      if (core === null || machine === null || applied.get(id) === machine.appliedIndex) continue
      applied.set(id, machine.appliedIndex)
      for (const entry of held.get(id) ?? [])
        if (entry.isCommitted && entry.index <= machine.appliedIndex) note(id, entry, 'applied')
      if (recorders.has(id)) continue
      recorders.set(id, new StepRecorder(traceable(core), () => world.now + aheadMs(id), 2 ** 26))
      driver?.recordSteps(recorders.get(id)!)
    }
  expect(run.failure).toBeNull()
  return [...happened].map(([request, lines]) => {
    const [session = 0, seq = 0] = request.split(' ').map(Number)
    return { request, lines, steps: traceOf(sim.protocol.name, recorders, { session, seq }) }
  })
}

function traceOf(
  protocol: 'raft' | 'pbft',
  recorders: ReadonlyMap<string, Pick<StepRecorder<never, never>, 'events'>>,
  { session, seq }: RequestId,
): readonly Step[] {
  const blank = { unknown: null, originMs: 0, readings: [], opening: [], command: [] }
  const read = (indices: number[]): Lane[] =>
    [...recorders].map(([id, { events }]) => {
      const filter = new StepFilter({ session, seqs: [seq], indices })
      for (const event of events) filter.take(event)
      const readings = [{ askedMs: 0, nowMs: aheadMs(id), answeredMs: 0 }]
      return { ...blank, id, name: id, readings, command: filter.steps }
    })
  const nodes = read(read([]).flatMap(({ command }) => command.flatMap(({ index }) => index || [])))
  const client = { ...blank, id: CLIENT, name: CLIENT }
  return assemble({ protocol, error: null, voters: [...recorders.keys()], client, nodes }).command!
    .steps
}

/** Returns the steps in the words of the onlooker. */
function linesOf(steps: readonly Step[], isRaft: boolean): Map<string, number> {
  const lines = new Map<string, number>()
  for (const { node, index = 0, term = 0, kind, atMs, message, to, quorum } of steps) {
    const add = (what: string, ms: number | undefined) => {
      const line = `${node} #${index} ${what}`
      if (ms !== undefined && !lines.has(line)) lines.set(line, ms)
    }
    for (const one of to ?? []) {
      add(`${message} ${term} sent to ${one.node}`, one.sentMs)
      add(`${message} ${term} arrived at ${one.node}`, one.arrivedMs)
    }
    if (kind === 'appended' && isRaft) add(`appended ${term}`, atMs)
    else if (kind === 'prepared') add(`prepared ${term} ${quorum}`, atMs)
    else if (kind === 'committed' && !isRaft) add(`committed ${quorum}`, atMs)
    else if (!['sent', 'election', 'truncated'].includes(kind)) add(kind, atMs)
  }
  return lines
}

it.each([
  ['raft', ['Forward', 'not arrived', 'removed entry', 'became the leader']],
  ['pbft', ['Forward', 'not arrived', 'fetched entry', 'entered view']],
])(
  '%s: the steps of each trace equal what happened to its command',
  { tags: 'slow' },
  (protocol, situations) => {
    const isRaft = protocol === 'raft'
    const unseen = new Set(situations)
    for (const seed of seedsUntil(situations.join())) {
      const commands = isRaft
        ? watch(raftSim, traceableRaft, raft, seed)
        : watch(pbftSim, traceablePbft, pbft, seed)
      for (const { request, lines, steps } of commands) {
        const where = `seed ${seed}, request ${request}`
        const traced = linesOf(steps, isRaft)
        expect([...traced.keys()].sort(), where).toEqual([...lines.keys()].sort())
        const firstMs = Math.min(...lines.values())
        const mistimed = [...traced].filter(([line, ms]) => {
          const lateMs = lines.get(line)! - firstMs - ms
          // The onlooker knows what a replica has committed only once that has the batch.
          const isFetched =
            !isRaft && lines.get(line) === lines.get(line.replace(/committed.*/, 'appended'))
          return line.includes(' committed') && isFetched
            ? lateMs < -0.002
            : Math.abs(lateMs) > 0.002
        })
        expect(mistimed, where).toEqual([])
        for (const { node, kind, index, quorum, atMs, text } of steps) {
          for (const one of unseen) if (text.includes(one)) unseen.delete(one)
          if (!isRaft || kind !== 'committed' || quorum === undefined) continue
          expect(quorum.length, where).toBeGreaterThan(2)
          for (const voter of quorum) {
            const proof = voter === node ? 'synced' : `AppendEntriesReply \\d+ arrived at ${node}`
            const [, ms] = [...traced].find(([line]) => line.match(`^${voter} #${index} ${proof}`))!
            expect(ms, where).toBeLessThanOrEqual(atMs)
          }
        }
      }
      if (unseen.size === 0) break
    }
  },
)
