/**
 * Replaces a node's disk or truncates its log. The node must then refuse to participate. Its
 * original disk is restored later.
 */
import { chance, nextInt, pick, seededRandom } from '../../base/random.js'
import type { Backup } from '../node/foreign-disk.js'
import type { FaultableNode, FaultContext } from './stage.js'
import type { FaultGenerator } from './strike.js'

/** Maximum time from a backup to the node's restart, and from then until the restore (ms). */
const RESTART_MS_MAX = 500
const BACKUP_MS_MAX = 3_000

export const REPLACED_DISK_FAULTS: readonly FaultGenerator[] = [
  {
    kind: 'disk-wiped',
    draw: (r, swarm) => {
      const endFrom = swarm.losesLogEnds === true && chance(r, 0.5) ? nextInt(r, 0, 0x7fffffff) : -1
      return {
        parameters: endFrom < 0 ? {} : { endFrom },
        carryOut: (stage, strike) => {
          const node = stage.resolve(strike.target)
          // Skip single-node clusters: with an empty disk, such a node simply is a new cluster.
          if (node === null || isAlone(stage) || node.hasForeignDisk) return null
          const lost = endFrom < 0 ? null : node.loseLogEnd(seededRandom(endFrom))
          if (lost === null) exchange(stage, node, null, strike.durationMs)
          else {
            stage.world.tell(() => `${node.id}: ${lost}`)
            node.start()
            returnDiskLater(stage, node, strike.durationMs)
          }
          return [node.id]
        },
      }
    },
  },
  {
    kind: 'backup-restored',
    countsItself: true,
    draw: (r) => {
      // With 0 the node does not restart, so the backup belongs to its latest incarnation.
      const restartMs = nextInt(r, 0, pick(r, [0, RESTART_MS_MAX, RESTART_MS_MAX]))
      const ageMs = nextInt(r, 100, BACKUP_MS_MAX)
      return {
        parameters: { restartMs, ageMs },
        carryOut: (stage, strike) => {
          const node = stage.resolve(strike.target)
          if (node === null || isAlone(stage) || node.hasForeignDisk) return null
          const backup = node.backup()
          if (restartMs > 0) {
            node.kill('process')
            stage.restartLater(node, restartMs)
          }
          stage.later(restartMs + ageMs, () => restore(stage, node, backup, strike.durationMs))
          return [node.id]
        },
      }
    },
  },
]

function isAlone({ membership }: FaultContext): boolean {
  return membership.voters.length === 1
}

/**
 * Restores the backup, but only if the peers must reject it: those unaware of a later start, plus
 * the restored node, form no quorum. Otherwise nothing could distinguish the backup from the real
 * disk, and votes would be lost. That case is only counted, as `old-copy-hopeless`.
 */
function restore(stage: FaultContext, node: FaultableNode, backup: Backup, ms: number): void {
  if (node.hasForeignDisk) return
  const { voters } = stage.membership
  const peers = stage.nodes.filter((peer) => peer !== node && voters.includes(peer.id))
  const unaware = peers.filter((peer) => !peer.identity.knowsLaterStart(backup.identity))
  if (unaware.length + 1 >= stage.quorum(voters.length)) {
    stage.noted('old-copy-hopeless')
    return
  }
  stage.counts.add('backup-restored')
  stage.world.tell(() => `nemesis: ${node.id} runs on an old copy of its disk`)
  exchange(stage, node, backup, ms)
}

function exchange(stage: FaultContext, node: FaultableNode, copy: Backup | null, ms: number): void {
  node.exchangeDisk(copy)
  node.start()
  returnDiskLater(stage, node, ms)
}

function returnDiskLater(stage: FaultContext, node: FaultableNode, ms: number): void {
  stage.later(ms, () => {
    node.putDiskBack()
    if (!node.alive) node.start()
  })
}
