/**
 * The one way to save a key or a row. Every write is conditional on a version. If its response is
 * lost, a read of the latest version decides what has happened.
 */

/** A key or a row at one revision. An absent one has revision 0 and a null value. */
export interface Stored<Value> {
  readonly revision: number
  readonly value: Value | null
}

export interface SaveTarget<Value> {
  readonly noun: 'key' | 'row'
  /** Reads the latest version, with a linearizable read. */
  read(): Promise<Stored<Value>>
  /** Returns false, and writes nothing, unless the revision still holds. A null value deletes. */
  write(value: Value | null, revision: number): Promise<boolean>
  isSame(a: Value, b: Value): boolean
}

export interface Write<Value> {
  readonly target: SaveTarget<Value>
  /** Null deletes. */
  readonly value: Value | null
  /** The revision that it replaces. */
  readonly revision: number
  /** What the node responded. `lost` also covers errors after which a write may still commit. */
  readonly response: 'written' | 'mismatch' | 'lost'
}

export type SaveOutcome<Value> =
  | { readonly type: 'Done'; readonly text: string }
  /** Another version is stored, and the write can no longer succeed. */
  | { readonly type: 'Conflict'; readonly text: string; readonly current: Stored<Value> }
  /** The outcome may still change, so the caller must read again. */
  | { readonly type: 'Pending'; readonly text: string }

/** Decides the outcome of a write from the version that was read afterwards, if any. */
export function outcomeOf<Value>(
  { target, value, revision, response }: Write<Value>,
  current: Stored<Value> | null,
): SaveOutcome<Value> {
  const { noun } = target
  const [verb, done] = value === null ? ['Delete', 'deleted'] : ['Save', 'saved']
  const isLost = response === 'lost'
  if (response === 'written') return { type: 'Done', text: '' }
  if (current === null) {
    const text = isLost
      ? `No confirmation arrived, so the ${noun} may have been ${done}. Checking …`
      : `Nothing was ${done}: the ${noun} was changed in the meantime. Reading it again …`
    return { type: 'Pending', text }
  }
  const isAsWanted =
    value === null || current.value === null
      ? value === current.value
      : target.isSame(value, current.value)
  if (isAsWanted) {
    // A browser may send a request twice, so even a mismatch can be due to the user's own write.
    const already = value === null ? 'is already deleted' : 'already has this value'
    const text = isLost
      ? `The confirmation was lost, but the ${noun} was ${done}.`
      : `The ${noun} ${already}.`
    return { type: 'Done', text }
  }
  if (isLost && current.revision === revision) {
    const text = `No confirmation arrived, and the ${noun} has not been ${done} so far. It is safe to press ${verb} again.`
    return { type: 'Pending', text }
  }
  const change = current.value === null ? 'deleted' : 'changed'
  const text = isLost
    ? `No confirmation arrived, and the ${noun} was ${change} since. It may have been ${done} before that.`
    : revision === 0 && current.value !== null
      ? `Nothing was saved: ${noun === 'row' ? 'a row with this key' : 'this key'} exists.`
      : `Nothing was ${done}: the ${noun} was ${change} in the meantime.`
  return { type: 'Conflict', text, current }
}
