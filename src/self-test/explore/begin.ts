/**
 * Builds the state from which a search begins. A short script drives the real cores from a new
 * cluster to an interesting state, so that the search need not reach that depth itself.
 */
import { assert, present } from '../../base/assert.js'
import type { Core } from '../../consensus/contract.js'
import type { Move, Worlds } from './worlds.js'

/**
 * One step of the setup script. Nodes are given by position. Messages to or from nodes outside
 * `among` are lost.
 */
export type SetupStep =
  | { readonly type: 'timer'; readonly at: number; readonly name: string }
  | { readonly type: 'propose'; readonly at: number }
  /** Delivers messages and syncs disks until nothing is in flight or unsynced. */
  | { readonly type: 'settle'; readonly among: readonly number[] }
  /**
   * Fires timer `name` at node `at`, and runs until that node accepts proposals. The timer may fire
   * again, since a disconnected node must first learn the current term. Messages still in flight
   * are lost.
   */
  | {
      readonly type: 'elect'
      readonly at: number
      readonly name: string
      readonly among: readonly number[]
    }

const MOVES_MAX = 1_000
const ELECTIONS_MAX = 3

export function runSetup<M extends { readonly type: string }, R, O, C extends Core<M, R>, F, G>(
  worlds: Worlds<M, R, O, C, F, G>,
  stages: readonly SetupStep[],
): Int32Array {
  let world = worlds.unbounded(worlds.initial())
  for (const stage of stages) {
    if (stage.type === 'timer') world = fire(worlds, world, stage)
    else if (stage.type === 'propose') {
      const { at } = stage
      const is = (m: Move) => m.type === 'node' && m.at === at && m.event.type === 'propose'
      world = present(worlds.after(world, is), `a proposal at node ${at}`)
    } else if (stage.type === 'settle') world = settle(worlds, world, stage)
    else world = elect(worlds, world, stage)
  }
  return worlds.refilled(world)
}

type Any<M extends { readonly type: string }, R, O, C extends Core<M, R>, F, G> = Worlds<
  M,
  R,
  O,
  C,
  F,
  G
>

function fire<M extends { readonly type: string }, R, O, C extends Core<M, R>, F, G>(
  worlds: Any<M, R, O, C, F, G>,
  world: Int32Array,
  { at, name }: { readonly at: number; readonly name: string },
): Int32Array {
  const is = (move: Move) =>
    move.type === 'node' && move.at === at && worlds.timerOf(move.event) === name
  return present(worlds.after(world, is), `${name} at node ${at}`)
}

function elect<M extends { readonly type: string }, R, O, C extends Core<M, R>, F, G>(
  worlds: Any<M, R, O, C, F, G>,
  from: Int32Array,
  stage: SetupStep & { readonly type: 'elect' },
): Int32Array {
  let world = from
  for (let i = 0; i < ELECTIONS_MAX && !worlds.proposes(world, stage.at); i++)
    world = settle(worlds, fire(worlds, world, stage), stage)
  assert(worlds.proposes(world, stage.at), 'the walk to where the search begins elects its leader')
  return settle(worlds, world, { type: 'settle', among: [] })
}

function settle<M extends { readonly type: string }, R, O, C extends Core<M, R>, F, G>(
  worlds: Any<M, R, O, C, F, G>,
  from: Int32Array,
  stage: Extract<SetupStep, { readonly among: readonly number[] }>,
): Int32Array {
  let world = from
  for (let i = 0; i < MOVES_MAX; i++) {
    if (stage.type === 'elect' && worlds.proposes(world, stage.at)) return world
    const next =
      worlds.after(world, (move) => isStray(worlds, move, stage.among)) ??
      worlds.after(world, (move) => move.type === 'node' && move.event.type === 'deliver') ??
      worlds.after(world, (move) => move.type === 'node' && move.event.type === 'sync')
    if (next === null) return world
    world = next
  }
  assert(false, 'the walk to where the search begins comes to no end')
  return world
}

function isStray<M extends { readonly type: string }, R, O, C extends Core<M, R>, F, G>(
  worlds: Any<M, R, O, C, F, G>,
  move: Move,
  among: readonly number[],
): boolean {
  if (move.type !== 'drop') return false
  const { from, to } = worlds.nodes.flight(move.flight)
  return !among.includes(from) || !among.includes(to)
}
