/**
 * Long work in steps of a millisecond or less, so that a host can do other things in between. A
 * generator yields after each step and returns the result.
 */
export type Steps<T> = Generator<void, T, void>

/** Does all steps at once. */
export function finish<T>(steps: Steps<T>): T {
  for (;;) {
    const { done, value } = steps.next()
    if (done === true) return value
  }
}

/** Does the first step at once, and has `soon` run each further one. */
export function inTurns<T>(
  steps: Steps<T>,
  soon: (task: () => void) => void,
  done: (result: T) => void,
): void {
  const { done: isOver, value } = steps.next()
  if (isOver === true) done(value)
  else soon(() => inTurns(steps, soon, done))
}

/** Copies at once, which takes milliseconds if the memory is new. More takes a step for each part. */
const COPY_BYTES = 2 * 1024 * 1024

/** Copies bytes to a place in a longer array. */
export function* copyInto(out: Uint8Array, at: number, bytes: Uint8Array): Steps<void> {
  for (let from = 0; from < bytes.length; from += COPY_BYTES) {
    if (from > 0) yield
    out.set(bytes.subarray(from, from + COPY_BYTES), at + from)
  }
}
