/**
 * Steps through a recording, record by record. In a replay, it restores a core from each recorded
 * state, and feeds it the inputs that follow.
 */
import { concat, toHex } from '../../base/bytes.js'
import { Sha256 } from '../../base/sha256.js'
import { utf8Encode } from '../../base/utf8.js'
import { Reader } from '../../base/varint.js'
import type { Effect, Input } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import { Decoder } from './decoder.js'
import { Encoder } from './encoder.js'
import { FRAME, type Observation, TAG, UNITS_PER_MS } from './format.js'
import type { Recordable, Replayable, Restored } from './recordable.js'
import type { Recording } from './recording.js'

export type PlayedRecord<M, C> = { readonly atMs: number } & (
  | {
      readonly type: 'input'
      readonly input: Input<M>
      /** The core's effects for this input, or null if the input was not replayed. */
      readonly effects: readonly Effect<M, unknown>[] | null
    }
  /** The core threw an exception while it replayed an input. */
  | { readonly type: 'thrown'; readonly message: string }
  | { readonly type: 'observation'; readonly seen: Observation }
  | {
      readonly type: 'state'
      /** The core as replayed up to this point, and a core restored from the recorded state. */
      readonly replayed: Restored<M, C> | null
      readonly recorded: Restored<M, C> | null
      readonly isTooLarge: boolean
    }
  /** Records are missing here. With `isInvalid`, they were malformed despite their checksum. */
  | { readonly type: 'gap'; readonly isInvalid: boolean }
)

type Ahead<M> = { readonly atMs: number } & (
  | { readonly type: 'input'; readonly input: Input<M>; readonly digests: readonly string[] }
  | { readonly type: 'observation'; readonly seen: Observation }
  | { readonly type: 'state' }
  | { readonly type: 'gap'; readonly isInvalid: boolean }
)

const OBSERVATIONS: { readonly [T in Observation['type']]: Readonly<Record<string, string>> } = {
  standing: { role: 'string', term: 'number', commitIndex: 'number' },
  note: { event: 'string', rule: 'string' },
  sync: { ms: 'number', isOver: 'boolean' },
  delay: { ms: 'number' },
  apply: { index: 'number', ms: 'number', agoMs: 'number' },
  waits: { count: 'number', ms: 'number' },
  connection: { peer: 'string', isOpen: 'boolean' },
  alarm: { reason: 'string' },
}

/** Returns the SHA-256 of a state's recorded form, which is equal for a core and its replay. */
export function hashOf(core: Pick<Recordable<never>, 'writeState'>): string {
  const names = new Map<NodeId, number>()
  const e = new Encoder(names)
  core.writeState(e)
  const hasher = new Sha256()
  hasher.update(concat([e.w.copy(), utf8Encode([...names.keys()].join())]))
  return toHex(hasher.digest())
}

export class Playback<M, C> {
  /** The replayed core. Null before the first recorded state, after a gap, or if replay is off. */
  core: Restored<M, C> | null = null
  readonly #recording: Recording
  readonly #protocol: Replayable<M, C>
  readonly #replays: boolean
  #decoder: Decoder
  /** The index of the next block in the recording, and the block number that it should have. */
  #block: number
  #number: number | null = null
  #at = 0
  #ahead: Ahead<M> | null

  constructor(recording: Recording, protocol: Replayable<M, C>, replays: boolean, firstBlock = 0) {
    this.#recording = recording
    this.#protocol = protocol
    this.#replays = replays
    this.#block = firstBlock
    this.#decoder = new Decoder(recording.header.names)
    this.#ahead = this.#read()
  }

  /** The time of the next record, on the node's clock. */
  get nextMs(): number {
    return this.#ahead?.atMs ?? Number.POSITIVE_INFINITY
  }

  /** Plays the next record. Returns null at the end of the recording. */
  next(): PlayedRecord<M, C> | null {
    if (this.#ahead === null) return null
    const played = this.#play(this.#ahead)
    this.#ahead = this.#read()
    return played
  }

  #play(record: Ahead<M>): PlayedRecord<M, C> {
    const { atMs } = record
    if (record.type === 'gap') this.core = null
    if (record.type === 'gap' || record.type === 'observation') return record
    try {
      if (record.type === 'state') return this.#restore(atMs)
      const { input, digests } = record
      return { type: 'input', atMs, input, effects: this.core?.step(input, digests) ?? null }
    } catch (error) {
      if (record.type === 'input')
        return { type: 'thrown', atMs, message: error instanceof Error ? error.message : '' }
      this.core = null
      return { type: 'gap', atMs, isInvalid: true }
    }
  }

  #restore(atMs: number): PlayedRecord<M, C> {
    const [d, replayed] = [this.#decoder, this.core]
    const isTooLarge = d.r.left === 0
    this.core = this.#replays && !isTooLarge ? this.#protocol.restore(d) : null
    d.require(this.core === null || d.r.left === 0)
    d.r.at = d.r.end
    return { type: 'state', atMs, replayed, recorded: this.core, isTooLarge }
  }

  #read(): Ahead<M> | null {
    while (this.#decoder.r.left === 0) {
      const block = this.#recording.blocks[this.#block]
      if (block === undefined) return null
      const isAfterGap = this.#number !== null && block.number !== this.#number
      this.#number = block.number
      if (isAfterGap) return { type: 'gap', atMs: this.#at / UNITS_PER_MS, isInvalid: false }
      this.#number++
      this.#block++
      if (block.kind === FRAME.state) this.#decoder = new Decoder(this.#recording.header.names)
      this.#decoder.r = new Reader(block.payload)
      this.#at = Math.max(this.#at, this.#decoder.r.varint())
      if (block.kind === FRAME.state) return { type: 'state', atMs: this.#at / UNITS_PER_MS }
    }
    const before = this.#at
    try {
      return this.#readRecord(this.#decoder)
    } catch {
      this.#decoder.r.fail()
      this.#at = before
      return { type: 'gap', atMs: before / UNITS_PER_MS, isInvalid: true }
    }
  }

  #readRecord(d: Decoder): Ahead<M> {
    const { r } = d
    const tag = r.byte()
    this.#at += r.varint()
    const atMs = this.#at / UNITS_PER_MS
    const seen = tag === TAG.observation ? d.plain<Observation>() : null
    const input = seen === null ? this.#readInput(d, tag) : null
    const digests: string[] = []
    while (r.left > 0 && r.bytes[r.at] === TAG.digest) {
      r.byte()
      digests.push(d.digest())
    }
    if (seen !== null) {
      d.require(isObservation(seen))
      return { type: 'observation', atMs, seen }
    }
    d.require(typeof input?.type === 'string')
    return { type: 'input', atMs, input: input as Input<M>, digests }
  }

  #readInput(d: Decoder, tag: number): Input<M> {
    const { r } = d
    switch (tag) {
      case TAG.receive:
        return { type: 'Receive', from: d.name(), message: this.#protocol.readMessage(d) }
      case TAG.propose:
        return { type: 'Propose', forward: r.byte() === 1, requests: d.requests() }
      case TAG.persisted:
        return { type: 'Persisted', batch: r.varint() }
      case TAG.read: {
        const { incarnation } = this.#recording.header
        return { type: 'Read', id: { incarnation, number: r.varint() } }
      }
      case TAG.tick: {
        const [now, nextDeadline] = [r.varint(), d.plain<number | null>()]
        const snapshotBytes = d.plain<number | undefined>()
        // Skip the enabled features, which only older recordings have.
        if (r.byte() === 1) d.plain()
        return { type: 'Tick', now, nextDeadline, ...(snapshotBytes && { snapshotBytes }) }
      }
      default:
        d.require(tag === TAG.otherInput)
        return d.plain()
    }
  }
}

function isObservation(seen: Observation): boolean {
  const fields = new Map(Object.entries(seen))
  const required = Object.entries(OBSERVATIONS[seen.type])
  return (
    required.every(([name, type]) => typeof fields.get(name) === type) &&
    [...fields.values()].every((value) => value === null || typeof value !== 'object')
  )
}
