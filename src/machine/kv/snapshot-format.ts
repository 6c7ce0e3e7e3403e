/** The kinds of chunks in a snapshot of the store. */
import { utf8Encode } from '../../base/utf8.js'

export const MAGIC = utf8Encode('QKV2')

/** First byte of a chunk. */
export const CHUNK = {
  HEADER: 1,
  BASE: 2,
  EVENTS: 3,
  LEASES: 4,
  ALARMS: 5,
  END: 6,
  /** Written only if users or roles ever existed. */
  USERS: 7,
  /** In a checkpoint, the tree roots and the page table replace BASE and EVENTS. */
  TREES: 8,
  PAGES: 9,
} as const

const { HEADER, TREES, PAGES, BASE, EVENTS, LEASES, ALARMS, USERS, END } = CHUNK

/** The order in which chunks occur. */
export const CHUNK_ORDER: readonly number[] = [
  HEADER,
  TREES,
  PAGES,
  BASE,
  EVENTS,
  LEASES,
  ALARMS,
  USERS,
  END,
]

export const FLAG_DELETED = 1
export const FLAG_LEASE = 2
