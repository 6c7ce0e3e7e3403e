/** Decides which history of an archive a leader continues, and what its branch records. It sends no request. */
import { createHash, randomBytes } from 'node:crypto'
import { assert, present } from '../../base/assert.js'
import type { Node } from '../node.js'
import type { Journal } from './journal.js'
import type { Branch, Point } from './names.js'
import { type Place, placeOf } from './place.js'
import { isKin, type Line, type Survey } from './survey.js'

const MEMBERS_MAX = 12

interface Source {
  readonly node: Node
  readonly journal: Journal | null
}

export class Ancestry {
  /** The ends of the archive's histories, as of the last survey. */
  lines: readonly Line[] = []
  /** The one that this store writes. Null: other stores have written all of them, if there are any. */
  ownLine: Line | null = null
  /** Whether it has begun beside histories that it could not continue. */
  isFork = false
  /** Whether it continues the point of a restore. */
  #isRestored = false
  /** How far it follows each earlier branch. */
  #ancestors = new Map<string, number>()
  #since = { since: 0, sinceRevision: 0 }
  #parent: Branch['parent'] = null
  #branch: Branch | null = null
  readonly #with: Source

  constructor(source: Source) {
    this.#with = source
  }

  /** The point that its branch follows. */
  get parent(): Branch['parent'] {
    return this.#parent
  }

  /** Null until `openBranch`. */
  get branch(): Branch | null {
    return this.#branch
  }

  /** Whether the archive has gone on without this store, which has no history of its own there. */
  get isOvertaken(): boolean {
    return this.lines.length > 0 && this.ownLine === null
  }

  /** Whether it continues a restore, and has peers that cannot know that. */
  get isRestoredWithPeers(): boolean {
    return this.#isRestored && membersOf(this.#with.node).length > 1
  }

  /** Call it when a quorum has confirmed this leader. Only the first call counts. */
  noteElected(): void {
    if (this.#since.since === 0) this.#markSince()
  }

  /** Whether a member of this cluster has written one of these lines. */
  hasKinIn(lines: readonly Line[]): boolean {
    const own = { members: membersOf(this.#with.node) }
    return lines.some(({ branch }) => isKin(branch, own))
  }

  /** Continues the line of this place. Without a place, it starts a new root. */
  begin(found: Survey, place: Place | null): void {
    assert(this.#branch === null && this.#parent === null, 'a leader chooses its parent once')
    this.observe(found, place?.line)
    this.isFork = this.isOvertaken
    if (place === null) return
    this.#claimSince(found, place)
    const { line, isOwn, hasHead, restored } = place
    assert(restored === undefined || !hasHead, 'an undo starts with a backup')
    const { sequence, index } = line.head
    this.#parent = { id: line.branch.id, sequence, index, restored }
    this.#ancestors = new Map(line.stretches.map((one) => [one.branch.id, one.sequence]))
    this.#isRestored = !isOwn
  }

  observe({ lines }: Survey, ownLine: Line | undefined): void {
    assert(ownLine === undefined || lines.includes(ownLine), "a leader's line is in its survey")
    this.lines = lines
    this.ownLine = ownLine ?? null
  }

  /** Returns the branch for the next point, and creates it if there is none. */
  openBranch(): Branch {
    this.#branch ??= this.#newBranch()
    return this.#branch
  }

  /** The next point gets a new branch. */
  closeBranch(): void {
    this.#markSince()
    this.#branch = null
  }

  /** The next branch follows this point of the current one. */
  follow(point: Point): void {
    this.#parent = { id: present(this.#branch, 'the branch of a point').id, ...point }
  }

  /** Beside a copy that is further in its log, its points would pass for those of a former leader. */
  forkFromCopy(head: Point | null): void {
    assert(this.isOvertaken, 'only an overtaken store leaves its line')
    const isNewRoot = this.#branch?.isFork === true && this.#branch.time > (head?.time ?? 0)
    if (isNewRoot || !this.hasKinIn(this.lines)) return
    this.isFork = true
    this.#parent = null
    this.#branch = null
  }

  lineIn(found: Survey): Line | undefined {
    return (
      found.lines.find(({ branch }) => branch.id === this.#branch?.id) ??
      this.placeIn(found)?.line ??
      // Its own points were deleted.
      found.lines.find(({ branch, head }) => head.sequence <= (this.#ancestors.get(branch.id) ?? 0))
    )
  }

  placeIn(found: Survey): Place | null {
    const { node, journal } = this.#with
    return placeOf(found, {
      members: membersOf(node),
      index: node.replica.appliedIndex(),
      mark: node.dataDir.identity,
      hasHad: (point) => journal?.hasHad(point) ?? null,
      through: isAlone(node) ? (id) => node.data.ownBranches.through(id) : undefined,
    })
  }

  /**
   * A member without peers claims all indices since its last branch, also those of starts that sent nothing.
   * So the range of a copy overlaps that of its original, however far it has run meanwhile.
   */
  #claimSince({ branches }: Survey, { isOwn, line }: Place): void {
    const { node } = this.#with
    if (!isAlone(node) || (isOwn && !line.branch.isRecorded)) return
    const { ownBranches } = node.data
    const last = branches.reduce((most, { id }) => Math.max(most, ownBranches.through(id)), 0)
    this.#since.since = Math.min(this.#since.since, last + 1)
  }

  #markSince(): void {
    const { replica } = this.#with.node
    this.#since = { since: replica.appliedIndex(), sinceRevision: replica.kv?.revision ?? 0 }
  }

  #newBranch(): Branch {
    const { node, journal } = this.#with
    const id = randomBytes(6).toString('hex')
    return {
      ...{ id, time: node.life.clock.wall(), members: membersOf(node) },
      ...{ isWhole: journal === null, ...this.#since, isFork: this.isFork, parent: this.#parent },
      isRecorded: isAlone(node) && node.data.ownBranches.add(id, this.#parent?.id),
    }
  }
}

/** Clusters with the same names have the same id, but their directories have random uids. */
function membersOf({ replica }: Node): string[] {
  const members = replica.core?.configuration.members ?? []
  return members.flatMap(({ uid }) => (uid === '' ? [] : digestOf(uid, 8))).slice(0, MEMBERS_MAX)
}

function isAlone(node: Node): boolean {
  return node.protocol.electsLeader && membersOf(node).length === 1
}

export function digestOf(text: string, digits: number): string {
  return createHash('sha256').update(text).digest('hex').slice(0, digits)
}
