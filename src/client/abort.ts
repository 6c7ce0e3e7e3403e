/** Ends calls when their AbortSignal is aborted. */
import { invalid } from './arguments.js'

/** Callbacks by signal. They share one listener, as Node warns of a leak above 10 listeners. */
const CALLBACKS = new WeakMap<AbortSignal, Set<() => void>>()

/** Calls back when the signal is aborted later. Returns a function that removes the callback. */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal == null) return () => {}
  const callbacks = CALLBACKS.get(signal) ?? new Set()
  if (callbacks.size === 0) {
    CALLBACKS.set(signal, callbacks)
    signal.addEventListener('abort', callBack)
  }
  callbacks.add(callback)
  return () => {
    callbacks.delete(callback)
    if (callbacks.size === 0) signal.removeEventListener('abort', callBack)
  }
}

function callBack(this: AbortSignal): void {
  // Abort the newest call first. Aborting an older one would let a call queued behind it be sent.
  for (const callback of [...(CALLBACKS.get(this) ?? [])].reverse()) callback()
}

export interface CombinedSignal {
  readonly signal: AbortSignal
  /** Stops following the sources, so that they no longer keep the signal's listeners in memory. */
  detach(): void
}

/**
 * Returns a signal that aborts with the first of its sources, until `detach` is called. It replaces
 * `AbortSignal.any`, whose signal Node never frees while it has a listener.
 */
export function anySignal(first: AbortSignal | undefined, second: AbortSignal): CombinedSignal {
  if (first == null) return { signal: second, detach: () => {} }
  const aborted = [first, second].find((source) => source.aborted)
  if (aborted !== undefined) return { signal: aborted, detach: () => {} }
  const controller = new AbortController()
  const forgets = [first, second].map((source) =>
    onAbort(source, () => {
      detach()
      controller.abort(source.reason)
    }),
  )
  const detach = (): void => {
    for (const forget of forgets.splice(0)) forget()
  }
  return { signal: controller.signal, detach }
}

/** Rejects with the signal's reason as soon as it is aborted. `run` has to stop its own work. */
export function abortable<T>(signal: AbortSignal | undefined, run: () => Promise<T>): Promise<T> {
  if (signal == null) return run()
  return new Promise((resolve, reject) => {
    throwIfAborted(signal)
    const forget = onAbort(signal, () => reject(signal.reason))
    new Promise<T>((started) => started(run())).finally(forget).then(resolve, reject)
  })
}

/** Throws the abort reason, or ClientError (InvalidRequest) if `signal` is not an AbortSignal. */
export function throwIfAborted(signal: AbortSignal | undefined): void {
  if (isAborted(signal)) throw signal?.reason
}

/** Throws ClientError (InvalidRequest) if `signal` is not an AbortSignal. */
export function isAborted(signal: AbortSignal | undefined): boolean {
  if (signal == null) return false
  if (typeof signal.aborted !== 'boolean') throw invalid('signal', 'an AbortSignal', signal)
  return signal.aborted
}
