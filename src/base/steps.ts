/**
 * Long-running work as a generator that yields at least every millisecond, so that the caller can
 * run other tasks in between. The generator returns the result.
 */
export type Steps<T> = Generator<void, T, void>

export function finish<T>(steps: Steps<T>): T {
  for (;;) {
    const { done, value } = steps.next()
    if (done === true) return value
  }
}

/** Runs the first step synchronously, and schedules each further one with `soon`. */
export function runStepsAsync<T>(
  steps: Steps<T>,
  soon: (task: () => void) => void,
  done: (result: T) => void,
): void {
  const { done: isOver, value } = steps.next()
  if (isOver === true) done(value)
  else soon(() => runStepsAsync(steps, soon, done))
}

/** The bytes copied per step. Copying this much into fresh memory takes milliseconds. */
const COPY_BYTES = 2 * 1024 * 1024

/** Copies bytes into `out` at an offset, in steps. */
export function* copyInto(out: Uint8Array, at: number, bytes: Uint8Array): Steps<void> {
  for (let from = 0; from < bytes.length; from += COPY_BYTES) {
    if (from > 0) yield
    out.set(bytes.subarray(from, from + COPY_BYTES), at + from)
  }
}
