/** The commands and the trace of PBFT scenarios. */

import { toHex } from '../../src/base/bytes.js'
import { latin1Encode } from '../../src/base/latin1.js'
import type { Request } from '../../src/consensus/contract.js'
import type { NodeId } from '../../src/consensus/ids.js'
import { hashedBytes } from '../../src/consensus/pbft/encoding.js'
import { DEFAULT_OPTIONS, type Message, type Pbft } from '../../src/consensus/pbft/index.js'
import type { Batch, Digest, Proposed } from '../../src/consensus/pbft/messages.js'
import type { PbftNote } from '../../src/consensus/pbft/notes.js'
import { fakeKeys } from '../../src/sim/fake-suite.js'
import {
  CLUSTER_ID,
  PbftCluster,
  type PbftEffect,
  type PbftFlight,
  signed,
  type TestReplica,
} from './pbft-cluster.js'
import {
  renderBatch,
  renderMessage,
  renderNote,
  renderRecords,
  renderRequests,
  renderState,
} from './pbft-scenario-render.js'
import { type Language, optionsIn, rerunIn, wholeNumber } from './scenario-script.js'
import { CoreStage, SHARED_COMMANDS } from './scenario-stage.js'

/** Returns the scenario with the trace that the code produces now. */
export function rerunPbft(text: string): string {
  return rerunIn(text, LANGUAGE)
}

/** Small limits, so that a scenario reaches checkpoints and timeouts; requests are proposed at once. */
const TUNING = {
  checkpointInterval: 2,
  windowIndices: 4,
  requestTicks: 10,
  viewChangeTicks: 10,
  statusTicks: 1_000,
  unpreparedIndices: 4,
}

/** The lines about one message, which goes to several replicas. */
interface Sent {
  readonly from: NodeId
  readonly message: Message
  /** The first of its lines, and the one after them. */
  readonly begin: number
  end: number
  readonly open: PbftFlight[]
  readonly lost: NodeId[]
}

class PbftStage extends CoreStage<Message, TestReplica> {
  declare readonly cluster: PbftCluster
  readonly #seqs = new Map<string, number>()
  readonly #names = new Map<Digest, string>()
  /** What each core has executed since its start. */
  readonly #machines = new WeakMap<Pbft, string[]>()
  readonly #said = new Map<string, Digest>()
  #last: Sent | null = null

  constructor(words: readonly string[]) {
    const options = { ...DEFAULT_OPTIONS, ...TUNING, ...optionsIn(words, DEFAULT_OPTIONS) }
    const ids = words.filter((word) => !word.includes('='))
    super(new PbftCluster(ids.length, options))
    this.cluster.isPrompt = true
    this.cluster.readsAll = true
    this.cluster.tickAll()
    this.cluster.onSent = (flight, isLost) => this.#sent(flight, isLost)
    this.cluster.onEffect = (replica, effect) => this.#tell(replica, effect)
    this.#name(null)
  }

  override describe({ core }: TestReplica): string {
    const machine = this.#machines.get(core) ?? []
    return `${renderState(core.state, this.nameOf)} machine=[${machine.join(' ')}]`
  }

  /** A name stands for one request, however often it is sent. */
  request(name: string): Request {
    const seq = this.#seqs.get(name) ?? this.#seqs.size + 1
    this.#seqs.set(name, seq)
    return { session: 1, seq, ackedThrough: 0, command: latin1Encode(name) }
  }

  /** The primary sends a batch for an index, signed with its own key, to some replicas only. */
  forge(
    replica: TestReplica,
    index: number,
    given: { names: readonly string[]; to: readonly NodeId[] },
  ): void {
    replica.honest = false
    const batch: Batch = {
      time: replica.now,
      requests: given.names.map((name) => this.request(name)),
    }
    const { view } = replica.core.state
    const digest = this.#name(batch)
    const proposed = signed<Proposed>({ type: 'Proposed', view, index, digest, sender: replica.id })
    const message: Message = { type: 'PrePrepare', proposed, batch }
    for (const to of given.to) this.cluster.launch(replica.id, to, message)
  }

  readonly nameOf = (digest: Digest): string => this.#names.get(digest) ?? 'unknown'

  #name(batch: Batch | null): Digest {
    const digest = toHex(fakeKeys('').digest(hashedBytes(CLUSTER_ID, batch)))
    this.#names.set(digest, renderBatch(batch))
    return digest
  }

  /** A message to several replicas is one line of the trace. */
  #sent(flight: PbftFlight, isLost: boolean): void {
    const { from, to, message } = flight
    if (message.type === 'PrePrepare') this.#name(message.batch)
    this.#checkSaid(from, message)
    const { length } = this.lines
    const last = this.#last
    const sent =
      last?.from === from && last.message === message && last.end === length
        ? last
        : { from, message, begin: length, end: length, open: [], lost: [] }
    this.#last = sent
    if (isLost) sent.lost.push(to)
    else sent.open.push(flight)
    const numbers = sent.open.map((one) => this.numberOf(one))
    this.lines.length = sent.begin
    const text = renderMessage(message, this.nameOf)
    if (sent.lost.length > 0) this.trace(`${from} -x ${sent.lost.join(' ')} ${text}`, true)
    if (sent.open.length > 0) {
      const range = numbers.length === 1 ? `#${numbers[0]}` : `#${numbers[0]}..${numbers.at(-1)}`
      this.trace(`${from} -> ${sent.open.map((one) => one.to).join(' ')} ${range} ${text}`, true)
    }
    sent.end = this.lines.length
  }

  #tell({ id, core, autoSync, unsynced }: TestReplica, effect: PbftEffect): void {
    const say = (text: string, chatter = false) => this.trace(`${id} ${text}`, chatter)
    switch (effect.type) {
      case 'Persist':
        if (!autoSync) say(`writes ${renderRecords(effect.records)}`, true)
        return
      case 'Send': {
        if (autoSync || effect.gate === 'none' || unsynced.length === 0) return
        const text = `holds for its disk: ${renderMessage(effect.message, this.nameOf)}`
        if (this.lines.at(-1) !== `${id} ${text}`) say(text, true)
        return
      }
      case 'Apply': {
        const machine = this.#machines.get(core) ?? []
        this.#machines.set(core, machine)
        for (const { index, requests } of effect.entries)
          for (const request of requests) {
            const name = renderRequests([request])
            const isKnown = machine.includes(name)
            if (!isKnown) machine.push(name)
            say(
              isKnown ? `finds ${name} at ${index} executed before` : `executes ${index}: ${name}`,
            )
          }
        return
      }
      case 'Note':
        return say(renderNote(effect.note as PbftNote))
      case 'Answer':
        return say(`answers: ${effect.outcome.type}`)
      default:
        return
    }
  }

  /** A correct replica never contradicts a statement that it sent, whatever it lost. */
  #checkSaid(from: NodeId, m: Message): void {
    if (!this.node(from).honest) return
    const slot =
      m.type === 'PrePrepare' ? m.proposed : m.type === 'Prepare' || m.type === 'Commit' ? m : null
    if (slot === null || slot.sender !== from) return
    const key = `${from} ${m.type} ${slot.view}/${slot.index}`
    const known = this.#said.get(key)
    if (known !== undefined && known !== slot.digest) throw new Error(`${key}: two things`)
    this.#said.set(key, slot.digest)
  }
}

type Command = (c: PbftStage, args: readonly string[]) => void

const COMMANDS: { readonly [name: string]: Command } = {
  ...SHARED_COMMANDS,
  /** The replica's timeout expires: it has waited too long for a request, or for a view. */
  impatient(c, [who]) {
    for (const replica of c.some(who)) {
      const { state } = replica.core
      const { view, options } = state
      for (let ticks = 0; state.view === view; ticks++) {
        if (ticks > 4 * options.viewChangeTicksMax) throw new Error(`${who} waits for nothing`)
        replica.wait()
      }
    }
  },
  /** Sends its Status to the others, as it does at intervals. */
  status(c, [who]) {
    for (const replica of c.some(who)) {
      const { state } = replica.core
      state.statusElapsed = state.options.statusTicks
      replica.tick()
    }
  },
  crash(c, [who = '']) {
    SHARED_COMMANDS.crash(c, [who, 'losing-unsynced'])
  },
  rot(c, [who]) {
    const replica = c.node(who)
    if (replica.isUp) throw new Error(`${who} runs`)
    replica.rewrite([...replica.records, { type: 'Lost' }])
    c.trace(`${who} has a damaged disk`)
  },

  // Clients and faulty replicas.
  ask(c, [who, ...names]) {
    const requests = names.map((name) => c.request(name))
    for (const replica of c.some(who)) replica.step({ type: 'Propose', requests })
  },
  forge(c, [who, index, names = '', to, ...whom]) {
    if (to !== 'to') throw new Error('forge WHO INDEX NAMES to WHOM')
    c.forge(c.node(who), wholeNumber(index), { names: names.split('+'), to: whom })
  },
}

const LANGUAGE: Language<PbftStage> = { open: (words) => new PbftStage(words), commands: COMMANDS }
