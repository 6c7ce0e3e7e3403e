/** A leader's surveys, and how an idle one finds out with few requests that it needs another. */
import { BACKUPS, BRANCHES } from './names.js'
import { all, type Objects } from './objects.js'
import { piecesOf, type Survey, survey } from './survey.js'

export class Lookout {
  last: Survey | null = null
  /** The last point of a branch whose writer may still run. Its next piece would be a fork. */
  rival: { readonly id: string; readonly sequence: number } | null = null
  /** A new branch may get its first point, and the writer before it one more, a moment later. */
  #hasNewBranch = false
  #looks = 0
  readonly #objects: Objects

  constructor(objects: Objects) {
    this.#objects = objects
  }

  /** `own`: the branch with the leader's newest point. */
  async survey(isComplete: boolean, own?: string): Promise<Survey> {
    const { last } = this
    const known = [own, this.rival?.id, ...(last?.lines ?? []).map(({ branch }) => branch.id)]
    const found = await survey(this.#objects, isComplete ? undefined : known)
    const before = new Set((last ?? found).branches.map(({ id }) => id))
    this.#hasNewBranch = found.branches.some(({ id }) => !before.has(id))
    this.last = found
    return found
  }

  /** Whether the archive may differ from the last survey. `backup`: the name of the newest. */
  async seesChange(backup: string): Promise<boolean> {
    const { last, rival } = this
    if (last === null || this.#hasNewBranch) return true
    const after = backup.slice(0, -1)
    const expected = last.names.filter((name) => name > after)
    if ((await this.#namesAfter(after)).join() !== expected.join()) return true
    if (rival === null || this.#looks++ % 2 === 1) return false
    const { value } = await piecesOf(this.#objects, rival.id, { few: 1 }).next()
    return value !== undefined && value.sequence > (last.heads.get(rival.id) ?? rival).sequence
  }

  /** Of backups and branches. A bucket needs one request for both, as no other folder begins like them. */
  async #namesAfter(after: string): Promise<string[]> {
    const objects = this.#objects
    const both = await objects.namesFrom?.('b', after)
    if (both !== undefined) return both.filter((name) => /^(backups|branches)\/[^/]+$/.test(name))
    const names: string[] = []
    for (const folder of [BACKUPS, BRANCHES])
      for (const { name } of await all(objects.list(folder))) names.push(`${folder}/${name}`)
    return names.filter((name) => name > after)
  }
}
