/** Corrupts disk contents, as far as the fault atlas (atlas.ts) allows data to be lost. */
import { chance, nextInt, type RandomState, seededRandom } from '../../base/random.js'
import type { Corruption } from '../disk/corruption.js'
import type { FaultKind } from '../faults.js'
import type { FaultableNode, FaultContext } from './stage.js'
import type { AffectedNodes, FaultGenerator, Strike } from './strike.js'

/** Probability that the node is killed at once, so that it soon finds the corruption. */
const KILL_CHANCE = 0.7

export const CORRUPTIONS: readonly FaultGenerator[] = [
  logDamage('bit-rot'),
  logDamage('stale-sector'),
  logDamage('misdirected-write'),
  damaging('snapshot-rot', (node, stage, random) => node.disk.corruptSnapshot(stage.atlas, random)),
]

function logDamage(how: Corruption): FaultGenerator {
  return damaging(how, (node, stage, random) => node.disk.corrupt(how, stage.atlas, random))
}

/**
 * Creates a fault that corrupts the first node with eligible data, starting with the target. The
 * node may be down.
 */
function damaging(
  kind: FaultKind,
  damage: (node: FaultableNode, stage: FaultContext, random: RandomState) => string | null,
): FaultGenerator {
  return {
    kind,
    draw: (r) => {
      const where = nextInt(r, 0, 0x7fffffff)
      const kills = chance(r, KILL_CHANCE)
      return {
        parameters: { where, kills },
        carryOut: (stage, strike) => {
          for (const node of stage.from(strike.target)) {
            const done = damage(node, stage, seededRandom(where))
            if (done === null) continue
            stage.world.tell(() => `${node.id}: ${done}`)
            return struck(stage, strike, node, kills)
          }
          return null
        },
      }
    },
  }
}

function struck(
  stage: FaultContext,
  strike: Strike,
  node: FaultableNode,
  kills: boolean,
): AffectedNodes {
  if (kills) {
    node.kill('process')
    stage.restartLater(node, strike.durationMs)
  }
  return [node.id]
}
