/**
 * The `lock` file of a data directory, which only the directory's owner can read. It names the
 * process that holds the directory, and tells other local processes how to reach its node.
 *
 * Its lines are the process id, the host, an Offer as JSON or nothing, and a Claim as JSON.
 * Older files have only the first two or three.
 */
import { readFileSync, statSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { systemCode } from '../base/error-code.js'

export const HOLDER_FILE = 'lock'
/**
 * The directory's lock holder also listens on this socket once a process in another container
 * creates WANTED_FILE. It is not the default, because `fs.cp` and other tools refuse to copy a
 * directory with a socket.
 */
export const SOCKET_FILE = 'node.sock'
export const WANTED_FILE = 'node.sock.wanted'
/** An application refreshes this file while it waits for a CLI command to release the directory. */
export const RECALL_FILE = 'lock.wanted'
/** The maximum length of a Unix socket path on macOS. Linux allows 107. */
export const SOCKET_PATH_BYTES_MAX = 103
export const SECRET_CHARS = 32

export interface SharingInfo {
  /** The directory's device and inode, so that a copied lock file does not lead to this node. */
  readonly directory: string
  /** How to connect to the node. Absent while the node starts or stops. */
  readonly socket?: HolderSocket | undefined
  /** Why the node has no socket yet, or cannot create SOCKET_FILE in the directory. */
  readonly obstacle?: string | undefined
  /** Why this new member is not ready yet. */
  readonly joining?: string | undefined
  /** Set if the holder is a CLI command, which releases the directory when RECALL_FILE appears. */
  readonly isBorrowed?: true | undefined
  /** The lock holder's format of read batches (node/shared/batch-codec.ts). */
  readonly batchFormat?: number | undefined
  /** A digest of each option of the node. */
  readonly options?: Readonly<Record<string, string>> | undefined
}

export type OwnSharingInfo = Omit<SharingInfo, 'directory'>

/**
 * The lock holder's socket address, and two secrets. Both sides authenticate, because any local
 * user can connect to the address or bind it.
 */
export interface HolderSocket {
  readonly address: string
  /** The secret that a client sends first. */
  readonly question: string
  /** The secret with which the lock holder replies. */
  readonly answer: string
}

/** Identifies one acquisition of the directory's lock (node/directory/holder-file.ts). */
export interface Claim {
  readonly token: string
  /** The data directory's device and inode. */
  readonly directory: string
  /** Linux's boot id, which all containers of a machine share. Empty on other systems. */
  readonly bootId: string
}

export interface HolderRecord extends Holder {
  readonly host: string
  readonly claim: Claim | null
}

export interface Holder {
  /** The holder's display name, e.g. `process 12 on web-2`. The host may be a container's name. */
  readonly name: string
  /** How to reach the lock holder's node. Null if it does not share the directory. */
  readonly offer: SharingInfo | null
}

/** Reads the lock file, which a killed process may have left. Null if missing. Throws fs errors. */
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

/** Parses a lock file, or returns null if it is empty. A copied one describes another directory. */
export function parseHolder(text: string): HolderRecord | null {
  const [pid = '', host = '', offer = '', claim = ''] = text.split('\n')
  if (pid === '') return null
  const where = host === '' || host === hostname() ? '' : ` on ${host}`
  return { name: `process ${pid}${where}`, host, offer: jsonOf(offer), claim: jsonOf(claim) }
}

/** Returns the content of the lock file that names this process as the holder. */
export function holderText(claim: Claim, offer?: OwnSharingInfo): string {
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
