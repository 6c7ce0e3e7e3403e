import { BoltReader } from '../../../src/machine/backup/bolt-reader.js'
import { exportStore } from '../../../src/machine/backup/export.js'
import { importStore } from '../../../src/machine/backup/import.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { SnapshotView } from '../../../src/machine/kv/snapshot.js'
import type { Store } from '../../../src/machine/kv/store.js'

/** Returns the whole file; `between` runs before and after each step. */
export function backupOf(machine: KvMachine, between = (): void => {}): Uint8Array {
  const store = machine.freeze()
  const blobs: Uint8Array[] = []
  let bytes = 0
  between()
  for (const step of exportStore(store, { clusterId: 'c1', appliedIndex: 7, term: 2 })) {
    if (typeof step === 'number') bytes = step
    else if (step !== null) blobs.push(step.slice())
    between()
  }
  store.close()
  const file = Buffer.concat(blobs)
  if (file.length !== bytes) throw new Error(`${bytes} bytes were announced, ${file.length} came`)
  return new Uint8Array(file)
}

export function readerOf(bytes: Uint8Array): BoltReader {
  return new BoltReader({
    bytes: bytes.length,
    read: (at, length) => bytes.subarray(at, at + length),
  })
}

/** The machine of a node that starts from the store. */
export function machineOf(store: Store): KvMachine {
  const machine = new KvMachine()
  machine.restore(new SnapshotView(store, () => {}))
  return machine
}

export function restored(
  bytes: Uint8Array,
  options?: Parameters<typeof importStore>[1],
): KvMachine {
  return machineOf(importStore(readerOf(bytes), options))
}
