/**
 * The `lock` file of a data directory, which only the directory's owner can read. It names the
 * process that holds the directory, and tells other local processes how to reach its node.
 *
 * Its lines are the process id, the host, an Offer as JSON or nothing, and a Claim as JSON.
 * Releases up to 0.4.0 have the first two, and those up to 0.6.0 the first three.
 */
import { readFileSync, statSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { systemCode } from '../base/error-code.js'

export const HOLDER_FILE = 'lock'
/**
 * The holder also listens on this socket once a process in another container creates WANTED_FILE.
 * It is not the default, because `fs.cp` and other tools refuse to copy a directory with a socket.
 */
export const SOCKET_FILE = 'node.sock'
export const WANTED_FILE = 'node.sock.wanted'
/** An application refreshes this file while it waits for a CLI command to release the directory. */
export const RECALL_FILE = 'lock.wanted'
/** The limit of macOS. Linux has 107. */
export const SOCKET_PATH_BYTES_MAX = 103
export const SECRET_CHARS = 32

export interface Offer {
  /** The directory's device and inode, so that a copied lock file does not lead to this node. */
  readonly directory: string
  /** Absent while the node starts or stops. */
  readonly socket?: Socket | undefined
  /** Why the node serves no socket yet, or none in the directory. */
  readonly obstacle?: string | undefined
  /** Why this new member is not ready yet. */
  readonly joining?: string | undefined
  /** The holder is a CLI command, which releases the directory when RECALL_FILE appears. */
  readonly isBorrowed?: true | undefined
  /** The holder's format for read batches (node/shared/batch-codec.ts). Absent in 0.5.0. */
  readonly batchFormat?: number | undefined
  /** A digest of each option of the node. */
  readonly options?: Readonly<Record<string, string>> | undefined
}

export type OwnOffer = Omit<Offer, 'directory'>

/** An address and two secrets. Any user can dial or rebind it, so both sides authenticate. */
export interface Socket {
  readonly address: string
  /** A client sends this first. */
  readonly question: string
  /** The holder replies with this. */
  readonly answer: string
}

/** Identifies one acquisition of the directory's lock (node/directory/holder-file.ts). */
export interface Claim {
  readonly token: string
  /** The directory's device and inode, as in an Offer. */
  readonly directory: string
  /** Linux's boot id, which all containers of a machine share. Empty on other systems. */
  readonly bootId: string
}

export interface HolderRecord extends Holder {
  readonly host: string
  readonly claim: Claim | null
}

export interface Holder {
  /** Such as `process 12 on web-2`. In a container the host is the container's name. */
  readonly name: string
  /** Null if the holder does not share the directory. */
  readonly offer: Offer | null
}

/** Reads the lock file, which may be a killed process's. Null if missing. Throws fs errors. */
export function readHolder(dataDir: string): Holder | null {
  try {
    const record = parseHolder(readFileSync(join(dataDir, HOLDER_FILE), 'utf8'))
    if (record === null) return null
    const { name, offer } = record
    return { name, offer: offer?.directory === directoryIdOf(dataDir) ? offer : null }
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return null
    throw error
  }
}

/** Returns null for an empty file. The offer may belong to another directory. */
export function parseHolder(text: string): HolderRecord | null {
  const [pid = '', host = '', offer = '', claim = ''] = text.split('\n')
  if (pid === '') return null
  const where = host === '' || host === hostname() ? '' : ` on ${host}`
  return { name: `process ${pid}${where}`, host, offer: jsonOf(offer), claim: jsonOf(claim) }
}

/** Returns the content of the file for this process. */
export function holderText(claim: Claim, offer?: OwnOffer): string {
  const shared = offer === undefined ? '' : JSON.stringify({ directory: claim.directory, ...offer })
  return `${process.pid}\n${hostname()}\n${shared}\n${JSON.stringify(claim)}\n`
}

export function directoryIdOf(dataDir: string): string {
  const { dev, ino } = statSync(dataDir, { bigint: true })
  return `${dev}-${ino}`
}

function jsonOf<T>(json: string): T | null {
  try {
    return JSON.parse(json)
  } catch {
    return null
  }
}
