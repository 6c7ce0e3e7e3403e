/** Casts maintenance votes, signed with a PBFT replica's key (consensus/maintenance-vote.ts). */
import { randomInt } from 'node:crypto'
import { present } from '../../base/assert.js'
import { type Subject, signVote } from '../../consensus/maintenance-vote.js'
import { epochOf } from '../../consensus/pbft/quorum.js'
import { type Ballot, ballotOf, lacksSpace } from '../../machine/tally.js'
import type { Votes } from '../../server/etcd/backend.js'
import type { Node } from '../node.js'

const NONCE_MAX = 2 ** 47

export class MaintenanceVoter implements Votes {
  readonly #node: Node
  /**
   * The last vote on each subject. A retry reuses its seq, because a vote that has timed out is
   * still queued in the core and must not be duplicated.
   */
  readonly #last = new Map<Subject, { readonly value: number; readonly seq: number }>()
  #isRecounting = false

  constructor(node: Node) {
    this.#node = node
  }

  get areEnabled(): boolean {
    const { protocol, replica } = this.#node
    return protocol.voice !== undefined && replica.features.has('maintenanceVotes')
  }

  get asksForAlarm(): boolean {
    return this.areEnabled && lacksSpace(this.#ballot)
  }

  async askForAlarm(isWanted: boolean): Promise<void> {
    if (isWanted !== this.asksForAlarm) await this.cast('space', this.#ballot.space + 1)
  }

  async cast(subject: Subject, value: number): Promise<void> {
    if (value <= this.#ballot[subject]) return
    const last = this.#last.get(subject)
    const seq = last?.value === value ? last.seq : randomInt(1, NONCE_MAX)
    this.#last.set(subject, { value, seq })
    await this.#submit(subject, value, seq, this.#node.requests.commandTimeoutMs)
  }

  /** Commits an empty vote, which advances the log and requests no maintenance. */
  abstain(timeoutMs: number): Promise<void> {
    return this.#submit('space', 0, randomInt(1, NONCE_MAX), timeoutMs)
  }

  /**
   * Triggers a recount of the votes after a membership change, as an alarm may depend on the vote
   * of a removed replica.
   */
  recount(): void {
    const { replica, requests } = this.#node
    const { ballots, epoch } = replica.machine.tally
    if (ballots.size === 0 || epoch >= epochOf(replica.term) || this.#isRecounting) return
    this.#isRecounting = true
    void this.abstain(requests.commandTimeoutMs).then(() => {
      this.#isRecounting = false
    })
  }

  get #ballot(): Ballot {
    const { replica, protocol } = this.#node
    return ballotOf(replica.machine.tally, present(protocol.voice).signer.publicKey)
  }

  async #submit(subject: Subject, value: number, seq: number, timeoutMs: number): Promise<void> {
    const { protocol, replica, requests } = this.#node
    const voice = present(protocol.voice)
    const epoch = epochOf(replica.term)
    // Skip the vote while a new replica replays epochs in which its key was not valid yet.
    if (!voice.isValidIn(epoch)) return
    const request = signVote(voice, { subject, value, epoch }, seq)
    await new Promise((done) => requests.submit(request, timeoutMs, done, { forward: true }))
  }
}
