/**
 * Moves a replica's snapshots between the state machine, the peers and the disk. Nothing else in a
 * running replica knows how they are stored.
 */
import { SnapshotFiles, type SnapshotFilesSetup } from './snapshots/files.js'
import { IncomingSnapshots } from './snapshots/incoming.js'
import { OutgoingSnapshots } from './snapshots/outgoing.js'
import { SNAPSHOT_LIMITS, type SnapshotLimits, type SnapshotOwner } from './snapshots/setup.js'
import { SnapshotWriter } from './snapshots/writer.js'

interface SnapshotsSetup extends SnapshotFilesSetup {
  readonly owner: SnapshotOwner
  readonly limits?: SnapshotLimits | undefined
}

export class Snapshots {
  readonly files: SnapshotFiles
  readonly writer: SnapshotWriter
  readonly outgoing: OutgoingSnapshots
  readonly incoming: IncomingSnapshots

  constructor(setup: SnapshotsSetup) {
    const { clock, log, events, owner, limits = SNAPSHOT_LIMITS } = setup
    const shared = { clock, log, events, owner, limits }
    this.files = new SnapshotFiles(setup)
    this.writer = new SnapshotWriter(this.files, shared)
    this.outgoing = new OutgoingSnapshots(this.files)
    this.incoming = new IncomingSnapshots(this.files, shared)
  }
}
