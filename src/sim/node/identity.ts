/**
 * The identity of a data directory and the peer starts it has recorded, both durable before the
 * node communicates. Uses the production rules and checks them against the actual starts.
 */
import type { Configuration, Member } from '../../consensus/contract.js'
import { type Formation, newFormation, onHello } from '../../consensus/formation/formation.js'
import { judgeStart, type Start, StartsMet } from '../../consensus/formation/member-starts.js'
import { changed } from '../../consensus/member-change.js'
import { check } from '../checkers/violation.js'

/** What a peer reports in a handshake. */
export interface Greeting {
  readonly member: Member
  /** The newest configuration in the peer's log. */
  readonly configuration: Configuration
  readonly met: readonly Start[]
  /** The last start that the peer has heard of, by uid. Known only to the simulator. */
  readonly lives: ReadonlyMap<string, number>
}

export interface IdentityCopy {
  readonly uid: string
  readonly starts: number
  readonly life: number
}

export class Identity {
  readonly #self: Member
  /** The initial members. */
  readonly #members: readonly Member[]
  readonly #weakQuorum: number
  readonly #met = new StartsMet()
  readonly #lives = new Map<string, number>()
  #starts = 0
  #life = 0
  #start: Start | null = null
  /** The start of a replaced disk. Null: the node uses its own disk. */
  #impostor: Start | null = null
  /** What an empty disk learns about the cluster. */
  #formation: Formation | null = null

  /** `weakQuorum`: number of peers of which at least one is correct. */
  constructor(
    self: Member,
    { members, weakQuorum }: { readonly members: readonly Member[]; readonly weakQuorum: number },
  ) {
    this.#self = self
    this.#members = members
    this.#weakQuorum = weakQuorum
  }

  get start(): Start | null {
    return this.#start
  }

  get life(): number {
    return this.#life
  }

  /** Counts the start before the node communicates. */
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

  /** Remembers a peer's start when its stream has delivered something. */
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

  /** Whether it knows a later start of the directory than its copy. */
  knowsLaterStart({ uid, life }: IdentityCopy): boolean {
    return (this.#lives.get(uid) ?? 0) > life
  }

  greeting(configuration: Configuration): Greeting {
    // Copied now, as the node may learn more while the greeting is in flight.
    return { member: this.#self, configuration, met: this.#met.all, lives: new Map(this.#lives) }
  }

  /** Returns why a greeting from a peer in a formed cluster rejects the replaced disk, or null. */
  refusalOf(greeting: Greeting, copy: IdentityCopy | null): string | null {
    const own = this.#impostor
    if (own === null) return null
    const { member, configuration, met, lives } = greeting
    const formation = this.#formation
    if (formation !== null) {
      const { members } = configuration
      const { type } = onHello(formation, member, { formed: true, members })
      // Members may know different changes.
      const lists = new Set([...formation.claims.values()].map((claim) => JSON.stringify(claim)))
      const isClear = formation.claims.size >= this.#weakQuorum && lists.size === 1
      const isExpected = type === 'Refuse' || (type === 'Wait' && !isClear)
      check(isExpected, 'identity', () => `${own.id} on an empty disk: ${type}`)
      return type === 'Refuse' ? 'its disk is empty, and the cluster formed with another one' : null
    }
    if (copy === null) {
      const join = { type: 'Join', id: own.id, uid: own.uid, name: '' } as const
      const joined = changed(configuration, join, { newId: '', learnersMax: 0, now: 0 })
      return joined === 'joined-before' ? 'another directory has joined as this member' : null
    }
    const newest = met.find(({ id, uid }) => id === own.id && uid === own.uid)
    const isOld = newest !== undefined && judgeStart(own, newest) === 'older'
    const knowsLater = (lives.get(own.uid) ?? 0) > copy.life
    check(
      isOld || !knowsLater,
      'identity',
      () => `${member.id} met a later life of ${own.id}, and lets its old copy in`,
    )
    return isOld ? `it is an old copy: ${member.id} met start ${newest?.number}` : null
  }
}
