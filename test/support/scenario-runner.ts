/** The commands and the trace of Raft scenarios. */
import { addedId, type NodeId } from '../../src/consensus/ids.js'
import type { MemberChange } from '../../src/consensus/member-change.js'
import { DEFAULT_OPTIONS, raft } from '../../src/consensus/raft/index.js'
import type { RaftNote } from '../../src/consensus/raft/notes.js'
import {
  type Carried,
  type RaftBatch,
  RaftCluster,
  type RaftEffect,
  type RaftFlight,
  type RaftNode,
  request,
} from './raft-cluster.js'
import {
  renderChange,
  renderCommands,
  renderMessage,
  renderNote,
  renderOutcome,
  renderRecord,
  renderState,
} from './scenario-render.js'
import { type Language, wholeNumber as number, optionsIn, rerunIn } from './scenario-script.js'
import { CoreStage, SHARED_COMMANDS } from './scenario-stage.js'

/** Returns the scenario with the trace that the code produces now. */
export function rerun(text: string): string {
  return rerunIn(text, LANGUAGE)
}

class RaftStage extends CoreStage<Carried, RaftNode> {
  declare readonly cluster: RaftCluster
  #requests = 0
  readonly #reads: string[] = []
  /** The commands of each applied entry. All nodes apply the same. */
  readonly #commands = new Map<number, string>()
  /** The names that a script gave to added members, by id. */
  readonly #names = new Map<NodeId, string>()

  constructor(words: readonly string[]) {
    const options = { ...DEFAULT_OPTIONS, ...TUNING, ...optionsIn(words, DEFAULT_OPTIONS) }
    super(
      new RaftCluster(
        words.filter((word) => !word.includes('=')),
        options,
      ),
    )
    this.cluster.hasFixedTimeouts = true
    this.cluster.onSent = (flight, isLost) => this.#sent(flight, isLost)
    this.cluster.onEffect = (id, effect) => this.#tell(id, effect)
    this.cluster.onChanged = (id, outcome) =>
      this.trace(`${id} answers the change of members: ${renderChange(outcome)}`)
  }

  override node(who: string | undefined): RaftNode {
    return super.node(this.idOf(who))
  }

  /** The id of an initial member is its name; that of an added one differs. */
  idOf(name = ''): NodeId {
    return [...this.#names.keys()].findLast((id) => this.#names.get(id) === name) ?? name
  }

  override trace(line: string, chatter = false): void {
    let text = line
    for (const [id, name] of this.#names) text = text.replaceAll(id, name)
    super.trace(text, chatter)
  }

  /** Snapshots arrive by commands of their own. */
  override get flying(): RaftFlight[] {
    return this.cluster.flights.filter(({ message }) => message.type !== 'Snapshot')
  }

  override describe({ core, unsynced }: RaftNode): string {
    const machine = [...this.#commands.keys()]
      .filter((index) => index <= core.state.lastApplied)
      .sort((a, b) => a - b)
      .flatMap((index) => this.#commands.get(index) || [])
    const waits = unsynced.length > 0 ? ' (writes wait)' : ''
    return `${renderState(core.state)}${waits} machine=[${machine.join(' ')}]`
  }

  propose(who: string | undefined, names: readonly string[]): void {
    const requests = names.map((name) => request(++this.#requests, name))
    this.node(who).step({ type: 'Propose', requests })
  }

  change(who: string | undefined, change: MemberChange): void {
    const number = ++this.#requests
    this.node(who).step({ type: 'ChangeMembers', number, change, initialUrls: new Map() })
  }

  /** Adds a learner, which takes the place of `replaces` once it is promoted. */
  add(who: string | undefined, name: string, replaces: NodeId | null): void {
    const { core } = this.node(who)
    const id = addedId({ index: core.status().lastIndex + 1, term: core.state.term })
    this.#names.set(id, name)
    this.change(who, { type: 'Add', name, peerUrls: [], promotes: false, replaces })
  }

  /** Starts an added member with an empty disk. */
  join(who: string | undefined, name: string): void {
    const id = this.idOf(name)
    this.cluster.join(id)
    this.change(who, { type: 'Join', id, uid: `uid-${id}`, name })
  }

  read(who: string | undefined, name: string): void {
    const node = this.node(who)
    const number = this.#reads.push(name)
    node.step({ type: 'Read', id: { incarnation: node.starts, number } })
  }

  /** The oldest snapshot on its way to this node. */
  snapshotFor(who: string | undefined): RaftFlight {
    const one = this.cluster.matching({ to: who, type: 'Snapshot' })[0]
    if (one === undefined) throw new Error(`no snapshot is on its way to ${who}`)
    return one
  }

  #sent(flight: RaftFlight, isLost: boolean): void {
    const { from, to, message } = flight
    if (message.type === 'Snapshot')
      return this.trace(`${from} sends ${to} its snapshot through ${message.snapshot.index}`)
    const text = renderMessage(message)
    if (isLost) this.trace(`${from} -x ${to} ${text}`, true)
    else this.trace(`${from} -> ${to} #${this.numberOf(flight)} ${text}`, true)
  }

  #tell(id: NodeId, effect: RaftEffect): void {
    const say = (text: string, chatter = false) => this.trace(`${id} ${text}`, chatter)
    const { autoSync, unsynced } = this.node(id)
    switch (effect.type) {
      case 'Persist':
        if (!autoSync) say(`writes ${effect.records.map(renderRecord).join(', ')}`, true)
        return
      case 'Send': {
        const { to, message, gate } = effect
        if (!autoSync && gate === 'durable' && unsynced.length > 0)
          say(`holds for its disk, to ${to}: ${renderMessage(message)}`, true)
        return
      }
      case 'Apply':
        for (const entry of effect.entries) {
          const commands = renderCommands(entry)
          this.#commands.set(entry.index, commands)
          say(`applies ${entry.index}${commands === '' ? '' : `: ${commands}`}`)
        }
        return
      case 'TakeSnapshot':
        return say(`starts to write a snapshot through ${effect.snapshot.index}`)
      case 'Restore':
        return say(`restores its machine to ${effect.snapshot.index}`)
      case 'Answer': {
        const { id, outcome } = effect
        const whom =
          'incarnation' in id ? `read ${this.#reads[id.number - 1]}` : `request ${id.seq}`
        return say(`answers ${whom}: ${renderOutcome(outcome)}`)
      }
      case 'Note':
        return say(renderNote(effect.note as RaftNote))
      default:
        return
    }
  }
}

const TUNING = { electionTicks: 10, firstElectionTicks: 10, heartbeatTicks: 2 }

type Command = (c: RaftStage, args: readonly string[]) => void

const COMMANDS: { readonly [name: string]: Command } = {
  ...SHARED_COMMANDS,
  /** Advances a node's time until it asks for votes. */
  campaign(c, [who]) {
    const node = c.node(who)
    const begun = node.core.state.term
    for (let i = 0; i < 4 * c.cluster.options.electionTicks; i++) {
      const { role, term } = node.core.state
      if (role.type === 'pre-candidate' || term > begun) return
      node.tick()
    }
    throw new Error(`${who} does not campaign`)
  },
  /**
   * The node wins an election with the votes of the given nodes; its requests to others are lost. Its first
   * entries have been sent, but not delivered.
   */
  elect(c, [who = '', by, ...voters]) {
    if (by !== 'by') throw new Error('elect WHO by WHOM')
    for (const voter of voters) waitForNoLeader(c, voter)
    const { state } = c.node(who).core
    for (let ticks = 0; state.role.type !== 'leader'; ticks++) {
      if (ticks > 8 * c.cluster.options.electionTicks) throw new Error(`${who} is not elected`)
      c.node(who).tick()
      exchangeVotes(c, who, voters)
    }
  },

  /** For a node that is down: recovery finds the damage at its restart. */
  rot(c, [who, from, through]) {
    const node = c.node(who)
    if (node.isUp) throw new Error(`${who} runs`)
    if (from !== 'snapshot') return rot(c, node, [number(from), number(through ?? from)])
    const newest = node.recovered().core.state.log.snapshot?.index
    if (newest === undefined) throw new Error(`${who} has no snapshot`)
    node.lostFiles.add(newest)
    c.trace(`${who} has its snapshot through ${newest} where its disk is damaged`)
  },

  close(c, [from, at, ...nodes]) {
    if (at !== 'at') throw new Error('close WHO at WHOM')
    for (const who of nodes) c.node(who).tick([c.idOf(from)])
  },

  // Clients and operators.
  propose(c, [who, ...names]) {
    c.propose(who, names)
  },
  read(c, [who, name = '']) {
    c.read(who, name)
  },
  add(c, [who, name = '', of, replaced]) {
    if (of !== undefined && of !== 'for') throw new Error('add WHO NAME for WHOM')
    c.add(who, name, of === undefined ? null : c.idOf(replaced))
  },
  join(c, [who, name = '']) {
    c.join(who, name)
  },
  promote(c, [who, whom]) {
    c.change(who, { type: 'Promote', id: c.idOf(whom) })
  },
  remove(c, [who, whom]) {
    c.change(who, { type: 'Remove', id: c.idOf(whom) })
  },
  transfer(c, [who, to]) {
    c.node(who).step({ type: 'TransferLeadership', to: c.node(to).id })
  },
  snapshot(c, [who, how]) {
    if (how !== 'taken' && how !== 'failed') throw new Error('taken or failed')
    if (how === 'taken') c.node(who).finishSnapshot()
    else c.node(who).failSnapshot()
  },
  'snapshot-arrives'(c, [who]) {
    c.cluster.deliverOne(c.snapshotFor(who))
  },
  'snapshot-lost'(c, [who]) {
    c.cluster.dropOne(c.snapshotFor(who))
  },
}

const LANGUAGE: Language<RaftStage> = { open: (words) => new RaftStage(words), commands: COMMANDS }

/** Damages every write that contains one of these entries. The shapes after them stay readable. */
function rot(c: RaftStage, node: RaftNode, [from, through]: readonly [number, number]): void {
  const isLost = ({ records }: RaftBatch) =>
    records.some(
      (record) =>
        'entries' in record &&
        record.entries.some(({ index }) => index >= from && index <= through),
    )
  node.disk = node.disk.flatMap((one, i) => {
    if (!isLost(one)) return [one]
    const next = node.disk[i + 1]
    if (next !== undefined && isLost(next)) return []
    const lost = one.shape === undefined ? null : raft.lost(one.shape)
    if (lost === null) throw new Error('no shape after the damage')
    return [{ ...one, records: [lost] }]
  })
  c.trace(`${node.id} has entries ${from} to ${through} where its disk is damaged`)
}

/** Advances time until the node would vote for another: it has not heard from a leader for an election timeout. */
function waitForNoLeader(c: RaftStage, who: string): void {
  const node = c.node(who)
  const { state } = node.core
  const hears = () => state.role.type === 'follower' && state.role.leader !== null
  const { electionTicks } = c.cluster.options
  while (hears() && state.electionElapsed < electionTicks - 1) node.tick()
  // With the last tick it might stand for election itself.
  if (hears()) state.electionElapsed = Math.max(state.electionElapsed, electionTicks)
}

/** Only `who` asks for votes, and only from these nodes. */
function exchangeVotes(c: RaftStage, who: string, voters: readonly string[]): void {
  const id = c.idOf(who)
  for (;;) {
    const vote = c.flying.find(({ message }) => /Vote/.test(message.type))
    if (vote === undefined) return
    const asked = vote.from === id && voters.some((voter) => c.idOf(voter) === vote.to)
    const answered = vote.to === id && vote.message.type.endsWith('Reply')
    if (asked || answered) c.deliver(vote)
    else c.cluster.remove(vote)
  }
}
