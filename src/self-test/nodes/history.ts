/**
 * Checks the clients' responses against the history, which one client records by watching all keys.
 * Revisions order all responses, so no search for a linearization is needed.
 */
import { latin1Decode } from '../../base/latin1.js'
import type { WatchEvent } from '../../client/etcd/watch.js'
import { check } from '../../sim/checkers/violation.js'

export interface Change {
  readonly revision: number
  readonly key: string
  /** The new value, or null if the key was deleted. */
  readonly value: string | null
}

/** Returns the unique first word of a value. The rest is padding. */
export function withoutPadding(value: Uint8Array): string {
  const space = value.indexOf(0x20)
  return latin1Decode(space < 0 ? value : value.subarray(0, space))
}

export function changeOf({ type, kv }: WatchEvent): Change {
  const value = type === 'put' ? withoutPadding(kv.value) : null
  return { revision: kv.modRevision, key: latin1Decode(kv.key), value }
}

export class History {
  /** All changes up to this revision are known. */
  revision = 1
  /** The highest revision in any response. No later request may see an older one. */
  highest = 1
  readonly changes: Change[] = []
  readonly operations = { ok: 0, failed: 0, unknown: 0 }
  /** Called for each change when it becomes known. */
  readonly listeners: Set<(change: Change) => void> = new Set()
  readonly #byKey = new Map<string, Change[]>()
  /** For each value from `newValue`: the revision that wrote it, or the status of its request. */
  readonly #values = new Map<string, number | 'sent' | 'rejected'>()
  /** Checks that are deferred until the history reaches their revision. */
  #waiting: { readonly revision: number; readonly judge: () => void }[] = []

  newValue(): string {
    const value = `v${this.#values.size + 1}`
    this.#values.set(value, 'sent')
    return value
  }

  /** Appends changes, which must consist of complete revisions. */
  add(changes: readonly Change[]): void {
    const before = this.revision
    for (const change of changes) {
      const { revision, key, value } = change
      const isNext = revision > before && revision - this.revision <= 1 && revision >= this.revision
      check(isNext, 'watch', () => `revision ${revision} is reported after ${this.revision}`)
      this.revision = revision
      if (value !== null) this.#written(value, revision)
      this.changes.push(change)
      const ofKey = this.#byKey.get(key) ?? []
      this.#byKey.set(key, ofKey)
      ofKey.push(change)
      for (const listener of this.listeners) listener(change)
    }
    this.told(this.revision)
    const due = this.#waiting.filter(({ revision }) => revision <= this.revision)
    this.#waiting = this.#waiting.filter(({ revision }) => revision > this.revision)
    for (const { judge } of due) judge()
  }

  #written(value: string, revision: number): void {
    const known = this.#values.get(value)
    if (known === undefined) return
    check(known !== 'rejected', 'not-executed', () => `${value} was rejected, and is written`)
    check(known === 'sent', 'exactly-once', () => `${value} is written at ${known} and ${revision}`)
    this.#values.set(value, revision)
  }

  told(revision: number): void {
    this.highest = Math.max(this.highest, revision)
  }

  /** Runs a check once the history reaches this revision. */
  at(revision: number, judge: () => void): void {
    this.told(revision)
    if (revision <= this.revision) judge()
    else this.#waiting.push({ revision, judge })
  }

  /** Returns a key's last change up to `revision`, which the history must have reached. */
  lastOf(key: string, revision: number): Change | null {
    return this.#byKey.get(key)?.findLast((one) => one.revision <= revision) ?? null
  }

  /** Checks an acknowledged write. `floor` is the value of `highest` when the write was sent. */
  wrote({ key, value, revision }: Change, floor: number): void {
    this.operations.ok++
    check(
      revision > floor,
      'linearizable',
      () => `${key} is written at ${revision}, after ${floor}`,
    )
    this.at(revision, () => {
      const found = this.lastOf(key, revision)
      check(
        found?.revision === revision && found.value === value,
        'acknowledged',
        () => `${key}=${value} was acknowledged at ${revision}, and is not in the history`,
      )
    })
  }

  /** Checks a read that returned this value at this revision. */
  read({ key, value, revision }: Change, floor: number): void {
    this.operations.ok++
    check(revision >= floor, 'linearizable', () => `${key} is read at ${revision}, after ${floor}`)
    this.at(revision, () => {
      const found = this.lastOf(key, revision)?.value ?? null
      check(found === value, 'read', () => `${key} is ${found} at ${revision}, not ${value}`)
    })
  }

  /** Records a write that was reported as not executed. It must never appear in the history. */
  rejected(value: string): void {
    const known = this.#values.get(value)
    check(known === 'sent', 'not-executed', () => `${value} is rejected, and written at ${known}`)
    this.#values.set(value, 'rejected')
  }
}
