/**
 * Replaces Node's timers, clocks and entropy during a run. Unlike the network and the disk, they
 * cannot be injected, because libraries use them too.
 */
import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import { nextInt, nextUint32, type RandomState } from '../../base/random.js'
import { Replacements } from '../../tables/simulation/replace.js'
import { replaceClocks, replaceTimers, type TimerRuntime } from '../../tables/simulation/timers.js'
import type { Runtime } from './runtime.js'

/**
 * Installs the replacements, and returns a function that undoes them. A thread can host only one
 * run at a time.
 */
export function replaceGlobals(runtime: Runtime, random: RandomState): () => void {
  const replacements = new Replacements()
  const clocked: TimerRuntime = {
    get actor() {
      return { process: runtime.current }
    },
  }
  replaceTimers(clocked, replacements)
  replaceClocks(clocked, replacements)
  replacements.set(crypto, entropyOf(random))
  // Fix the pid. A node's status contains it, so it affects the bytes on the network.
  replacements.set(process, { pid: 1 })
  // Skip stack traces, which take a twentieth of a run's time, unless the run is traced.
  if (!runtime.world.tracing) replacements.set(Error, { stackTraceLimit: 0 })
  replacements.set(Math, { random: () => nextUint32(random) / 2 ** 32 })
  syncBuiltinESMExports()
  process.on('uncaughtException', runtime.fail).on('unhandledRejection', runtime.fail)
  return () => {
    process.off('uncaughtException', runtime.fail).off('unhandledRejection', runtime.fail)
    replacements.undo()
    syncBuiltinESMExports()
  }
}

function entropyOf(random: RandomState): Record<string, unknown> {
  const randomBytes = (length: number): Buffer => {
    const bytes = Buffer.alloc(length)
    for (let at = 0; at < length; at++) bytes[at] = nextUint32(random)
    return bytes
  }
  return {
    randomBytes,
    randomInt: (first: number, second?: number): number => {
      const [min, max] = second === undefined ? [0, first] : [first, second]
      const drawn = nextInt(random, 0, 0xffff) * 2 ** 32 + nextUint32(random)
      return min + (drawn % (max - min))
    },
    randomUUID: (): string =>
      randomBytes(16)
        .toString('hex')
        .replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-'),
  }
}
