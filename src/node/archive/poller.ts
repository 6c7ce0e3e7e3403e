/** Lists the archive's contents for a leader, and polls cheaply for changes while it is idle. */
import { BACKUPS, BRANCHES } from './names.js'
import { collect, type ObjectStore } from './objects.js'
import { type ArchiveListing, listArchive, piecesOf } from './survey.js'

export class ArchivePoller {
  last: ArchiveListing | null = null
  /**
   * The last restore point of the branch that this leader continues. If that branch's writer is
   * still running, its next upload forks the archive.
   */
  parentTip: { readonly id: string; readonly sequence: number } | null = null
  /**
   * True if the last listing found a new branch. That forces another listing, because the new
   * branch and its parent may both receive an upload soon afterwards.
   */
  #hasNewBranch = false
  #polls = 0
  readonly #objects: ObjectStore

  constructor(objects: ObjectStore) {
    this.#objects = objects
  }

  /** Lists the archive. `own` is the branch that has this store's newest restore point. */
  async survey(isComplete: boolean, own?: string): Promise<ArchiveListing> {
    const { last } = this
    const known = [
      own,
      this.parentTip?.id,
      ...(last?.lineages ?? []).map(({ branch }) => branch.id),
    ]
    const found = await listArchive(this.#objects, isComplete ? undefined : known)
    const before = new Set((last ?? found).branches.map(({ id }) => id))
    this.#hasNewBranch = found.branches.some(({ id }) => !before.has(id))
    this.last = found
    return found
  }

  /** True if the archive may have changed since its last listing. `backup` is the newest backup. */
  async seesChange(backup: string): Promise<boolean> {
    const { last, parentTip } = this
    if (last === null || this.#hasNewBranch) return true
    const after = backup.slice(0, -1)
    const expected = last.names.filter((name) => name > after)
    if ((await this.#namesAfter(after)).join() !== expected.join()) return true
    if (parentTip === null || this.#polls++ % 2 === 1) return false
    const { value } = await piecesOf(this.#objects, parentTip.id, { pageHint: 1 }).next()
    return (
      value !== undefined && value.sequence > (last.heads.get(parentTip.id) ?? parentTip).sequence
    )
  }

  /**
   * Lists the objects in `backups/` and `branches/`. In a bucket one request suffices, because no
   * other names begin with "b".
   */
  async #namesAfter(after: string): Promise<string[]> {
    const objects = this.#objects
    const both = await objects.namesFrom?.('b', after)
    if (both !== undefined) return both.filter((name) => /^(backups|branches)\/[^/]+$/.test(name))
    const names: string[] = []
    for (const folder of [BACKUPS, BRANCHES])
      for (const { name } of await collect(objects.list(folder))) names.push(`${folder}/${name}`)
    return names.filter((name) => name > after)
  }
}
