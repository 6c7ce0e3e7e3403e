/**
 * Checks that a leader steps down if it does not hear from a quorum. Otherwise clients of a deposed
 * leader would wait forever (thesis §6.2).
 */
import type { Input } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import { voterSets } from '../../consensus/quorum.js'
import type { Raft } from '../../consensus/raft/index.js'
import { configurationOf } from '../../consensus/raft/state.js'
import { check } from './violation.js'

interface Leading {
  readonly term: number
  /** Ticks since this leader was elected. */
  ticks: number
  /** By peer: the tick at which the leader last received a message from it. */
  readonly heard: Map<NodeId, number>
}

/**
 * Election timeouts that a leader may last without a quorum. A peer may fall silent just after the
 * leader's quorum check, and the next check is one timeout later.
 */
const TIMEOUTS = 2

export class CheckQuorum {
  readonly #leading = new Map<NodeId, Leading>()

  started(id: NodeId): void {
    this.#leading.delete(id)
  }

  stepped(id: NodeId, core: Raft, input: Input<{ readonly type: string }>): void {
    const { role, term, options } = core.state
    if (role.type !== 'leader') {
      this.#leading.delete(id)
      return
    }
    let leading = this.#leading.get(id)
    if (leading === undefined || leading.term !== term) {
      leading = { term, ticks: 0, heard: new Map() }
      this.#leading.set(id, leading)
    }
    if (input.type === 'Receive') leading.heard.set(input.from, leading.ticks)
    if (input.type !== 'Tick') return
    leading.ticks++
    const { ticks, heard } = leading
    for (const voters of voterSets(configurationOf(core.state))) {
      const silent = voters.filter(
        (one) => one !== id && ticks - (heard.get(one) ?? 0) > TIMEOUTS * options.electionTicks,
      )
      check(
        2 * (voters.length - silent.length) > voters.length,
        'check-quorum',
        () => `${id} leads term ${term}, and has not heard ${silent} for two election timeouts`,
      )
    }
  }
}
