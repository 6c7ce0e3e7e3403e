/** Checks that no archived write is lost unless an operator undid it. Takes no simulated time. */

import type { ObjectStore } from '../../../node/archive/objects.js'
import { forgetBranch } from '../../../node/archive/retention.js'
import { type Lineage, listArchive } from '../../../node/archive/survey.js'
import { check, Violation } from '../../../sim/checkers/violation.js'
import { bucketSnapshot, type SimBucket } from './bucket.js'
import { restoreIn, writeNumbersIn } from './instance.js'

/** A history in the archive, as `snapshot list` shows it, and the writes in its newest state. */
export interface ListedLineage extends Lineage {
  readonly writes: readonly number[]
}

export class ArchiveAuditor {
  hasUndone = false
  readonly #bucket: SimBucket
  readonly #archived = new Set<number>()
  readonly #mayBeUndone = new Set<number>()
  /** Caches the writes of each restored state, keyed by the objects that produce it. */
  readonly #states = new Map<string, readonly number[]>()
  /** The branch ids of the last fork on which `snapshot forget` was tested. */
  #tried = ''

  constructor(bucket: SimBucket) {
    this.#bucket = bucket
  }

  /** Records a requested rollback to these writes. All other archived writes may disappear. */
  async undoesTo(writes: readonly number[]): Promise<void> {
    await this.audit()
    for (const n of this.#archived) if (!writes.includes(n)) this.#mayBeUndone.add(n)
  }

  /** Records that the operator deletes all lineages except this one. */
  keepsOnly({ writes }: ListedLineage): void {
    for (const n of this.#archived) if (!writes.includes(n)) this.#archived.delete(n)
  }

  async audit(): Promise<ListedLineage[]> {
    const shown = await this.#shownIn(bucketSnapshot(this.#bucket.objects))
    const kept = new Set(shown.flatMap(({ writes }) => writes))
    for (const n of this.#archived) {
      if (kept.has(n)) continue
      check(
        this.#mayBeUndone.delete(n),
        'stays-archived',
        () => `write ${n} has left the newest state unasked`,
      )
      this.#archived.delete(n)
      this.hasUndone = true
    }
    for (const n of kept) this.#archived.add(n)
    if (shown.length > 1 && idsOf(shown) !== this.#tried) await this.#forgetEach(shown)
    return shown
  }

  async #forgetEach(shown: readonly ListedLineage[]): Promise<void> {
    this.#tried = idsOf(shown)
    for (const { branch } of shown) {
      const objects = bucketSnapshot(this.#bucket.objects)
      await forgetBranch(objects, branch.id).catch(refused)
      const left = idsOf(await this.#shownIn(objects))
      const others = idsOf(shown.filter((one) => one.branch !== branch))
      check(
        left === others,
        'listed-branch',
        () => `without ${branch.id}, ${left} is left of ${others}`,
      )
    }
  }

  async #shownIn(objects: ObjectStore): Promise<ListedLineage[]> {
    const shown: ListedLineage[] = []
    const { lineages } = await listArchive(objects)
    for (const lineage of lineages) {
      const key = [lineage.head.name, lineage.backups.at(-1)?.name, idsOf(lineages)].join()
      let writes = this.#states.get(key)
      if (writes === undefined) {
        const result = await restoreIn(objects, { wanted: { branch: lineage.branch.id } }).catch(
          refused,
        )
        writes = result === null ? [] : writeNumbersIn(result.state)
        this.#states.set(key, writes)
      }
      shown.push({ ...lineage, writes })
    }
    return shown
  }
}

function idsOf(lineages: readonly Lineage[]): string {
  return lineages
    .map(({ branch }) => branch.id)
    .sort()
    .join()
}

function refused({ message }: Error): never {
  throw new Violation('listed-branch', message)
}
