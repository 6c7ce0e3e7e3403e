/** Checks that automatic leadership transfers do not flap between nodes (PROTOCOL 15). */
import type { Input } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import type { State } from '../../consensus/raft/state.js'
import { check } from './violation.js'

/**
 * In election timeouts: the minimum time as leader before a handover, and before a slow leader
 * leads again. Both are far below the real limits, because a suspended node misses many ticks.
 */
const LEAD_MIN = 1
const REST_MIN = 100

interface Node {
  ticks: number
  /** The last tick at which the node was not the leader, or began a leadership transfer. */
  ledSince: number
  slowAt: number
}

export class LeaderFlappingChecker {
  readonly #nodes = new Map<NodeId, Node>()
  /** `a>b` means that a transferred leadership to b because of b's priority. */
  readonly #preferences = new Set<string>()

  started(id: NodeId): void {
    this.#nodes.set(id, { ticks: 0, ledSince: 0, slowAt: Number.NEGATIVE_INFINITY })
  }

  stepped({ id, role, options }: State, input: Input<unknown>): void {
    const node = this.#nodes.get(id)
    if (node === undefined) return
    if (input.type === 'Tick') node.ticks++
    if (role.type !== 'leader') node.ledSince = node.ticks
    if (role.type !== 'leader' || input.type !== 'TransferLeadership') return
    const { to, reason } = input
    const next = this.#nodes.get(to)
    if (reason === undefined || reason === 'full-disk' || next === undefined) return
    const expect = (holds: boolean, but: string) =>
      check(holds, 'leadership-swings', () => `${id} hands over to ${to} (${reason}), but ${but}`)
    expect(node.ticks - node.ledSince >= LEAD_MIN * options.electionTicks, 'it has hardly led')
    expect(next.ticks - next.slowAt >= REST_MIN * options.electionTicks, `${to} was a slow leader`)
    node.ledSince = node.ticks
    if (reason === 'priority') {
      expect(!this.#preferences.has(`${to}>${id}`), `${to} has preferred ${id}`)
      this.#preferences.add(`${id}>${to}`)
    } else node.slowAt = node.ticks
  }
}
