/** Runs a seed of the simulator with a recorder on every core. */
import { concat } from '../../../../src/base/bytes.js'
import type { Core } from '../../../../src/consensus/contract.js'
import {
  decodeFrames,
  encodeFrame,
  type Frame,
} from '../../../../src/diagnostics/incident/format.js'
import type { IncidentFile } from '../../../../src/diagnostics/incident/incident.js'
import { hashOf } from '../../../../src/diagnostics/incident/playback.js'
import type { Recordable } from '../../../../src/diagnostics/incident/recordable.js'
import { Recorder } from '../../../../src/diagnostics/incident/recorder.js'
import type { SimProtocol } from '../../../../src/sim/protocol.js'
import { NO_DEMANDS, type RunOptions } from '../../../../src/sim/run/options.js'
import { Run } from '../../../../src/sim/run/run.js'

export interface Recorded extends IncidentFile {
  readonly node: string
  /** Of the core that ran, at the end. */
  readonly hash: string
  /** By how much its monotonic clock is ahead of the world's. */
  readonly aheadMs: number
}

export function fileOf(frames: readonly Frame[]): Uint8Array {
  return concat(frames.map(encodeFrame))
}

/** Returns a file for each start of a node. Their wall clocks are wrong by up to a minute. */
export function recordSeed<M extends { readonly type: string }, R, O, C extends Core<M, R>>(
  sim: SimProtocol<M, R, O, C>,
  recordable: (core: C) => Recordable<M>,
  options: RunOptions & { readonly bytes?: number },
): { readonly seed: number; readonly files: Recorded[]; readonly traceHash: string } {
  const files: (() => Recorded)[] = []
  const failures: unknown[] = []
  const recording = (protocol: typeof sim.protocol): typeof sim.protocol => ({
    ...protocol,
    recover: (records, self, coreOptions) => {
      const recovered = protocol.recover(records, self, coreOptions)
      const { core } = recovered
      const aheadMs = 1_000_000 + 77_777 * files.length
      const recorder = new Recorder<M, R>({
        ...{ self, core: recordable(core), bytes: options.bytes ?? 2 ** 24, release: '9.9.9' },
        clock: {
          now: () => run.world.now + aheadMs,
          wall: () => 1_800_000_000_000 + run.world.now + (aheadMs % 60_000),
        },
        timing: { heartbeatMs: 100, electionTimeoutMs: 1_000 },
        connected: () => true,
        triggered: () => {},
        failed: (error) => failures.push(error),
      })
      const step = core.step.bind(core)
      core.step = (input) => {
        recorder.input(input)
        const effects = step(input)
        for (const effect of effects) recorder.effect(effect)
        return effects
      }
      const name = `${self.id}-${files.length}.incident`
      files.push(() => {
        const bytes = fileOf(recorder.capture())
        return { name, node: self.id, aheadMs, bytes, hash: hashOf(recordable(core)) }
      })
      return recovered
    },
  })
  const { newKeys } = sim
  const withKeys: Pick<typeof sim, 'newKeys'> =
    newKeys === undefined
      ? {}
      : {
          newKeys: (replicas) => {
            const keys = newKeys(replicas)
            return { ...keys, protocolSince: (epoch) => recording(keys.protocolSince(epoch)) }
          },
        }
  const run: Run<M, R, O, C> = new Run({
    ...{ demands: NO_DEMANDS, ...options },
    sim: { ...sim, ...withKeys, protocol: recording(sim.protocol) },
  })
  while (run.step());
  const taken = files.map((take) => take())
  if (failures.length > 0) throw failures[0]
  // A core that was made to form the cluster has had no input.
  return {
    seed: options.seed,
    files: taken.filter(({ bytes }) => decodeFrames(bytes).length > 2),
    traceHash: run.report().traceHash,
  }
}
