/**
 * The identity of a data directory and the peer incarnations (`Start`) that it has recorded, both
 * durable before the node communicates. Applies the production rules for detecting old copies, and
 * checks them against what really happened.
 */
import type { Configuration, Member } from '../../consensus/contract.js'
import { type Formation, newFormation, onHello } from '../../consensus/formation/formation.js'
import {
  compareStartup,
  KnownStartups,
  type StartupRecord,
} from '../../consensus/formation/member-starts.js'
import { applyMemberChange } from '../../consensus/member-change.js'
import { check } from '../checkers/violation.js'

/** What a peer reports in a handshake. */
export interface Handshake {
  readonly member: Member
  /** The newest configuration in the peer's log. */
  readonly configuration: Configuration
  readonly met: readonly StartupRecord[]
  /** By uid: the true number of the latest start that the peer has seen. Only checks use it. */
  readonly lives: ReadonlyMap<string, number>
}

export interface IdentityCopy {
  readonly uid: string
  readonly starts: number
  readonly life: number
}

export class Identity {
  readonly #self: Member
  readonly #members: readonly Member[]
  readonly #weakQuorum: number
  readonly #met = new KnownStartups()
  readonly #lives = new Map<string, number>()
  #starts = 0
  #life = 0
  #start: StartupRecord | null = null
  /** The startup record that the node presents while its disk is replaced, otherwise null. */
  #impostor: StartupRecord | null = null
  /** The bootstrap state of the node while it runs on an empty disk, otherwise null. */
  #formation: Formation | null = null

  /** `weakQuorum` is the smallest number of peers that includes a correct one (f+1). */
  constructor(
    self: Member,
    { members, weakQuorum }: { readonly members: readonly Member[]; readonly weakQuorum: number },
  ) {
    this.#self = self
    this.#members = members
    this.#weakQuorum = weakQuorum
  }

  get start(): StartupRecord | null {
    return this.#start
  }

  get life(): number {
    return this.#life
  }

  /** Records a new incarnation of the node, before it communicates. */
  begin(incarnation: number): void {
    this.#life++
    this.#starts++
    const { id, uid } = this.#self
    this.#start = { id, uid, number: this.#starts, incarnation }
  }

  copy(): IdentityCopy {
    return { uid: this.#self.uid, starts: this.#starts, life: this.#life }
  }

  /** Replaces the disk by an empty one or an earlier copy. */
  exchange(copy: IdentityCopy | null, incarnation: number): void {
    const { id, uid } = this.#self
    const own = copy?.uid ?? `${uid}-wiped`
    this.#impostor = { id, uid: own, number: (copy?.starts ?? 0) + 1, incarnation }
    const ids = this.#members.map((member) => member.id)
    const forms = copy === null && ids.includes(id)
    this.#formation = forms ? newFormation({ id, uid: own }, ids, this.#weakQuorum) : null
  }

  putBack(): void {
    this.#impostor = null
    this.#formation = null
  }

  /** Records a peer's incarnation on contact, and checks that it is not taken for an old copy. */
  recordStartOf(peer: Identity): void {
    const { start } = peer
    if (start === null || this.#met.of(start.id) === start) return
    this.#lives.set(start.uid, Math.max(this.#lives.get(start.uid) ?? 0, peer.life))
    const verdict = this.#met.meet(start)
    check(
      verdict !== 'older',
      'identity',
      () =>
        `${this.#self.id} takes start ${start.number} of ${start.id} for an old copy, and it is none`,
    )
  }

  /** Whether this node has seen a start of the data directory that is later than the backup. */
  knowsLaterStart({ uid, life }: IdentityCopy): boolean {
    return (this.#lives.get(uid) ?? 0) > life
  }

  greeting(configuration: Configuration): Handshake {
    // Copy the state now, as the node may learn more while the handshake is in flight.
    return { member: this.#self, configuration, met: this.#met.all, lives: new Map(this.#lives) }
  }

  /** Returns why a greeting from a peer in a formed cluster rejects the replaced disk, or null. */
  refusalOf(greeting: Handshake, copy: IdentityCopy | null): string | null {
    const own = this.#impostor
    if (own === null) return null
    const { member, configuration, met, lives } = greeting
    const formation = this.#formation
    if (formation !== null) {
      const { members } = configuration
      const { type } = onHello(formation, member, { formed: true, members })
      // The node must refuse to start, unless too few peers agree on the member list so far.
      const lists = new Set([...formation.claims.values()].map((claim) => JSON.stringify(claim)))
      const isClear = formation.claims.size >= this.#weakQuorum && lists.size === 1
      const isExpected = type === 'Refuse' || (type === 'Wait' && !isClear)
      check(isExpected, 'identity', () => `${own.id} on an empty disk: ${type}`)
      return type === 'Refuse' ? 'its disk is empty, and the cluster formed with another one' : null
    }
    if (copy === null) {
      const join = { type: 'Join', id: own.id, uid: own.uid, name: '' } as const
      const joined = applyMemberChange(configuration, join, { newId: '', learnersMax: 0, now: 0 })
      return joined === 'joined-before' ? 'another directory has joined as this member' : null
    }
    const newest = met.find(({ id, uid }) => id === own.id && uid === own.uid)
    const isOld = newest !== undefined && compareStartup(own, newest) === 'older'
    const knowsLater = (lives.get(own.uid) ?? 0) > copy.life
    check(
      isOld || !knowsLater,
      'identity',
      () => `${member.id} met a later life of ${own.id}, and lets its old copy in`,
    )
    return isOld ? `it is an old copy: ${member.id} met start ${newest?.number}` : null
  }
}
