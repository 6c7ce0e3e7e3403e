/** Reads what is left of the key-value store in a Raft member's directory. It changes nothing there. */
import { closeSync, openSync, readFileSync, readSync } from 'node:fs'
import { join } from 'node:path'
import { AssertionError } from '../../base/assert.js'
import { systemCode } from '../../base/error-code.js'
import { finish } from '../../base/steps.js'
import type { Entry } from '../../consensus/contract.js'
import { DEFAULT_OPTIONS, raft, type WalRecord } from '../../consensus/raft/index.js'
import { firstMissing } from '../../consensus/raft/log.js'
import { SalvagedStore, type SalvageReport } from '../../machine/backup/salvage.js'
import { FrameReader } from '../../machine/frames.js'
import { SessionMachine } from '../../machine/machine.js'
import type { PageFile, StoredPages } from '../../machine/pages/files.js'
import { SnapshotError } from '../../machine/state-machine.js'
import { decodePageList, pageFileName, QUARANTINE_SUFFIXES } from '../../wal/page-files.js'
import {
  PIECE_BYTES,
  SNAPSHOT_HEADER_BYTES,
  snapshotIndex,
  snapshotName,
} from '../../wal/snapshot-file.js'
import { namesIn, pathExists } from '../host/small-file.js'

export interface SalvageResult extends SalvageReport {
  readonly store: SalvagedStore
  /** The index of the last log entry that the salvaged store includes. */
  readonly index: number
}

/** The error codes that mean a file is lost. Others, such as missing permissions, are thrown. */
const LOST: ReadonlySet<unknown> = new Set(['ENOENT', 'EIO'])

/**
 * Tries each snapshot in the folder with the log after it, and also the log alone. Returns the
 * newest state that has any keys, preferring the most complete one. Returns null if there is none.
 */
export function salvage(folder: string, records: readonly WalRecord[]): SalvageResult | null {
  const indices = namesIn(folder).flatMap((name) => snapshotIndex(name) ?? [])
  let best: SalvageResult | null = null
  for (const index of [...indices.sort((a, b) => b - a), 0]) {
    const entries = entriesAfter(index, records)
    if (best !== null && index + entries.length < best.index + (hasNoLosses(best) ? 1 : 0)) continue
    const found = salvageFrom(folder, index, entries)
    if (found === null || found.savedKeys === 0) continue
    const isBetter = best === null || found.index > best.index || found.savedKeys > best.savedKeys
    if (isBetter || hasNoLosses(found)) best = found
  }
  return best
}

export function hasNoLosses({ lost, uncertain }: SalvageReport): boolean {
  return lost.length + uncertain.length === 0
}

/**
 * Returns the log entries after `index`, up to the first missing entry. Includes uncommitted
 * entries, as a single node would commit them all.
 */
function entriesAfter(index: number, records: readonly WalRecord[]): readonly Entry[] {
  const self = { id: '', seed: 1, incarnation: 1 }
  try {
    const older = raft.withoutSnapshots(records, index + 1)
    const { log } = raft.recover(older, self, DEFAULT_OPTIONS).core.state
    const entries = log.entries.filter((one) => one.index > index && one.index < firstMissing(log))
    return entries[0]?.index === index + 1 ? entries : []
  } catch (error) {
    // The log does not reach back to this snapshot.
    if (error instanceof AssertionError) return []
    throw error
  }
}

function salvageFrom(
  folder: string,
  index: number,
  entries: readonly Entry[],
): SalvageResult | null {
  const store = new SalvagedStore()
  const machine = new SessionMachine(store)
  try {
    if (index > 0) restore(machine, folder, index)
  } catch (error) {
    if (error instanceof SnapshotError || LOST.has(systemCode(error))) return null
    throw error
  }
  if (machine.appliedIndex !== index) return null
  for (const entry of entries) machine.applyEntry(entry)
  return { store, index: machine.appliedIndex, ...store.losses() }
}

/**
 * Loads a snapshot into `machine`. Ignores the file's header and checksum table, since the content
 * and each page have their own checksums.
 */
function restore(machine: SessionMachine, folder: string, index: number): void {
  const rest = readFileSync(join(folder, snapshotName(index))).subarray(SNAPSHOT_HEADER_BYTES)
  const content = rest.subarray(0, rest.length - 4 * Math.ceil(rest.length / (PIECE_BYTES + 4)))
  const { files = [], length = 0 } = decodePageList(content) ?? {}
  // Read to the end first: the checksum comes last, and nothing before it can be trusted.
  for (const frames = new FrameReader([content.subarray(length)]); frames.next() !== null;);
  const stored = files.length === 0 ? undefined : openPages(folder, files)
  try {
    finish(machine.restoreInSteps([content.subarray(length)], stored))
  } finally {
    stored?.close()
  }
}

function openPages(folder: string, files: readonly PageFile[]): StoredPages {
  const open = new Map<PageFile, number>()
  for (const file of files) {
    const own = join(folder, pageFileName(file))
    const path = [own, ...QUARANTINE_SUFFIXES.map((why) => `${own}.${why}`)].find((one) =>
      pathExists(one),
    )
    const fd = unlessLost(() => openSync(path ?? own, 'r'))
    if (fd !== null) open.set(file, fd)
  }
  const readNow: StoredPages['readNow'] = (file, at, length) => {
    const fd = open.get(file)
    if (fd === undefined) return null
    const bytes = new Uint8Array(length)
    const count = unlessLost(() => readSync(fd, bytes, 0, length, SNAPSHOT_HEADER_BYTES + at))
    return count === length ? bytes : null
  }
  const close = (): void => {
    for (const fd of open.values()) closeSync(fd)
  }
  // A salvaged store reads nothing ahead, and counts corrupted pages itself.
  return { files, readNow, close, read: () => {}, damaged: () => {} }
}

function unlessLost<T>(act: () => T): T | null {
  try {
    return act()
  } catch (error) {
    if (LOST.has(systemCode(error))) return null
    throw error
  }
}
