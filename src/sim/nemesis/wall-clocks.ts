/** Wall clocks that are wrong for a while. A replica with such a clock counts among the f of PBFT. */
import { nextInt, pick, type RandomState } from '../../base/random.js'
import type { FaultKind } from '../faults.js'
import type { FaultGenerator } from './strike.js'

const OFF_MS = [2_000, 10_000, 3_600_000] as const
/** Maximum time for which a clock is wrong. It exceeds the TTL of the clients' leases. */
const WRONG_MS_MAX = 10_000

export const WALL_CLOCK_FAULTS: readonly FaultGenerator[] = [
  wrong('wall-clock-behind', (r) => ({ offMs: -nextInt(r, 1, pick(r, OFF_MS)), stands: false })),
  wrong('wall-clock-ahead', (r) => ({ offMs: nextInt(r, 1, pick(r, OFF_MS)), stands: false })),
  wrong('wall-clock-stopped', () => ({ offMs: 0, stands: true })),
]

/** Creates a wall clock fault. The clock jumps when the fault begins, and again when it ends. */
function wrong(
  kind: FaultKind,
  draw: (r: RandomState) => { offMs: number; stands: boolean },
): FaultGenerator {
  return {
    kind,
    draw: (r) => {
      const parameters = draw(r)
      return {
        parameters,
        durationMs: nextInt(r, 20, WRONG_MS_MAX),
        carryOut: (stage, { target, durationMs }) => {
          const node = stage.from(target).find(({ id }) => stage.allowWrongClock(id))
          if (node === undefined) return null
          stage.later(durationMs, node.clock.setWrong(parameters))
          return [node.id]
        },
      }
    },
  }
}
