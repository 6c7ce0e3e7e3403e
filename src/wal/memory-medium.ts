/**
 * One simulated file: its current content, its durable content, and the unsynced writes. A power
 * loss keeps a random part of those writes.
 */
import { chance, nextInt, type RandomState } from '../base/random.js'

export interface Write {
  readonly at: number
  readonly bytes: Uint8Array
}

export interface SimulatedFile {
  /** The content that survives a crash. */
  synced: Uint8Array
  /** The content as read now. */
  current: Uint8Array
  unsynced: Write[]
  /** Sectors that cannot be read until they are written again. */
  readonly unreadable: Set<number>
}

/** A torn write ends at a sector boundary or inside a sector. */
export const SECTOR_BYTES = 512

export function newSimulatedFile(bytes: Uint8Array): SimulatedFile {
  return { synced: bytes.slice(), current: bytes.slice(), unsynced: [], unreadable: new Set() }
}

export function writeTo(medium: SimulatedFile, write: Write): void {
  medium.current = place(medium.current, write)
  medium.unsynced.push(write)
  if (medium.unreadable.size === 0) return
  for (const sector of sectorsOf(write.at, write.bytes.length)) medium.unreadable.delete(sector)
}

/** Makes the first `count` writes durable. */
export function sync(medium: SimulatedFile, count: number): void {
  for (const write of medium.unsynced.splice(0, count)) medium.synced = place(medium.synced, write)
}

/**
 * Marks writes as synced without making them durable, as a failed fsync does. They can still be
 * read, like data in the page cache, but no later sync writes them.
 */
export function loseUnsyncedWrites(medium: SimulatedFile, count: number): void {
  medium.unsynced.splice(0, count)
}

export function isReadable(medium: SimulatedFile, at: number, length: number): boolean {
  if (medium.unreadable.size === 0) return true
  return sectorsOf(at, length).every((sector) => !medium.unreadable.has(sector))
}

export function sectorsOf(at: number, length: number): number[] {
  const out: number[] = []
  for (let i = Math.floor(at / SECTOR_BYTES); i * SECTOR_BYTES < at + length; i++) out.push(i)
  return out
}

/** Changes bytes in place, in the durable and the readable content. */
export function alter(
  medium: SimulatedFile,
  at: number,
  change: (bytes: Uint8Array) => void,
): void {
  change(medium.synced.subarray(Math.min(at, medium.synced.length)))
  change(medium.current.subarray(Math.min(at, medium.current.length)))
}

/**
 * Applies a power loss. Either a prefix of the unsynced bytes survives or, since a cache writes its
 * pages in any order, each sector independently keeps a prefix of its writes.
 */
export function applyPowerLoss(medium: SimulatedFile, random: RandomState): void {
  const before = medium.synced
  let content: Uint8Array
  if (chance(random, 0.5)) content = upToAByte(before, medium.unsynced, random)
  else content = sectorBySector(before, medium.unsynced, random)
  medium.synced = content
  medium.current = content.slice()
  medium.unsynced = []
}

function place(content: Uint8Array, write: Write): Uint8Array {
  const end = write.at + write.bytes.length
  let target = content
  if (end > content.length) {
    target = new Uint8Array(end)
    target.set(content)
  }
  target.set(write.bytes, write.at)
  return target
}

function upToAByte(before: Uint8Array, writes: readonly Write[], random: RandomState): Uint8Array {
  let content: Uint8Array = before.slice()
  const whole = nextInt(random, 0, writes.length)
  for (const write of writes.slice(0, whole)) content = place(content, write)
  const torn = writes[whole]
  if (torn === undefined) return content
  const length = nextInt(random, 0, torn.bytes.length)
  return place(content, { at: torn.at, bytes: torn.bytes.slice(0, length) })
}

function sectorBySector(
  before: Uint8Array,
  writes: readonly Write[],
  random: RandomState,
): Uint8Array {
  let content: Uint8Array = before.slice()
  /** By sector: how many of the unsynced writes, counted from the first, reached the disk. */
  const seen = new Map<number, number>()
  for (const [i, write] of writes.entries()) {
    let from = 0
    while (from < write.bytes.length) {
      const sector = Math.floor((write.at + from) / SECTOR_BYTES)
      const to = Math.min(write.bytes.length, (sector + 1) * SECTOR_BYTES - write.at)
      let count = seen.get(sector)
      if (count === undefined) {
        count = nextInt(random, 0, writes.length)
        seen.set(sector, count)
      }
      if (i < count)
        content = place(content, { at: write.at + from, bytes: write.bytes.slice(from, to) })
      from = to
    }
  }
  return content
}
