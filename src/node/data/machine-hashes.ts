/**
 * The hashes by which members compare custom state machines. `hash()` may read the whole state, so
 * it is called rarely, at indices on which members agree without a message. The results of all
 * commands are also hashed, which is cheap and often identifies the exact entry.
 */
import { toHex } from '../../base/bytes.js'
import { messageOf } from '../../base/error-code.js'
import type { Log } from '../../base/log.js'
import type { Index } from '../../consensus/ids.js'
import { digest } from '../../crypto/hashing.js'
import type { StateHash } from '../../gen/quorate/peer/v1/peer.js'
import { Hasher } from '../../machine/hash.js'
import type { SessionMachine } from '../../machine/machine.js'

/** The number of entries whose results are hashed together. It must be equal on all members. */
const SPAN_ENTRIES = 1_024
/** The least number of entries between two state hashes, if `hash()` takes constant time. */
const FREE_STRIDE = 64
/** For each kind of hash, the history keeps between this many and twice as many. */
const KEPT = 256
/** The pause between periodic calls of `hash()` is at least this many times a call's duration. */
const REST_FACTOR = 200
/** `hash()` is disabled once consecutive calls of at least SLOW_MS each add up to SLOW_MS_MAX. */
const SLOW_MS = 100
const SLOW_MS_MAX = 500

type Hashed = Pick<SessionMachine, 'hash' | 'appliedIndex' | 'isBetweenEntries'>

export class MachineHashes {
  readonly #machine: Hashed
  readonly #log: Log
  readonly #now: () => number
  readonly #entry = new Hasher()
  /**
   * Hashes the command results of the current run of SPAN_ENTRIES entries. Null if this node did
   * not apply that run from its beginning.
   */
  #span: Hasher | null = null
  #kept = noHashes()
  #index: Index = 0
  /**
   * The number of entries between two state hashes. It changes only by factors of two, so that slow
   * and fast members still hash some of the same indices.
   */
  #stride: number
  readonly #strideMin: number
  #strideBeganAt: number
  #slowMs = 0
  #hashesState = true

  /** `now` returns the monotonic time in ms. */
  constructor(machine: Hashed, log: Log, now: () => number, isHashFree = false) {
    this.#strideMin = isHashFree ? FREE_STRIDE : SPAN_ENTRIES
    this.#stride = this.#strideMin
    this.#machine = machine
    this.#log = log
    this.#now = now
    this.#strideBeganAt = now()
  }

  applied(index: Index, answers: readonly Uint8Array[]): void {
    if (index <= this.#index) return
    this.#follow(index - 1)
    this.#index = index
    const entry = this.#entry.begin(0)
    for (const answer of answers) entry.bytes(answer)
    keep(this.#kept.entries, { index, results: 1, hash: entry.finish().hex() })
    if (index % SPAN_ENTRIES === 1) this.#span = new Hasher().begin(0)
    this.#span?.pair(entry.a, entry.b)
    if (index % SPAN_ENTRIES === 0 && this.#span !== null)
      keep(this.#kept.spans, { index, results: SPAN_ENTRIES, hash: this.#span.finish().hex() })
    if (index % this.#stride !== 0) return
    const restedMs = this.#now() - this.#strideBeganAt
    const neededMs = REST_FACTOR * this.#hashState()
    if (restedMs < neededMs) this.#stride *= 2
    else if (restedMs > 4 * neededMs) this.#stride = Math.max(this.#strideMin, this.#stride / 2)
    this.#strideBeganAt = this.#now()
  }

  /** Returns all kept hashes, and one of the current state, by which idle members are compared. */
  all(): StateHash[] {
    this.#follow(this.#machine.appliedIndex)
    if (this.#machine.isBetweenEntries) this.#hashState()
    return Object.values(this.#kept).flat()
  }

  /** Returns the machine's hash, or null once `hash()` has thrown or has been too slow. */
  current(): string | null {
    if (!this.#hashesState) return null
    const beganAt = this.#now()
    let hash: string | null = null
    try {
      hash = String(this.#machine.hash())
    } catch (error) {
      this.#giveUp(`has thrown (${messageOf(error)})`)
    }
    const ms = this.#now() - beganAt
    this.#slowMs = ms < SLOW_MS ? 0 : this.#slowMs + ms
    if (this.#slowMs >= SLOW_MS_MAX) this.#giveUp(`takes ${Math.round(ms)} ms`)
    return hash
  }

  /** Drops the hashes after a jump in the index, as when a peer's snapshot replaced the state. */
  #follow(index: Index): void {
    if (index === this.#index) return
    this.#index = index
    this.#span = null
    this.#kept = noHashes()
  }

  /** Hashes the current state and keeps the result. Returns how long that took (ms). */
  #hashState(): number {
    const { states } = this.#kept
    if (!this.#hashesState || states.at(-1)?.index === this.#index) return 0
    const beganAt = this.#now()
    const hash = this.current()
    // Keep only a digest, because a custom machine's `hash()` may return its whole state as text.
    if (hash !== null && this.#hashesState)
      keep(states, { index: this.#index, hash: toHex(digest(Buffer.from(hash)).subarray(0, 8)) })
    return this.#now() - beganAt
  }

  #giveUp(why: string): void {
    this.#hashesState = false
    this.#kept.states.length = 0
    this.#log.warn(
      {},
      `hash() of the state machine ${why}: only the results of commands are compared from now on`,
    )
  }
}

function noHashes(): Record<'entries' | 'spans' | 'states', StateHash[]> {
  return { entries: [], spans: [], states: [] }
}

function keep(hashes: StateHash[], hash: StateHash): void {
  if (hashes.push(hash) > 2 * KEPT) hashes.splice(0, KEPT)
}
