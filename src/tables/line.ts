/**
 * The writes of a process wait in one line, and those at its head commit together. So they never
 * conflict with each other, and a hot row costs one Txn for a whole group.
 */
import type { Call } from './call.js'
import { hasKind, TablesError } from './errors.js'
import type { Feed } from './feed.js'
import { Group, OPERATIONS_MAX } from './group.js'
import { type Body, type Outcome, Run } from './run.js'
import { Snapshot } from './snapshot.js'
import type { Store } from './store.js'
import { Turns } from './turns.js'
import { nextTurn, pause } from './waiting.js'
import { Writer } from './writer.js'

const WAITING_MAX = 10_000
const CONFLICT = new Error('other processes keep changing what the function reads')

interface Write<R = unknown> {
  readonly call: Call
  readonly body: Body<R>
  /** Its group was refused, perhaps because of it. */
  isAlone: boolean
  isSettled: boolean
  resolve(outcome: Outcome<R>): void
}

export class Line {
  readonly #store: Store
  readonly #turns: Turns
  #writer: Writer | null = null
  #waiting: Write[] = []
  #isWorking = false
  /** Follows the size of the groups, so that few functions run in vain. */
  #headLength = OPERATIONS_MAX

  constructor(store: Store, feed: Feed) {
    this.#store = store
    this.#turns = new Turns(store, feed)
  }

  /** Resolves with the outcome of the run that has committed, or never if the call is over before. */
  write<R>(call: Call, body: Body<R>): Promise<Outcome<R>> {
    return new Promise((resolve) => {
      if (this.#waiting.length >= WAITING_MAX)
        throw new TablesError('Unavailable', `${WAITING_MAX} writes are waiting, the most allowed`)
      const write: Write<R> = { call, body, isAlone: false, isSettled: false, resolve }
      this.#waiting.push(write)
      if (!this.#isWorking) void this.#work()
    })
  }

  async #work(): Promise<void> {
    this.#isWorking = true
    for (let failures = 0; await this.#hasWork(); ) {
      await this.#turns.wait()
      const head = this.#waiting.slice(0, this.#waiting[0]?.isAlone ? 1 : this.#headLength)
      try {
        await this.#attempt(head)
        failures = 0
      } catch (error) {
        if (hasKind(error, 'Unavailable')) {
          for (const { call } of this.#waiting) call.obstacle = error
          await pause(failures++)
        } else if (head.length > 1) for (const write of head) write.isAlone = true
        else for (const write of head) settle(write, { type: 'Threw', error })
      }
    }
  }

  async #hasWork(): Promise<boolean> {
    // The callers that were just answered may have more.
    await nextTurn()
    this.#waiting = this.#waiting.filter(({ isSettled, call }) => !isSettled && !call.isOver)
    this.#isWorking = this.#waiting.length > 0
    if (!this.#isWorking) this.#turns.pass()
    return this.#isWorking
  }

  /**
   * The functions first run side by side, so that their reads share requests. Then they join the
   * group in order, and one that has read what the group writes runs again on top of it.
   */
  async #attempt(head: readonly Write[]): Promise<void> {
    const snapshot = new Snapshot(this.#store)
    snapshot.endsAt = Math.max(...head.map(({ call }) => call.endsAt))
    const group = new Group()
    const members = new Map<Write, Outcome>()
    const execute = async (write: Write, run: Run) => {
      return { write, run, outcome: await run.execute(write.body) }
    }
    for (const first of head.map((write) => execute(write, new Run(snapshot)))) {
      let ran = await first
      if (group.outdates(ran.run)) ran = await execute(ran.write, new Run(snapshot, group.writes))
      const { write, run, outcome } = ran
      if (outcome.type === 'Interrupted') throw outcome.error
      const error = group.add(run)
      if (error === null) members.set(write, outcome)
      else if (members.size === 0) settle(write, { type: 'Threw', error })
      else break
    }
    const fitting = members.size < head.length ? members.size + 1 : 2 * this.#headLength
    this.#headLength = Math.min(fitting, OPERATIONS_MAX)
    // The snapshot is newer than all these calls, so without writes there is nothing to check.
    if (group.writes.size === 0) this.#turns.pass()
    else if (!(await this.#commit(group, snapshot, [...members.keys()]))) return
    // Exceptions have waited as well, since they may rest on the writes before them.
    for (const [write, outcome] of members) settle(write, outcome)
  }

  /** Returns whether the group has committed. If it throws, the group certainly has not. */
  async #commit(group: Group, snapshot: Snapshot, members: readonly Write[]): Promise<boolean> {
    const store = this.#store
    if (!this.#writer?.isUsable) this.#writer = await Writer.open(store)
    const calls = members.map(({ call }) => call)
    // Its caller was told that nothing is changed.
    if (calls.some(({ isOver }) => isOver)) return false
    const { success, failure } = this.#turns.operations(group, this.#writer.lease)
    const writes = Array.from(group.writes, ([path, text]) => store.set(path, text))
    const compare = group.comparisons(store, snapshot.revision)
    const txn = { compare, success: [...writes, ...success], failure }
    for (const call of calls) call.mayCommit = true
    try {
      const receipt = await this.#writer.commit(txn, () => calls.some(({ isOver }) => !isOver))
      this.#turns.answered(receipt)
      if (receipt.succeeded) return true
      for (const call of calls) call.failed(CONFLICT)
    } catch (error) {
      if (!hasKind(error, 'Indeterminate')) {
        for (const call of calls) call.failed(error)
        throw error
      }
      for (const write of members) settle(write, { type: 'Threw', error })
    }
    return false
  }
}

function settle(write: Write, outcome: Outcome): void {
  write.isSettled = true
  write.resolve(outcome)
}
