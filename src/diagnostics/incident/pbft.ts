/**
 * Records and replays a PBFT core. The core computes digests from commands, which a replay does not
 * have. So each computed digest is recorded as an input, and fed back during the replay.
 */
import { present } from '../../base/assert.js'
import { EMPTY } from '../../base/bytes.js'
import { Reader } from '../../base/varint.js'
import { bytesOfEncoded, readRequests } from '../../consensus/pbft/encoding.js'
import { type Message, Pbft, type State } from '../../consensus/pbft/index.js'
import { checkState } from '../../consensus/pbft/invariants.js'
import type { Batch, Commit, Prepare, Proposed } from '../../consensus/pbft/messages.js'
import type { Crypto } from '../../consensus/pbft/options.js'
import { newLockstep } from '../../consensus/pbft/requests/lockstep.js'
import { bytesOf } from '../../consensus/pbft/requests/size.js'
import type { Slot } from '../../consensus/pbft/slot.js'
import { isPrimary, primary } from '../../consensus/pbft/state.js'
import { sizeOf } from '../../consensus/request-size.js'
import type { Decoder } from './decoder.js'
import { type Encoder, isVote, type Vote } from './encoder.js'
import type { Recordable, Replayable } from './recordable.js'

/** The tags of recorded PBFT messages. Frequent types have a compact encoding. */
const FORM = { plain: 0, vote: 1, prePrepare: 2, forward: 3 } as const
/** The tags that say whether a recorded batch is absent, complete, or reduced to its size. */
const BATCH = { null: 0, whole: 1, size: 2 } as const
/** This many batches below the stable checkpoint are written in full, for the log viewer. */
const STABLE_BATCHES_SHOWN = 16
const NO_HASH = new Uint8Array(32)

export function recordablePbft({ state: s }: Pbft): Recordable<Message> {
  /** Caches the sizes of executed batches, so that each is decoded only once. */
  const sizes = new WeakMap<Uint8Array, number>()
  return {
    protocol: 'pbft',
    writeMessage,
    writeState: (e) => {
      // Omit the cluster id, because it is a hash of the cluster's token.
      e.plain({ ...s, options: { ...s.options, crypto: null, clusterId: '' }, slots: null })
      e.w.varint(s.slots.size)
      for (const slot of s.slots.values()) {
        const isOld = slot.executed && slot.index <= s.stable.index - STABLE_BATCHES_SHOWN
        writeSlot(e, slot, isOld ? sizes : null)
      }
    },
    standing: () => {
      const isLed = s.active && s.replicas.length > 0
      const role = !s.active ? 'view-change' : isPrimary(s) ? 'primary' : 'backup'
      return { role, term: s.view, leader: isLed ? primary(s) : null, commitIndex: s.lastExecuted }
    },
    configuration: () => s.configuration,
    watchDigests: (computed) =>
      setCrypto(s, {
        ...s.options.crypto,
        computed: (digest) => {
          computed(digest)
          return digest
        },
      }),
    isRotating: () => s.tenure.isOver && s.tenure.isStarved !== true,
  }
}

export const replayablePbft: Replayable<Message, Pbft> = {
  readMessage,
  restore: (d) => {
    const rest = d.plain<State>()
    const slots = new Map(d.list(() => readSlot(d)).map((slot) => [slot.index, slot]))
    const core = new Pbft({ ...withFlows(withLockstep(rest)), slots })
    let due: string[] = []
    const computed = () => present(due.shift(), 'the digest of this step in the recording')
    setCrypto(core.state, { digest: () => NO_HASH, sign: () => EMPTY, computed })
    return {
      ...recordablePbft(core),
      core,
      step: (input, digests) => {
        due = [...digests]
        return core.step(input)
      },
      check: () => checkState(core.state),
    }
  },
  numbersOf: (m) => {
    if (m.type === 'PrePrepare') return [m.proposed.view, m.proposed.index]
    if (m.type === 'Status') return [m.view, m.stable, m.executed]
    if (m.type === 'Forward') return [m.requests[0]?.session ?? 0, m.requests[0]?.seq ?? 0]
    return ['view' in m ? m.view : 0, 'index' in m ? m.index : 0]
  },
  contentOf: ({ time, requests }) =>
    `${time} ${requests.map(({ session, seq, command }) => [session, seq, command.length])}`,
}

/** Adds the `lockstep` fields, with that feature off, to a state recorded by an earlier build. */
function withLockstep(s: State): State {
  if (s.options.lockstepClientsMin !== undefined) return s
  return {
    ...s,
    options: { ...s.options, lockstepClientsMin: Number.POSITIVE_INFINITY },
    primary: s.primary === null ? null : { ...s.primary, lockstep: newLockstep() },
  }
}

/** Adds the fair queueing fields (`flows`, `leads`) that older recordings lack. */
function withFlows(s: State): State {
  for (const [key, waiting] of s.waiting)
    s.waiting.set(key, { ...waiting, flows: waiting.flows ?? [waiting.payer ?? s.id] })
  const { primary: p } = s
  return { ...s, primary: p === null ? null : { ...p, leads: p.leads ?? new Map() } }
}

/** Replaces the core's crypto functions in a copy of its options, which other cores may share. */
function setCrypto(s: State, crypto: Crypto): void {
  Object.assign(s, { options: { ...s.options, crypto } })
}

function writeMessage(e: Encoder, m: Message): void {
  if (isVote(m)) {
    e.w.byte(FORM.vote)
    e.vote(m)
  } else if (m.type === 'PrePrepare') {
    e.w.byte(FORM.prePrepare)
    e.vote(m.proposed)
    writeBatch(e, m.batch)
  } else if (m.type === 'Forward') {
    e.w.byte(FORM.forward)
    e.requests(m.requests)
  } else {
    e.w.byte(FORM.plain)
    e.plain(m)
  }
}

function readMessage(d: Decoder): Message {
  switch (d.r.byte()) {
    case FORM.vote:
      return d.vote() as Prepare | Commit
    case FORM.prePrepare:
      return { type: 'PrePrepare', proposed: d.vote() as Proposed, batch: readBatch(d) }
    case FORM.forward:
      return { type: 'Forward', requests: d.requests() }
    default:
      return d.plain<Message>()
  }
}

/**
 * Writes a log slot. With `sizes`, only the size of each batch is written. That suffices for an
 * executed and stable batch, which the core only measures and sends to lagging replicas.
 */
function writeSlot(e: Encoder, slot: Slot, sizes: WeakMap<Uint8Array, number> | null): void {
  const { w } = e
  const { proposed, prepared, committed } = slot
  // The third number is unused. Older recordings have a value there.
  w.varint(slot.index).varint(slot.elapsed).varint(0)
  w.byte(slot.executed ? 1 : 0)
  e.optional(slot.preparedIn)
  e.optional(slot.committedIn)
  e.optional(slot.fetchElapsed)
  writeVotes(e, proposed === null ? [] : [proposed])
  writeVotes(e, prepared === null ? [] : [prepared.proposed, ...prepared.prepares])
  writeVotes(e, committed ?? [])
  w.varint(slot.prepares.size + slot.commits.size)
  for (const vote of slot.prepares.values()) e.vote(vote)
  for (const vote of slot.commits.values()) e.vote(vote)
  w.varint(slot.batches.size)
  for (const [digest, batch] of slot.batches) {
    e.digest(digest)
    if (sizes !== null && batch !== null) w.byte(BATCH.size).varint(sizeOfBatch(batch, sizes))
    else writeBatch(e, batch instanceof Uint8Array ? unpacked(batch) : batch)
  }
}

function readSlot(d: Decoder): Slot {
  const { r } = d
  const votes = () => d.list(() => d.vote())
  const [index, elapsed, , executed] = [r.varint(), r.varint(), r.varint(), r.byte() === 1]
  const [preparedIn, committedIn, fetchElapsed] = [d.optional(), d.optional(), d.optional()]
  const [proposed = null] = votes() as Proposed[]
  const [certified, ...prepares] = votes() as [Proposed?, ...Prepare[]]
  const committed = votes() as Commit[]
  const held = votes() as (Prepare | Commit)[]
  const bySender = <V extends Vote>(some: V[]) => new Map(some.map((one) => [one.sender, one]))
  return {
    ...{ index, elapsed, executed, preparedIn, committedIn, fetchElapsed, proposed },
    prepared: certified === undefined ? null : { proposed: certified, prepares },
    committed: committed.length === 0 ? null : committed,
    prepares: bySender(held.filter((vote) => vote.type === 'Prepare')),
    commits: bySender(held.filter((vote) => vote.type === 'Commit')),
    batches: new Map(d.list(() => [d.digest(), readBatch(d)] as const)),
  }
}

function writeVotes(e: Encoder, votes: readonly Vote[]): void {
  e.w.varint(votes.length)
  for (const vote of votes) e.vote(vote)
}

function writeBatch(e: Encoder, batch: Batch | null): void {
  if (batch === null) return void e.w.byte(BATCH.null)
  e.w.byte(BATCH.whole).varint(batch.time)
  e.requests(batch.requests)
}

function readBatch(d: Decoder): Batch | null {
  const form = d.r.byte()
  if (form === BATCH.null) return null
  if (form === BATCH.whole) return { time: d.r.varint(), requests: d.requests() }
  const bytes = d.r.varint()
  if (bytes === 0) return { time: 0, requests: [] }
  const empty = { session: 0, seq: 0, ackedThrough: 0, command: EMPTY }
  return { time: 0, requests: [{ ...empty, command: d.zeros(bytes - sizeOf(empty)) }] }
}

/** Decodes a batch without copying its commands, unlike `decodeBatch`. */
function unpacked(bytes: Uint8Array): Batch {
  const r = new Reader(bytes)
  return { time: r.varint(), requests: present(readRequests(r, Number.POSITIVE_INFINITY)) }
}

function sizeOfBatch(batch: Batch | Uint8Array, sizes: WeakMap<Uint8Array, number>): number {
  if (!(batch instanceof Uint8Array)) return bytesOf(batch)
  const known = sizes.get(batch)
  if (known !== undefined) return known
  const bytes = bytesOfEncoded(batch)
  sizes.set(batch, bytes)
  return bytes
}
