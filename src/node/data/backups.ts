/** A node's backups: the key-value store as a file of etcd, and any other machine as its snapshot. */
import { exportMachine } from '../../machine/backup/own-machine.js'
import { type BackupSteps, Backups, storeBackup } from '../../server/etcd/backups.js'
import type { Node } from '../node.js'

export function backupsOf({ replica, members, communicator }: Node): Backups {
  const backups = new Backups(function* (): BackupSteps {
    const { clusterId } = members
    const { kv, machine, term } = replica
    if (kv !== null)
      return yield* storeBackup(kv, { clusterId, appliedIndex: replica.appliedIndex(), term })
    while (replica.running !== null && !machine.isBetweenEntries) yield null
    if (replica.running === null) throw new Error(replica.why)
    return yield* exportMachine(machine, clusterId)
  })
  backups.record.onEnd = () => communicator.announce()
  return backups
}
