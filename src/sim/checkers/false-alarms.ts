/**
 * Checks that closed connections start no new term while a majority hears the leader (PROTOCOL 14).
 * Who hears a leader is derived from the inputs, not from the core's state.
 */
import type { Effect, Input } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import { voteResult } from '../../consensus/quorum.js'
import type { Message } from '../../consensus/raft/messages.js'
import { configurationOf, type State } from '../../consensus/raft/state.js'
import { check } from './violation.js'

interface Listener {
  ticks: number
  /** The last message of a leader, unless its connection has closed since. */
  heard: { readonly leader: NodeId; readonly term: number; readonly at: number } | null
  alarmAt: number
}

export class NeedlessElectionChecker {
  readonly #nodes = new Map<NodeId, Listener>()
  /** By term: the nodes that requested or granted a pre-vote for it while they heard no leader. */
  readonly #supporters = new Map<number, Set<NodeId>>()

  started(id: NodeId): void {
    this.#nodes.set(id, { ticks: 0, heard: null, alarmAt: Number.NEGATIVE_INFINITY })
  }

  stepped(s: State, input: Input<Message>, effects: readonly Effect<Message, unknown>[]): void {
    const node = this.#nodes.get(s.id)
    if (node === undefined) return
    if (input.type === 'Tick') node.ticks++
    if (input.type === 'Receive' && input.message.term === s.term) {
      const { type, term } = input.message
      if (type === 'AppendEntries') node.heard = { leader: input.from, term, at: node.ticks }
      // A repeated RequestVote makes the voter wait for the election's result, not for a leader.
      else if (type === 'RequestVote') node.heard = null
    }
    for (const effect of effects) {
      if (effect.type !== 'Note') continue
      const { event, term = 0, peer = '' } = effect.note
      if (event === 'leader-disconnected') checkAlarm(s, node, input, peer)
      else if (event === 'became-pre-candidate' || event === 'pre-vote-granted')
        this.#supports(s, node, term)
      else if (event === 'became-candidate') this.#checkMajority(s, input)
    }
  }

  #supports(s: State, { heard, ticks }: Listener, term: number): void {
    const hears = heard?.term === s.term && ticks - heard.at < s.options.electionTicks
    check(
      !hears || term <= s.term,
      'false-alarm',
      () => `${s.id} hears ${heard?.leader}, and supports an election in term ${term}`,
    )
    this.#supporters.set(term, (this.#supporters.get(term) ?? new Set<NodeId>()).add(s.id))
  }

  #checkMajority(s: State, input: Input<Message>): void {
    if (input.type === 'Receive' && input.message.type === 'TimeoutNow') return
    const supporters = this.#supporters.get(s.term)
    check(
      voteResult(configurationOf(s), (id) => supporters?.has(id)) === 'won',
      'false-alarm',
      () => `${s.id} begins term ${s.term}, although no majority has lost the leader`,
    )
  }
}

function checkAlarm(s: State, node: Listener, input: Input<Message>, leader: NodeId): void {
  check(
    input.type === 'Tick' && input.disconnected?.includes(leader) === true,
    'false-alarm',
    () => `${s.id} gives ${leader} up, whose connection has not closed`,
  )
  check(
    node.ticks - node.alarmAt >= s.options.electionTicks,
    'false-alarm',
    () => `${s.id} gives a leader up twice in an election timeout`,
  )
  node.alarmAt = node.ticks
  node.heard = null
}
