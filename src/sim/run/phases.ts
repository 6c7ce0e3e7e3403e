/** The sequential phases of a run. Each waits for a goal. A run can pause between events. */

export interface Goal {
  /** The run fails if the goal is not reached within this time. */
  readonly ms: number
  done(): boolean
  /** What was expected, for the error message. */
  readonly demand: string | (() => string)
  readonly invariant: string
}

export type Phases = Generator<Goal, void, void>

export function until(
  ms: number,
  done: () => boolean,
  demand: string | (() => string),
  invariant = 'liveness',
): Goal {
  return { ms, done, demand, invariant }
}

/** A phase that never ends, for clusters that the user controls in the playground. */
export function* endless(): Phases {
  yield until(Number.POSITIVE_INFINITY, () => false, 'no end')
}
