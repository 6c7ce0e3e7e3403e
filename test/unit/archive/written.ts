/** An archive that a test writes step by step. Revision n comes about at second n, and has sequence n. */
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { type ChangeBatch, Journal } from '../../../src/node/archive/journal.js'
import {
  type Branch,
  backupName,
  branchName,
  pieceName,
  type RestorePoint,
} from '../../../src/node/archive/names.js'
import type { ObjectStore } from '../../../src/node/archive/objects.js'
import { writePiece } from '../../../src/node/archive/piece.js'
import { chainTo, Replay, selectLineage } from '../../../src/node/archive/replay.js'
import { listArchive } from '../../../src/node/archive/survey.js'
import type { RestoreTarget } from '../../../src/node/config.js'
import { backupOf, readerOf } from '../backup/helpers.js'
import { speak } from '../machine/helpers.js'

/** Its methods return the name of the new object. `wrong` makes that name say something else. */
export class Written {
  readonly objects: Map<string, Uint8Array> = new Map()
  readonly store = speak(new KvMachine())
  /** Of the newest branch. */
  id = ''
  readonly #now = () => 1_000 * this.store.machine.revision
  readonly #journal = new Journal(this.store.machine, { now: this.#now, wall: this.#now }, 0)

  /** A new leader continues the last. */
  branch(digit: string, more: Partial<Branch> = {}): string {
    const { sequence, index, time, revision } = this.#point()
    const parent = this.id === '' ? null : { id: this.id, sequence, index }
    this.id = digit.repeat(12)
    const plain = { isWhole: false, isFork: false, members: ['00000000'] }
    const branch = { ...plain, id: this.id, time, since: index, sinceRevision: revision, parent }
    return this.#add(branchName({ ...branch, ...more }), [])
  }

  backup(wrong: Partial<RestorePoint> = {}): string {
    return this.#add(backupName(this.id, this.#point(wrong)), [backupOf(this.store.machine)])
  }

  /** Makes a revision, and writes its piece. */
  piece(
    { type = 'Exact', ...wrong }: Partial<RestorePoint & Pick<ChangeBatch, 'type'>> = {},
    change: () => unknown = () => this.store.put({ key: `k${this.#now()}` }),
  ): string {
    change()
    const { revision, time } = this.#point()
    const name = pieceName(this.id, this.#point(wrong))
    const batch = {
      type,
      time,
      revision,
      metadataChanges: [],
      compactRevision: -1,
    } as unknown as ChangeBatch
    return this.#add(name, writePiece(name, this.#journal, revision - 1, [batch]))
  }

  #point(wrong: Partial<RestorePoint> = {}): RestorePoint {
    const { revision, hash } = this.#journal.state
    return { revision, hash, sequence: revision, index: revision, time: this.#now(), ...wrong }
  }

  #add(name: string, chunks: Iterable<Uint8Array>): string {
    this.objects.set(name, Buffer.concat([...chunks]))
    return name
  }
}

/** Returns an archive with the branch `a`, and a backup of revision 1. */
export function begun(): Written {
  const archive = new Written()
  archive.branch('a')
  archive.backup()
  return archive
}

export async function restoredRevision(
  objects: ObjectStore,
  wanted: RestoreTarget = {},
): Promise<number> {
  const lineage = selectLineage(objects, await listArchive(objects), wanted.branch)
  const chain = await chainTo(objects, lineage, wanted)
  const backup = await objects.get(chain.backup.name, 0, chain.backup.bytes)
  const replay = new Replay(objects, chain, readerOf(backup))
  await replay.run(wanted)
  return replay.finish({ users: true, leasesRest: false }).revision
}
