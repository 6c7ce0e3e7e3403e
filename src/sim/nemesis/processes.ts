/** Crashes of all kinds, and suspended processes. */
import { chance, nextInt, pick } from '../../base/random.js'
import type { Operation } from '../../wal/memory-file-system.js'
import type { CrashKind } from '../disk/disk.js'
import type { FaultKind } from '../faults.js'
import type { FaultableNode, FaultContext } from './stage.js'
import type { AffectedNodes, FaultGenerator, Strike } from './strike.js'

/** A `crash-at-effect` fault crashes the node within this many effects of its core. */
const EFFECTS_MAX = 40
/** Maximum number of crashes in a crash loop. */
const LOOP_DEATHS_MAX = 6
/** Maximum time for which a node in a crash loop is up or down each time (ms). */
const LOOP_LIFE_MS_MAX = 250
const LOOP_AWAY_MS_MAX = 100
/**
 * Disk calls during which a process crashes: between a write and its sync, at a rename, while files
 * are deleted.
 */
const CALLS: readonly Operation[] = [
  'write',
  'datasync',
  'create',
  'rename',
  'unlink',
  'syncDirectory',
]
const CALLS_MAX = 6
/** Calls that only happen when a segment or snapshot is created or deleted. */
const RARE: ReadonlySet<Operation> = new Set(['create', 'rename', 'unlink'])
const RARE_CALLS_MAX = 3
/** Maximum length of a long suspension (ms), and the share of the suspensions that are long. */
const SLEEP_MS_MAX = 30_000
const LONG_SLEEP_CHANCE = 0.1

export const PROCESS_FAULTS: readonly FaultGenerator[] = [
  {
    kind: 'process-killed',
    draw: (r) => {
      const inOrder = chance(r, 0.5)
      return {
        parameters: { inOrder },
        carryOut: (stage, strike) =>
          one(stage, strike, (node) => {
            if (!inOrder) return die(stage, strike, node, 'process')
            node.leave()
            stage.restartAfterCrash(node, strike.durationMs)
          }),
      }
    },
  },
  death('power-lost', 'power'),
  {
    kind: 'power-lost-everywhere',
    draw: () => ({
      parameters: {},
      carryOut: (stage, strike) => {
        const living = stage.nodes.filter((node) => node.alive)
        for (const node of living) die(stage, strike, node, 'power')
        return living.map((node) => node.id)
      },
    }),
  },
  {
    kind: 'crash-at-effect',
    countsItself: true,
    draw: (r) => {
      const how: CrashKind = chance(r, 0.5) ? 'power' : 'process'
      const effects = nextInt(r, 1, EFFECTS_MAX)
      return {
        parameters: { how, effects },
        carryOut: (stage, strike) =>
          one(stage, strike, (node) => {
            node.killAtEffect(effects, how)
            stage.restartAfterCrash(node, strike.durationMs)
          }),
      }
    },
  },
  {
    kind: 'crash-at-disk-call',
    countsItself: true,
    draw: (r) => {
      const operation = pick(r, CALLS)
      const nth = nextInt(r, 1, RARE.has(operation) ? RARE_CALLS_MAX : CALLS_MAX)
      const msMax = pick(r, [0, 0, 0.1, 5])
      const how: CrashKind = chance(r, 0.7) ? 'power' : 'process'
      const relapseMs = nextInt(r, 0, pick(r, [1, 20, LOOP_LIFE_MS_MAX]))
      return {
        parameters: { operation, nth, msMax, how, relapseMs },
        carryOut: (stage, strike) =>
          one(stage, strike, (node) => {
            node.killAtDiskCall(operation, { nth, msMax, how })
            stage.restartAfterCrash(node, strike.durationMs, () =>
              losePowerLater(stage, node, relapseMs),
            )
          }),
      }
    },
  },
  {
    kind: 'crash-loop',
    draw: (r) => {
      const deaths = nextInt(r, 2, LOOP_DEATHS_MAX)
      // Mix crashes with power losses, which drop the data that a crash left in the page cache.
      const power = Array.from({ length: deaths + 1 }, () => (chance(r, 0.5) ? 1 : 0))
      // Short uptimes crash the node during recovery, and longer ones while it catches up.
      const lifeMs = Array.from({ length: deaths }, () =>
        nextInt(r, 0, pick(r, [1, 20, LOOP_LIFE_MS_MAX])),
      )
      const awayMs = nextInt(r, 1, LOOP_AWAY_MS_MAX)
      return {
        parameters: { power, lifeMs, awayMs },
        durationMs: 0,
        carryOut: (stage, strike) =>
          one(stage, strike, (node) => crashRepeatedly(stage, node, { power, lifeMs, awayMs })),
      }
    },
  },
  {
    kind: 'paused',
    draw: (r, swarm) => {
      const long = chance(r, LONG_SLEEP_CHANCE)
      return {
        parameters: {},
        durationMs: nextInt(r, 20, long ? SLEEP_MS_MAX : swarm.outageMsMax),
        carryOut: (stage, strike) =>
          one(stage, strike, (node) => {
            node.pause()
            stage.later(strike.durationMs, () => node.resume())
          }),
      }
    },
  },
  // A busy leader's application blocks the event loop, mostly too briefly for an election.
  {
    kind: 'leader-stalled',
    draw: (r, { tickMs, electionTicks }) => ({
      parameters: {},
      durationMs: nextInt(r, tickMs, electionTicks * tickMs),
      carryOut: (stage, strike) => {
        const leader = stage.leader(strike.target.nth)
        if (leader === null) return null
        const stallOnceBusy = (): void => {
          if (!leader.leads) return
          if (!leader.isBusy) return stage.later(tickMs, stallOnceBusy)
          leader.pause()
          stage.later(strike.durationMs, () => leader.resumeInputFirst())
        }
        stallOnceBusy()
        return [leader.id]
      },
    }),
  },
]

function death(kind: FaultKind, how: CrashKind): FaultGenerator {
  return {
    kind,
    draw: () => ({
      parameters: {},
      carryOut: (stage, strike) => one(stage, strike, (node) => die(stage, strike, node, how)),
    }),
  }
}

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

function die(stage: FaultContext, strike: Strike, node: FaultableNode, how: CrashKind): void {
  node.kill(how)
  stage.restartLater(node, strike.durationMs)
}

/** Cuts the power `lifeMs` after a restart, so that data still in the page cache is lost. */
function losePowerLater(stage: FaultContext, node: FaultableNode, lifeMs: number): void {
  if (lifeMs === 0) return
  stage.later(lifeMs, () => {
    node.kill('power')
    stage.restartLater(node, 1)
  })
}

/** Crashes and restarts the node, and repeats that after each uptime in `loop.lifeMs`. */
function crashRepeatedly(
  stage: FaultContext,
  node: FaultableNode,
  loop: {
    readonly power: readonly number[]
    readonly lifeMs: readonly number[]
    readonly awayMs: number
  },
): void {
  const next = (round: number): void => {
    node.kill(loop.power[round] === 1 ? 'power' : 'process')
    stage.later(loop.awayMs, () => {
      if (!node.alive) node.start()
      const ms = loop.lifeMs[round]
      if (ms !== undefined) stage.later(ms, () => next(round + 1))
    })
  }
  next(0)
}
