/** A simulated single-node application with `archive` and `restoreFrom`. Writes are numbered. */

import { present } from '../../../base/assert.js'
import { concat } from '../../../base/bytes.js'
import { utf8Decode, utf8Encode } from '../../../base/utf8.js'
import { Client } from '../../../client/client.js'
import { EtcdClient } from '../../../client/etcd/client.js'
import { clusterIdOf } from '../../../crypto/cluster-id.js'
import type { Problem } from '../../../gen/quorate/v1/quorate.js'
import type { MachineBackup } from '../../../machine/backup/own-machine.js'
import type { Store } from '../../../machine/kv/store.js'
import type { ObjectStore } from '../../../node/archive/objects.js'
import { type RebuiltState, rebuildState } from '../../../node/archive/restore.js'
import { findRestoreSource, retryIfPruned } from '../../../node/archive/sources.js'
import type { ArchiveConfig, RestoreConfig } from '../../../node/config.js'
import { type RestoreDestination, writeDirectoryFiles } from '../../../node/restore/data-dir.js'
import { restoreOf } from '../../../node/rules/archive.js'
import type { RawSettings } from '../../../node/rules/raw-settings.js'
import { openedBackup } from '../backups.js'
import { attempt, type Cluster, DATA_DIR } from '../cluster.js'
import { Journal } from '../journal.js'
import { type Member, PEER_PORT } from '../member.js'
import { BUCKET_URL, type SimBucket } from './bucket.js'
import { describeStore } from './state-history.js'

const NAME = 'n1'
const TOKEN = 'writers'
const TARGET: RestoreDestination = {
  dataDir: DATA_DIR,
  members: [NAME],
  owner: { clusterId: clusterIdOf(TOKEN, [NAME]), nodeId: NAME, protocol: 'raft' },
}

export type RestoreSettings = Pick<RawSettings, 'restoreAt' | 'restoreRevision'>

export interface InstanceSetup {
  readonly cluster: Cluster
  readonly bucket: SimBucket
  readonly archive: ArchiveConfig
  /** True if the application has a custom state machine, and so only full backups. */
  readonly isWhole: boolean
  /** Called after a restore with the writes that it recovered, or null for an empty archive. */
  restored(settings: RestoreSettings, writes: readonly number[] | null): Promise<void>
}

export class ArchivingInstance {
  readonly member: Member
  /** True once the restore into this instance's data directory has finished. */
  isFilled = false
  readonly #site: InstanceSetup

  constructor(site: InstanceSetup, n: number, settings: RestoreSettings) {
    const { cluster, bucket, archive } = site
    const initialCluster = [
      { name: NAME, address: { host: cluster.machineOf(n), port: PEER_PORT } },
    ]
    const member = cluster.newMember(n, [n], {
      name: NAME,
      clusterToken: TOKEN,
      initialCluster,
      archive,
      stateCheckMs: 0,
    })
    this.#site = site
    this.member = member
    const empty = member.disk.files.snapshotImage()
    member.mayEnd = true
    member.archiveOf = (process) => bucket.of(process)
    // Runs the production restore, except for its temporary files and final renames.
    member.prepare = async (process) => {
      if (this.isFilled) return
      member.disk.files.restoreImage(empty)
      const { restore } = restoreOf({ ...settings, restoreFrom: BUCKET_URL }, archive)
      const objects = bucket.of(process)
      const result = await retryIfPruned(objects, () => restoreIn(objects, present(restore)))
      await site.restored(settings, result && writeNumbersIn(result.state))
      if (result !== null)
        await writeDirectoryFiles(
          result.state,
          { ...TARGET, ...result.mark },
          DATA_DIR,
          member.disk,
          member.config.limits.segmentBytes,
        )
      this.isFilled = true
    }
  }

  get isUp(): boolean {
    return this.member.process !== null
  }

  get writes(): number[] {
    const { kv, machine } = present(this.member.node).replica
    return numbersIn(
      kv === null
        ? machine.hash()
        : describeStore(present(this.member.node?.data.archiver?.journal).store),
    )
  }

  get fork(): Problem | undefined {
    return this.member.node?.status.problems.list().find(({ kind }) => kind === 'archive-forked')
  }

  /** Resolves once the node is ready, or has exited. */
  async start(): Promise<void> {
    const { member } = this
    member.start()
    await this.#site.cluster.until(
      `${member.label} starts`,
      () => !this.isUp || member.node?.status.notReady() === null,
    )
  }

  async stop(): Promise<void> {
    this.member.stop()
    await this.#site.cluster.until(`${this.member.label} stops`, () => !this.isUp)
  }

  /** Runs the node once without the archive, makes these writes, and compacts its history. */
  async runAhead(writes: readonly number[]): Promise<void> {
    const { member } = this
    const { cluster } = this.#site
    const { config } = member
    const { archive: _, ...without } = config
    member.config = without
    await this.start()
    for (const n of writes) await this.write(n)
    const revision = member.node?.replica.kv?.revision
    if (revision !== undefined) {
      const client = new EtcdClient({ endpoints: [member.endpoint], dial: cluster.dialFrom('c1') })
      await attempt(() => client.compact(revision))
      client.close()
    }
    await this.stop()
    member.config = config
  }

  async write(n: number): Promise<void> {
    const { cluster, isWhole } = this.#site
    const { endpoint, label } = this.member
    const client = new Client({ endpoints: [endpoint], dial: cluster.dialFrom('c1') })
    const [text, options] = [`${n} needs 1`, { timeoutMs: 500 }]
    cluster.world.tell(() => `${label} gets write ${n}`)
    const result = await attempt<unknown>(() =>
      isWhole ? client.submit(utf8Encode(text), options) : client.put(text, '', options),
    )
    if (!(result instanceof Error)) cluster.history.operations.ok++
    client.close()
  }
}

export function newJournal(): Journal {
  return new Journal({ name: 'journal', version: 1 }, { advanced() {}, applied() {} })
}

/** Rebuilds a state from the archive, or returns null if it is empty. Throws NodeError. */
export async function restoreIn(
  objects: ObjectStore,
  from: Partial<RestoreConfig>,
): Promise<RebuiltState | null> {
  const source = await findRestoreSource(objects, from.wanted ?? {})
  if (source.type === 'Empty') return null
  const backup = openedBackup(await objects.get(source.backup.name, 0, source.backup.bytes))
  return rebuildState(source, backup, TARGET, { ...from, warn() {} })
}

export function writeNumbersIn(state: Store | MachineBackup): number[] {
  return numbersIn('chunks' in state ? utf8Decode(concat(state.chunks)) : describeStore(state))
}

function numbersIn(text: string): number[] {
  return [...text.matchAll(/(\d+) needs/g)].map(([, n]) => Number(n))
}
