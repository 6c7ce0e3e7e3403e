/**
 * The storage quota of a member. If its store exceeds the quota, or its process is about to run out
 * of memory, it raises the alarm NOSPACE through the log, and all members reject writes that need
 * space. It clears the alarm after there has been space for a while for what was rejected, whereas
 * etcd waits for an operator.
 */
import {
  AlarmRequest,
  AlarmRequest_AlarmAction,
  AlarmType,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { type Alarm, needsSpace } from '../../machine/kv/alarms.js'
import { type Command, CommandTag, encodeCommand } from '../../machine/kv/commands.js'
import type { EtcdBackend } from './backend.js'
import { noSpace } from './errors.js'

const { ACTIVATE, DEACTIVATE } = AlarmRequest_AlarmAction
const { NOSPACE } = AlarmType

export interface SpaceParts {
  readonly store: { readonly bytesHeld: number; readonly alarms: readonly Alarm[] }
  readonly backend: EtcdBackend
  /** The member's id in decimal. */
  readonly member: string
  /** Null if there is no quota. */
  readonly quotaBytes: number | null
  /**
   * Whether no quota was configured. The store at the start then always fits, with a tenth more.
   */
  readonly isDefault?: boolean
  readonly memory?: MemoryView
}

export interface MemoryView {
  /** Whether there is not enough memory for so many more bytes. */
  isLow(bytes: number): boolean
  look(): void
}

const GROWTH_MIN = 1.1
/**
 * Number of consecutive checks with space before the alarm is cleared, so that `alarm disarm` right
 * after `compact` still finds it.
 */
const LOOKS_WITH_SPACE = 20
/** Size limit of a client's request. */
const REQUEST_BYTES_MAX = 1.5 * 1024 * 1024

export class SpaceGuard {
  readonly #parts: SpaceParts
  #quotaBytes: number | null
  /** Whether the quota is final, which it is once the member serves. */
  #isSettled = false
  /**
   * Whether the alarm may have been raised before this start, and can be cleared. An operator
   * clears the alarms that an operator raises.
   */
  #wasOver = true
  /**
   * The largest write that was rejected since the alarm was raised. Unknown after a start, when it
   * may have been any request.
   */
  #rejectedBytes: number
  #looksWithSpace = 0
  #raises = 0
  #asking = false
  #isConfirming = false

  constructor(parts: SpaceParts) {
    this.#parts = parts
    this.#quotaBytes = parts.quotaBytes
    this.#rejectedBytes = Math.min(REQUEST_BYTES_MAX, (parts.quotaBytes ?? 0) / 2)
  }

  get quotaBytes(): number | null {
    return this.#quotaBytes
  }

  /** Throws if the command needs space and there is none. `command` is null for Puts. */
  admit(command: Command | null, bytes: number): void {
    if (!this.#isOver(bytes) || (command !== null && !needsSpace(command))) return
    this.#raise(bytes)
    throw noSpace()
  }

  /** To be called twice a second. */
  look(): void {
    this.#parts.memory?.look()
    if (this.#isOver(0)) return this.#raise(0)
    if (this.#asking || !this.#isSettled) return
    if (!this.#wasOver) return
    if (!this.#isActive()) void this.#confirmEnd()
    else if (this.#isOver(this.#rejectedBytes)) this.#looksWithSpace = 0
    else if (++this.#looksWithSpace >= LOOKS_WITH_SPACE) this.#ask(DEACTIVATE)
  }

  /**
   * Forgets the alarm once the cluster confirms that there is none. This member's store may lag:
   * 1. It raises the alarm, and loses power before its commit mark is on disk.
   * 2. It starts again, finds no leader, and serves the state before the alarm.
   * 3. It applies the alarm. If it took that for an operator's, it would never clear it.
   */
  async #confirmEnd(): Promise<void> {
    const { backend } = this.#parts
    if (this.#isConfirming) return
    this.#isConfirming = true
    const raises = this.#raises
    const { type } = await backend.read(backend.commandTimeoutMs)
    this.#isConfirming = false
    const isCurrent = type === 'Ready' || type === 'Unsupported'
    if (!isCurrent || raises !== this.#raises || this.#isActive()) return
    this.#wasOver = false
    this.#rejectedBytes = 0
  }

  #raise(rejectedBytes: number): void {
    this.#raises++
    this.#wasOver = true
    this.#rejectedBytes = Math.max(this.#rejectedBytes, rejectedBytes)
    this.#looksWithSpace = 0
    if (!this.#isActive()) this.#ask(ACTIVATE)
  }

  #isOver(more: number): boolean {
    const { store, memory, backend } = this.#parts
    if (!this.#isSettled) {
      // Until then the store is smaller than before this start.
      if (!backend.caughtUp()) return false
      this.#settle()
    }
    const isFull = this.#quotaBytes !== null && store.bytesHeld + more > this.#quotaBytes
    return isFull || memory?.isLow(more) === true
  }

  /**
   * Raises a default quota to what the store holds:
   * 1. A container gets less memory.
   * 2. Its node would reject every write, although its store has not grown.
   */
  #settle(): void {
    this.#isSettled = true
    const { isDefault, store } = this.#parts
    if (this.#quotaBytes === null || isDefault !== true) return
    this.#quotaBytes = Math.max(this.#quotaBytes, Math.ceil(GROWTH_MIN * store.bytesHeld))
  }

  #isActive(): boolean {
    const { store, member } = this.#parts
    return store.alarms.some(({ memberID, alarm }) => memberID === member && alarm === NOSPACE)
  }

  #ask(action: typeof ACTIVATE | typeof DEACTIVATE): void {
    const { backend, member } = this.#parts
    if (this.#asking || !backend.serving()) return
    this.#asking = true
    const request = AlarmRequest.encode({ action, memberID: member, alarm: NOSPACE }).finish()
    const command = encodeCommand(CommandTag.ALARM, request)
    // If it fails, the next check tries again.
    void backend.submit(command, backend.commandTimeoutMs).finally(() => {
      this.#asking = false
    })
  }
}
