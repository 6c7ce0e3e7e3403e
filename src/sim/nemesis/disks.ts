/** Faults of disks in use: failing calls, no space, stalls and unreadable sectors. */
import { nextInt, pick, seededRandom } from '../../base/random.js'
import type { FaultableNode, FaultContext } from './stage.js'
import type { AffectedNodes, FaultGenerator, Strike } from './strike.js'

/** Maximum number of file system calls before the one that fails. */
const CALLS_MAX = 60
/** Maximum remaining space on a disk that fills up. */
const ROOM_BYTES_MAX = 20_000
/** Maximum time from the restart after a failed call to a power loss (ms). */
const POWER_MS_MAX = 300
const STALL_MS_MAX = 10_000

export const DISK_FAULTS: readonly FaultGenerator[] = [
  {
    kind: 'disk-error',
    countsItself: true,
    draw: (r) => {
      const calls = nextInt(r, 1, CALLS_MAX)
      const powerMs = nextInt(r, 0, pick(r, [0, 30, POWER_MS_MAX]))
      return {
        parameters: { calls, powerMs },
        carryOut: (stage, strike) =>
          one(stage, strike, (node) => {
            node.disk.faults.breakAfter(calls)
            stage.restartAfterCrash(node, strike.durationMs, () => {
              // Cut the power after the restart. Data that the failed sync lost is readable from
              // the page cache until then.
              if (powerMs === 0) return
              stage.later(powerMs, () => node.kill('power'))
              stage.restartLater(node, powerMs + 1)
            })
          }),
      }
    },
  },
  {
    kind: 'disk-full',
    countsItself: true,
    draw: (r) => {
      const bytes = nextInt(r, 0, pick(r, [0, 500, ROOM_BYTES_MAX]))
      return {
        parameters: { bytes },
        carryOut: (stage, strike) =>
          one(stage, strike, (node) => {
            node.disk.faults.limit(bytes)
            // Restart the node while the disk is still full, and again once there is space.
            stage.restartLater(node, strike.durationMs / 2)
            stage.later(strike.durationMs, () => {
              node.disk.faults.limit(null)
              if (!node.alive) node.start()
            })
          }),
      }
    },
  },
  {
    kind: 'disk-stalled',
    draw: (r) => {
      const ms = nextInt(r, 50, pick(r, [500, 2_000, STALL_MS_MAX]))
      return {
        parameters: {},
        durationMs: ms,
        carryOut: (stage, strike) =>
          one(stage, strike, (node) => node.disk.faults.stallUntil(stage.world.now + ms)),
      }
    },
  },
  {
    kind: 'read-error',
    draw: (r) => {
      const where = nextInt(r, 0, 0x7fffffff)
      return {
        parameters: { where },
        carryOut: (stage, strike) =>
          one(stage, strike, (node) => {
            const done = node.disk.spoilSectors(seededRandom(where))
            if (done !== null) stage.world.tell(() => `${node.id}: ${done}`)
            // Restart the node, as only startup reads the log. It fails until the sector is
            // repaired.
            node.kill('process')
            stage.restartLater(node, strike.durationMs / 2)
            stage.later(strike.durationMs, () => {
              node.disk.repair()
              if (!node.alive) node.start()
            })
          }),
      }
    },
  },
]

function one(
  stage: FaultContext,
  strike: Strike,
  act: (node: FaultableNode) => void,
): AffectedNodes {
  const node = stage.resolve(strike.target)
  if (node === null) return null
  act(node)
  return [node.id]
}
