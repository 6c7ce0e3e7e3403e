/** Bugs in the log and snapshots on disk. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'chain-of-records-not-checked': {
    file: 'wal/survey.ts',
    find: "if (this.chain !== 'any' && found.previousSum !== this.chain) {",
    replace: "if (this.chain !== 'any' && found.previousSum < 0) {",
    why: 'A record is not compared with the checksum of the previous one, so a missing or outdated record goes unnoticed.',
    caughtBy: {
      test: {
        file: 'wal/recovery.test.ts',
        title: 'rejects a record of an earlier log at its old position, and what was after it',
      },
    },
  },
  'damage-taken-for-a-torn-write': {
    file: 'wal/damage.ts',
    find: 'if (header.durableBatch >= batch || header.allBeforeDurable)',
    replace: 'if (header.durableBatch < 0)',
    why: 'A flipped bit in the middle of the log counts as an unfinished write, so everything after it is silently cut off (NATS 2.12.1).',
    caughtBy: { mode: 'raft' },
  },
  'damage-without-a-shape-passed-over': {
    file: 'wal/heal.ts',
    find: "stretchOf(lost.error, shape === null ? 'hopeless' : 'lost')",
    replace: "stretchOf(lost.error, 'lost')",
    why: 'A log with damage that no later record describes is accepted instead of rejected, so lost entries go unnoticed.',
    caughtBy: {
      test: {
        file: 'wal/healing.test.ts',
        title:
          'with intact records after the damage, but none that describes what is lost, is rejected',
      },
    },
  },
  'durable-batch-not-recorded': {
    file: 'wal/wal.ts',
    find: `durableBatch: this.#coveredBatch,
      allBeforeDurable,`,
    replace: `durableBatch: 0,
      allBeforeDurable: false,`,
    why: 'Records do not say how much was on disk before them, so damage in the middle of the log looks like an unfinished write and is cut off.',
    caughtBy: { mode: 'raft' },
  },
  'goes-on-after-a-failed-sync': {
    file: 'wal/writer.ts',
    find: `      if (error !== null) this.#fail(error)
      else next()
    }
  }

  /**
   * Stops the writer`,
    replace: `      next()
    }
  }

  /**
   * Stops the writer`,
    why: 'A node continues after a failed write or sync, and acknowledges data that is lost.',
    caughtBy: { mode: 'raft' },
  },
  'hash-of-segments-not-checked': {
    file: 'wal/survey.ts',
    find: 'const isSolid = hashed === true && !hasBreak',
    replace: 'const isSolid = !hasBreak',
    why: 'The hash of a segment is not checked, so another complete segment in its place is accepted.',
    caughtBy: {
      test: {
        file: 'wal/healing.test.ts',
        title: 'that contains a whole segment of an earlier log does not trust it',
      },
    },
  },
  'lost-stretch-left-out': {
    file: 'wal/heal.ts',
    find: `        items.push({ kind: 'lost', shape: shape.payload })
`,
    replace: '',
    why: 'Recovery does not report lost records in the middle of the log, so the node continues with a gap.',
    caughtBy: { mode: 'raft' },
  },
  'old-segment-not-synced': {
    file: 'wal/writer.ts',
    find: `    this.#sync(old, () =>
      this.#takeSpare(rotation.capacity`,
    replace: `    ;((next: () => void) => next())(() =>
      this.#takeSpare(rotation.capacity`,
    why: 'A new segment is begun before the end of the previous one is on disk, so a power loss can leave a gap in the log.',
    caughtBy: {
      test: {
        file: 'wal/crash.test.ts',
        title:
          'loses nothing that was synced, restores nothing that was removed, and never looks like damage',
      },
    },
  },
  'received-snapshot-not-verified': {
    file: 'wal/snapshot-store.ts',
    find: 'expected === null || (expected.digest === written.digest && expected.bytes === written.bytes)',
    replace: 'expected === null || written.bytes >= 0',
    why: 'A received snapshot is not compared with the announced digest, so any content is accepted.',
    caughtBy: {
      mode: 'raft',
      rare: true,
      test: { file: 'wal/snapshots.test.ts', title: 'differs from the announced one' },
    },
  },
  'record-believed-at-another-place': {
    file: 'wal/record.ts',
    find: 'return crc32c(out, seed, at, at + SUM_AT)',
    replace: 'return crc32c(out, salt === seed ? 1 : 0, at, at + SUM_AT)',
    why: 'The checksum of a record does not include its position, so a misdirected write is accepted as valid (TigerBeetle 2711 and 2506).',
    caughtBy: { mode: 'raft' },
  },
  'record-headers-not-checksummed': {
    file: 'wal/record.ts',
    find: `  if (headerSum(segment, offset, place) !== sum) return null
`,
    replace: '',
    why: 'The header of a record is not verified, so a damaged length is accepted.',
    caughtBy: { mode: 'raft' },
  },
  'record-vouches-for-unsynced-ones': {
    file: 'wal/wal.ts',
    find: 'durableBatch: this.#coveredBatch,',
    replace: 'durableBatch: this.#appendedBatch,',
    why: 'A record claims that the previous one is on disk before it is, so an ordinary power loss looks like corruption.',
    caughtBy: {
      test: { file: 'wal/crash.test.ts', title: 'loses nothing that was synced, restores nothing' },
    },
  },
  'records-not-checksummed': {
    file: 'wal/record.ts',
    find: 'return crc32c(payload) === header.payloadSum ? payload : null',
    replace: 'return payload',
    why: 'The checksum of a record is not verified, so damaged data is read as valid.',
    caughtBy: { mode: 'raft' },
  },
  'replay-goes-on-behind-a-torn-record': {
    file: 'wal/survey.ts',
    find: `      if (verdict.type === 'torn') this.cut = verdict.cut
      if (verdict.type !== 'damaged') return null
      if (this.#isDispensable(region)) return this.#skip(region, verdict.error)
      this.#gap(segment, verdict.error, found)`,
    replace: `      if (verdict.type === 'end') return null
      if (verdict.type === 'damaged') this.#gap(segment, verdict.error, found)
      else this.chain = 'any'`,
    why: 'Recovery returns records after an unfinished one, which leaves a gap in the log.',
    caughtBy: { mode: 'raft' },
  },
  'restart-does-not-sync': {
    file: 'wal/open.ts',
    find: `    if (unwritten !== null) done(unwritten, null)
    else file.datasync(done)
`,
    replace: `    done(unwritten, null)
`,
    why: 'A restarted node treats the log that it reads as durable without a sync, although the last process may have ended before its own.',
    caughtBy: {
      mode: 'raft',
      rare: true,
      test: { file: 'wal/crash.test.ts', title: 'loses nothing that a start has read' },
    },
  },
  'restart-trusts-the-cache': {
    file: 'wal/open.ts',
    find: 'writeAll(file, from, concat([bytes.subarray(from, last.end), closing]), (unwritten) => {',
    replace: 'writeAll(file, last.end, closing, (unwritten) => {',
    why: 'A start after a failed sync relies on cached pages, which its own sync does not write again, so a power loss removes them (PostgreSQL, 2018).',
    caughtBy: { mode: 'raft' },
  },
  'segment-name-not-synced': {
    file: 'wal/segments.ts',
    find: 'then(syncNames))',
    replace: 'then(() => done(bytes)))',
    why: 'A new segment is written before its name is on disk, so a power loss removes synced entries (etcd 6368).',
    caughtBy: { mode: 'raft' },
  },
  'segments-go-with-the-vote': {
    file: 'wal/retention.ts',
    find: 'if (last === undefined || last.number > this.#stateDurableIn) return',
    replace: 'if (last === undefined) return',
    why: "A segment is deleted before a later State record is on disk, so a power loss removes the node's vote.",
    caughtBy: {
      test: {
        file: 'wal/release.test.ts',
        title:
          'keeps the old segment until the State record of the next one is on disk, not only its header',
      },
    },
  },
  'snapshot-file-not-verified': {
    file: 'wal/snapshot-reader.ts',
    find: 'if (bytes.length !== length || pieceSum(bytes, number) !== this.#sums[number]) {',
    replace: 'if (bytes.length !== length) {',
    why: 'The checksums of a snapshot file are not verified when it is read, so a damaged one is sent to a peer.',
    caughtBy: {
      test: {
        file: 'wal/snapshots.test.ts',
        title: 'is rejected by name with any flipped bit or truncated anywhere, whole or in parts',
      },
    },
  },
  'snapshot-name-not-synced': {
    file: 'wal/snapshot-store.ts',
    find: 'fs.syncDirectory(dir, (lost) => done(lost, lost === null ? written : null))',
    replace: 'done(null, written)',
    why: 'The log is deleted before the name of the snapshot that replaces it is on disk, so a power loss removes both.',
    caughtBy: {
      test: {
        file: 'wal/snapshots.test.ts',
        title: 'is complete or absent after a power loss at any call',
      },
    },
  },
  'snapshot-not-synced': {
    file: 'wal/snapshot-store.ts',
    find: 'this.#file.datasync(then(() => this.#readBack(table, then(close))))',
    replace: 'this.#readBack(table, then(close))',
    why: 'A snapshot gets its final name before its content is on disk, so a power loss leaves an incomplete file.',
    caughtBy: { mode: 'raft' },
  },
  'sync-reports-the-newest-batch': {
    file: 'wal/wal.ts',
    find: 'for (const sync of syncs) sync.done(sync.batch)',
    replace: 'for (const sync of syncs) sync.done(this.#appendedBatch)',
    why: 'A completed sync confirms batches that were appended while it ran, which may not be on disk.',
    caughtBy: { mode: 'raft' },
  },
  'torn-tail-left-on-disk': {
    file: 'wal/open.ts',
    find: `  if (cut === null) return done(null, null)
`,
    replace: `  if (cut === null || cut.bytes > 0) return done(null, null)
`,
    why: 'An unfinished write at the end of the log is skipped, but not erased, so it later looks like damage or brings old records back.',
    caughtBy: {
      test: {
        file: 'wal/recovery.test.ts',
        title:
          'is cut, zeroed and synced before any record is returned, and the log continues after it',
      },
    },
  },
  'torn-write-taken-for-damage': {
    file: 'wal/damage.ts',
    find: 'if (endsRecord(bytes, end) && !hasHole(bytes, offset, end))',
    replace: 'if (endsRecord(bytes, end))',
    why: 'The unfinished write of an ordinary power loss is rejected as corruption, and the node does not start.',
    caughtBy: { mode: 'raft' },
  },
  'unlinks-share-a-sync': {
    file: 'wal/retention.ts',
    find: 'fs.syncDirectory(dir, (lost) => this.#removed(lost))',
    replace: 'this.#removed(null)',
    why: 'Two segments are deleted without a sync in between, so a power loss can restore the older one and leave a gap.',
    caughtBy: { mode: 'raft' },
  },
  'unvouched-records-believed': {
    file: 'wal/heal.ts',
    find: "const isSound = after?.type !== 'clash' && (before === null || isProvedDurable(group))",
    replace: 'const isSound = groups.length > 0',
    why: 'After damage every intact record is accepted, also an old one that a lost write left in its place.',
    caughtBy: {
      test: {
        file: 'wal/healing.test.ts',
        title:
          'that contains a record of an earlier log does not trust anything that may belong to it',
      },
    },
  },
}
