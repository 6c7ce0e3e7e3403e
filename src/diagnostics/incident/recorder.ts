/**
 * Records a core's inputs, and periodically its state, from which a replay can start. The driver
 * calls the recorder through the `Trace` interface. After an error the recorder stops, and the node
 * keeps running.
 */
import { utf8Encode } from '../../base/utf8.js'
import type { Effect, Input, Self } from '../../consensus/contract.js'
import type { Index, NodeId } from '../../consensus/ids.js'
import type { Trace } from '../core-trace.js'
import { BUILD } from './build.js'
import { Encoder } from './encoder.js'
import {
  FORMAT,
  FRAME,
  type Frame,
  type Header,
  type Observation,
  TAG,
  UNITS_PER_MS,
} from './format.js'
import { Observer, type ObserverSetup } from './observer.js'
import { Output } from './output.js'
import { RingBuffer } from './ring-buffer.js'

/** How long records are kept: longer than the minimum interval between files, to avoid gaps. */
export const KEEP_MS: number = 12 * 60_000
/** The core's state is recorded at this interval, or when records fill 1/SECTIONS of the buffer. */
const STATE_EVERY_MS = 2 * 60_000
const SECTIONS = 8
const BLOCK_BYTES_MAX = 32 * 1024

export interface RecorderSetup<M> extends ObserverSetup<M> {
  readonly bytes: number
  readonly self: Pick<Self, 'id' | 'incarnation'>
  readonly release: string
  readonly clock: { now(): number; wall(): number }
  /** Called once, when the recorder stops because of an error. */
  failed(error: unknown): void
}

export class Recorder<M, R> implements Trace<M, R> {
  readonly #setup: RecorderSetup<M>
  readonly #ring: RingBuffer
  readonly #observer: Observer<M>
  readonly #names = new Map<NodeId, number>()
  readonly #blockBytes: number
  #encoder: Encoder
  /** The time of the last record, in tenths of a millisecond. */
  #at = 0
  /** The core's state is next recorded at this time, or after this many more bytes of records. */
  #stateDueMs = Number.NEGATIVE_INFINITY
  #stateDueBytes = 0
  #hasFailed = false

  constructor(setup: RecorderSetup<M>) {
    this.#setup = setup
    this.#blockBytes = Math.min(BLOCK_BYTES_MAX, Math.ceil(setup.bytes / (4 * SECTIONS)))
    this.#ring = new RingBuffer(setup.bytes - 2 * this.#blockBytes, KEEP_MS)
    this.#encoder = new Encoder(this.#names, new Output(2 * this.#blockBytes))
    this.#observer = new Observer(setup, (seen) => this.#observed(seen))
    setup.core.watchDigests?.((digest) => {
      if (this.#hasFailed) return
      this.#encoder.w.byte(TAG.digest)
      this.#encoder.digest(digest)
    })
  }

  get fromMs(): number {
    return this.#ring.fromMs
  }

  isDiskSlow(): boolean {
    return this.#observer.isDiskSlow(this.#setup.clock.now())
  }

  input(input: Input<M>): void {
    if (this.#hasFailed) return
    try {
      const nowMs = this.#setup.clock.now()
      this.#observer.stepped()
      if (this.#encoder.w.length >= this.#blockBytes) this.#closeBlock()
      if (this.#stateDueBytes <= 0 || nowMs >= this.#stateDueMs) this.#beginSection(nowMs)
      this.#observer.nowMs = nowMs
      const elapsed = Math.max(0, unitsOf(nowMs) - this.#at)
      this.#at += elapsed
      this.#write(input, elapsed)
    } catch (error) {
      this.#fail(error)
    }
  }

  effect(effect: Effect<M, R>): void {
    switch (effect.type) {
      case 'Persist':
        if (effect.deferSync !== true) this.#observer.persists(effect.batch)
        return
      case 'Note':
        return this.#observer.noted(effect.note)
    }
  }

  waited(ms: number): void {
    this.#observer.waited(ms)
  }

  /** Called when the state machine has applied an entry, which took `ms`. */
  applied(index: Index, ms: number): void {
    if (!this.#hasFailed) this.#observer.applied(index, ms, this.#setup.clock)
  }

  alarm(reason: 'corrupt' | 'error'): void {
    this.#observed({ type: 'alarm', reason })
    this.#setup.triggered(reason)
  }

  /** Returns the frames of a recording file, up to now. Call it between the core's steps. */
  capture(): Frame[] {
    const { clock } = this.#setup
    const endMs = clock.now()
    const last: Frame[] = []
    const add = (kind: number, payload: Uint8Array) =>
      last.push({ kind, number: this.#ring.nextNumber + last.length, payload })
    try {
      if (!this.#hasFailed && this.#ring.fromMs <= endMs) {
        this.#observer.flush()
        const open = new Encoder(this.#names, new Output().raw(this.#encoder.w.copy()))
        const sync = this.#observer.runningSync(endMs)
        if (sync !== null) {
          open.w.byte(TAG.observation).varint(Math.max(0, unitsOf(endMs) - this.#at))
          open.plain(sync)
        }
        add(FRAME.records, open.w.copy())
        add(FRAME.state, this.#stateWith(new Encoder(this.#names)))
      }
    } catch (error) {
      this.#fail(error)
    }
    const blocks = [...this.#ring.blocks, ...last]
    const payload = utf8Encode(JSON.stringify(this.#header(blocks, endMs)))
    const header = { kind: FRAME.header, number: 0, payload }
    return [header, ...blocks, header]
  }

  #header(blocks: readonly Frame[], endMs: number): Header {
    const { core, self, release, timing, clock } = this.#setup
    const { members } = core.configuration()
    return {
      ...{ format: FORMAT, release, build: BUILD, protocol: core.protocol },
      node: self.id,
      incarnation: self.incarnation,
      members: members.map(({ id, uid, details }) => ({ id, uid, name: details?.name || id })),
      names: [...this.#names.keys()],
      electionTimeoutMs: timing.electionTimeoutMs,
      heartbeatMs: timing.heartbeatMs,
      firstBlock: blocks[0]?.number ?? 0,
      lastBlock: blocks.at(-1)?.number ?? -1,
      endMs,
      endWallMs: clock.wall(),
    }
  }

  #write(input: Input<M>, elapsed: number): void {
    const e = this.#encoder
    const { w } = e
    switch (input.type) {
      case 'Receive':
        w.byte(TAG.receive).varint(elapsed)
        e.name(input.from)
        return this.#setup.core.writeMessage(e, input.message)
      case 'Propose':
        w.byte(TAG.propose).varint(elapsed)
        w.byte(input.forward === true ? 1 : 0)
        return e.requests(input.requests)
      case 'Persisted':
        w.byte(TAG.persisted).varint(elapsed).varint(input.batch)
        return this.#observer.synced(input.batch)
      case 'Read':
        return void w.byte(TAG.read).varint(elapsed).varint(input.id.number)
      case 'Tick': {
        if (
          input.holding !== undefined ||
          input.isReceivingSnapshot !== undefined ||
          input.disconnected !== undefined ||
          input.isReconnected !== undefined ||
          input.arriving !== undefined ||
          input.disk !== undefined
        ) {
          w.byte(TAG.otherInput).varint(elapsed)
          e.plain({ ...input, now: Math.max(0, Math.floor(input.now)) })
          return this.#observer.ticked()
        }
        // Record whole milliseconds, since both Raft and PBFT round a tick's time down.
        w.byte(TAG.tick).varint(elapsed)
        w.varint(Math.max(0, Math.floor(input.now)))
        e.plain(input.nextDeadline)
        e.plain(input.snapshotBytes)
        // This flag is set only in older recordings (playback.ts).
        w.byte(0)
        return this.#observer.ticked()
      }
      default:
        w.byte(TAG.otherInput).varint(elapsed)
        return e.plain(input)
    }
  }

  #observed(seen: Observation): void {
    if (this.#hasFailed) return
    try {
      this.#encoder.w.byte(TAG.observation).varint(0)
      this.#encoder.plain(seen)
    } catch (error) {
      this.#fail(error)
    }
  }

  #closeBlock(): void {
    const e = this.#encoder
    this.#ring.add(FRAME.records, e.w.copy())
    this.#stateDueBytes -= e.w.length
    // Release the buffer if a large record has grown it.
    if (e.w.length > 2 * this.#blockBytes) e.w = new Output(2 * this.#blockBytes)
    this.#openBlock()
  }

  #openBlock(): void {
    const { w } = this.#encoder
    w.length = 0
    w.varint(this.#at)
  }

  #beginSection(nowMs: number): void {
    this.#closeBlock()
    this.#ring.beginSection(nowMs)
    this.#at = Math.max(this.#at, unitsOf(nowMs))
    const block = this.#encoder.w
    this.#encoder = new Encoder(this.#names)
    const state = this.#stateWith(this.#encoder)
    this.#encoder.w = block
    this.#openBlock()
    this.#ring.add(FRAME.state, state)
    this.#stateDueMs = nowMs + STATE_EVERY_MS
    this.#stateDueBytes = Math.max(this.#setup.bytes / SECTIONS, state.length)
    this.#observer.repeat()
  }

  /** Encodes the time and the state. Omits a state that exceeds a quarter of the buffer. */
  #stateWith(e: Encoder): Uint8Array {
    const timeBytes = e.w.varint(this.#at).length
    this.#setup.core.writeState(e)
    const fits = e.w.length <= this.#setup.bytes / 4
    return e.w.copy(fits ? e.w.length : timeBytes)
  }

  #fail(error: unknown): void {
    this.#hasFailed = true
    this.#setup.failed(error)
  }
}

function unitsOf(ms: number): number {
  return Math.floor(ms * UNITS_PER_MS)
}
