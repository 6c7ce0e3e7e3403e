/** A node's backups: an etcd db file for the key-value store, or a custom machine's snapshot. */

import { exportMachine } from '../../machine/backup/own-machine.js'
import { ConfirmedBackups } from '../../server/confirmed-backups.js'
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

/**
 * Creates the service for backups that f+1 replicas confirm, with an injectable fault that corrupts
 * them. Returns null unless this is a PBFT key-value replica.
 */
export function confirmedBackupsOf(node: Node, backups: Backups): ConfirmedBackups | null {
  const { voice, byzantine } = node.protocol
  const { kv } = node.replica
  if (voice === undefined || kv === null) return null
  let isFaulty = false
  let acted = 0
  const set = (isOn: boolean): void => {
    isFaulty = isOn
  }
  byzantine.add({ kind: 'wrong-backups', isOn: false, set, acted: () => acted })
  const lie = (piece: Uint8Array): Uint8Array => {
    if (!isFaulty) return piece
    acted++
    return piece.map((byte, at) => (at === piece.length - 1 ? byte ^ 1 : byte))
  }
  return new ConfirmedBackups({ replica: node.name, voice, kv, backups, lie })
}
