/** Faults that are timed to hit an election, a change of leader or a snapshot. */
import { nextInt, pick } from '../../base/random.js'
import type { NodeId } from '../../consensus/ids.js'
import { TRIGGER_EVENTS } from '../node/moments.js'
import type { FaultableNode, FaultContext } from './stage.js'
import type { FaultGenerator } from './strike.js'

/** How long a fault waits for the event that triggers it (ms). */
const MOMENT_WAIT_MS_MAX = 5_000
/**
 * Delays from the triggering event to the fault (ms): at once, between write and sync, or after the
 * first messages have arrived.
 */
const DELAYS_MS = [0, 0, 1, 5, 30] as const
/** How long the leader is paused, and then partitioned, in election timeouts. */
const SLEEP_TIMEOUTS = { min: 2, max: 5 } as const
const ALONE_TIMEOUTS = { min: 1, max: 4 } as const
/** How long only the primary and one backup receive votes (ms). */
const ALONE_MS = [20, 60, 150] as const
/** Time for the other nodes to elect a leader, in election timeouts. It then leads for LED_MS. */
const NEXT_LEADER_TIMEOUTS = 8
const LED_MS = { min: 10, max: 80 } as const
const WATCH_MS = 20

const ACTS = ['process', 'power', 'pause', 'isolate', 'clog'] as const

export const TRIGGERED_FAULTS: readonly FaultGenerator[] = [
  {
    kind: 'at-a-moment',
    countsItself: true,
    draw: (r) => {
      const moment = pick(r, TRIGGER_EVENTS)
      const act = pick(r, ACTS)
      const delayMs = pick(r, DELAYS_MS)
      return {
        parameters: { moment, act, delayMs },
        carryOut: (stage, strike) => {
          // The fault hits whichever running node reaches the triggering event first.
          const nodes = stage.nodes.filter(({ alive }) => alive)
          if (nodes.length === 0) return null
          const over = () => {
            for (const node of nodes) node.expect(null)
          }
          for (const node of nodes)
            node.expect({
              moment,
              come: () => {
                over()
                stage.later(delayMs, () => {
                  if (!node.alive) return
                  stage.counts.add('at-a-moment')
                  stage.world.tell(() => `nemesis: #${strike.ordinal} meets ${node.id}: ${act}`)
                  carryOut[act](stage, node, strike.durationMs)
                })
              },
            })
          stage.later(MOMENT_WAIT_MS_MAX, over)
          return nodes.map(({ id }) => id)
        },
      }
    },
  },
  // The leader is deposed while it is paused. It resumes cut off from all nodes that know this, but
  // clients can reach it.
  {
    kind: 'leader-left-behind',
    draw: (r, swarm) => {
      const timeoutMs = swarm.electionTicks * swarm.tickMs
      const sleepMs = timeoutMs * nextInt(r, SLEEP_TIMEOUTS.min, SLEEP_TIMEOUTS.max)
      const aloneMs = timeoutMs * nextInt(r, ALONE_TIMEOUTS.min, ALONE_TIMEOUTS.max)
      const friends = nextInt(r, 0, Math.floor((swarm.nodes - 1) / 2))
      return {
        parameters: { sleepMs, friends },
        durationMs: sleepMs + aloneMs,
        carryOut: (stage, strike) => {
          const leader = stage.leader(strike.target.nth)
          if (leader === null || stage.network.isPartitioned) return null
          const others = stage.ids.filter((id) => id !== leader.id)
          if (others.length === 0) return null
          // A minority stays connected to the old leader, so that it still gets some responses.
          const side = [leader.id, ...others.slice(0, friends)]
          const rest = others.slice(friends)
          separate(stage, side, rest, strike.durationMs)
          const asleep = stage.nodes.filter(({ id }) => side.includes(id))
          for (const node of asleep) node.pause()
          stage.later(sleepMs, () => {
            for (const node of asleep) node.resume()
          })
          return side
        },
      }
    },
  },
]

/**
 * Creates two certificates for the same index:
 * 1. A bare quorum receives proposals, and only the leader and one other node receive the votes.
 *    Only these two have the certificate.
 * 2. That node is disconnected and the leader fails. The others elect a leader, which proposes
 *    something else for the index.
 * 3. The node returns and the new leader fails. The next election sees both certificates, and the
 *    one of the later view must win.
 */
export const PREPARED_BY_ONE: FaultGenerator = {
  kind: 'leader-left-behind',
  draw: (r, swarm) => {
    const aloneMs = pick(r, ALONE_MS)
    const ledMs = nextInt(r, LED_MS.min, LED_MS.max)
    return {
      parameters: { aloneMs, ledMs },
      durationMs: NEXT_LEADER_TIMEOUTS * swarm.electionTicks * swarm.tickMs,
      carryOut: (stage, strike) => {
        const { network, nodes } = stage
        const leader = stage.leader(strike.target.nth)
        const others = nodes.filter((node) => node !== leader && node.alive)
        const one = others[strike.target.nth % Math.max(1, others.length)]
        if (leader === null || one === undefined || network.isPartitioned) return null
        const voters = others
          .filter((node) => node !== one)
          .slice(0, stage.quorum(nodes.length) - 2)
        const receives = (from: NodeId, to: NodeId) =>
          to === one.id ||
          to === leader.id ||
          (from === leader.id && voters.some(({ id }) => id === to))
        for (const from of stage.ids)
          for (const to of stage.ids)
            if (from !== to && !receives(from, to)) network.block(from, to)
        const end = stage.world.now + strike.durationMs
        const bringBack = () => {
          network.heal()
          if (!leader.alive) leader.start()
          const next = stage.leader(0)
          next?.kill('process')
          if (next !== null) stage.restartLater(next, strike.durationMs / 2)
        }
        const watch = () => {
          const isLed = stage.leader(0) !== null
          if (isLed || stage.world.now >= end) stage.later(ledMs, bringBack)
          else stage.later(WATCH_MS, watch)
        }
        stage.later(aloneMs, () => {
          network.heal()
          leader.kill('process')
          for (const { id } of nodes)
            if (id !== one.id) {
              network.block(id, one.id)
              network.block(one.id, id)
            }
          watch()
        })
        return [one.id, leader.id]
      },
    }
  },
}

const carryOut: {
  readonly [act in (typeof ACTS)[number]]: (
    stage: FaultContext,
    node: FaultableNode,
    ms: number,
  ) => void
} = {
  process: (stage, node, ms) => {
    node.kill('process')
    stage.restartLater(node, ms)
  },
  power: (stage, node, ms) => {
    node.kill('power')
    stage.restartLater(node, ms)
  },
  pause: (stage, node, ms) => {
    node.pause()
    stage.later(ms, () => node.resume())
  },
  isolate: (stage, node, ms) => {
    const others = stage.ids.filter((id) => id !== node.id)
    if (!stage.network.isPartitioned) separate(stage, [node.id], others, ms)
  },
  clog: (stage, node, ms) => {
    for (const id of stage.ids) if (id !== node.id) stage.network.clog(node.id, id, ms)
  },
}

function separate(
  stage: FaultContext,
  side: readonly NodeId[],
  rest: readonly NodeId[],
  ms: number,
): void {
  const { network } = stage
  for (const a of side)
    for (const b of rest) {
      network.block(a, b)
      network.block(b, a)
    }
  stage.later(ms, () => network.heal())
}
