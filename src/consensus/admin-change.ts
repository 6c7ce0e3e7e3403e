/**
 * An administrative change of a PBFT cluster: commands for users and roles, or finishing an
 * upgrade. A quorum (Q) of replicas signs it, so it needs no root user, and no root user can
 * prevent it.
 *
 * Replicas verify the signatures before they order it (ReplicaKeys.problem). Whether its epoch and
 * number are valid depends on its position in the log, so the state machine checks those
 * (machine/admin-changes.ts).
 */
import { equalBytes } from '../base/bytes.js'
import { Reader, Writer } from '../base/varint.js'
import type { Request } from './contract.js'
import { type KeyChangeSignature, readSignatures, writeSignatures } from './key-change.js'

export interface AdminChange {
  /** The epoch whose replicas sign the change, and in which it must be executed. */
  readonly epoch: number
  /** The sequence number of the administrative change, from 1. Each is executed at most once. */
  readonly number: number
  /** Whether the change first deletes all users and roles, and enables authentication. */
  readonly replacesUsers: boolean
  /** Encoded commands of the key-value store. */
  readonly commands: readonly Uint8Array[]
  /** The encoded features to enable, or empty. They may include features of a later release. */
  readonly features: Uint8Array
  readonly signatures: readonly KeyChangeSignature[]
}

export type UnsignedAdminChange = Omit<AdminChange, 'signatures'>

/** Maximum size of a change without signatures, enough for 400 users. A larger one is malformed. */
export const ADMIN_CHANGE_BYTES_MAX = 64 * 1024
export const ADMIN_COMMANDS_MAX = 1_024

/** The prefix of an admin change. Parsed as a key change, it gives an invalid name length. */
const MARK = Uint8Array.of(0, 0, 0x7f, 1)

export function adminChangeBytes(clusterId: string, change: UnsignedAdminChange): Uint8Array {
  const w = new Writer(512).text('quorate-pbft-admin-change-1').text(clusterId)
  return w.raw(encodeBody(change)).finish()
}

export function encodeAdminChange(change: AdminChange): Uint8Array {
  const w = new Writer(1_024).raw(MARK).chunk(encodeBody(change))
  writeSignatures(w, change.signatures)
  return w.finish()
}

/** Decodes an admin change, or returns null for any other command. Verifies no signature. */
export function decodeAdminChange(bytes: Uint8Array): AdminChange | null {
  if (!equalBytes(bytes.subarray(0, MARK.length), MARK)) return null
  const r = new Reader(bytes, MARK.length)
  const body = decodeBody(r.chunk())
  const signatures = readSignatures(r)
  return body !== null && r.ok && r.left === 0 ? { ...body, signatures } : null
}

export function adminChangeIn(request: Pick<Request, 'enables' | 'command'>): AdminChange | null {
  return request.enables === true ? decodeAdminChange(request.command) : null
}

function encodeBody(change: UnsignedAdminChange): Uint8Array {
  const { epoch, number, replacesUsers, commands, features } = change
  const w = new Writer(512).varint(epoch).varint(number).byte(Number(replacesUsers))
  w.chunk(features).varint(commands.length)
  for (const command of commands) w.chunk(command)
  return w.finish()
}

function decodeBody(bytes: Uint8Array): UnsignedAdminChange | null {
  if (bytes.length > ADMIN_CHANGE_BYTES_MAX) return null
  const r = new Reader(bytes)
  const [epoch, number, flag] = [r.varint(), r.varint(), r.byte()]
  const [features, count] = [r.chunk(), r.varint()]
  if (flag > 1 || count > ADMIN_COMMANDS_MAX) return null
  const commands = Array.from({ length: count }, () => r.chunk())
  if (!r.ok || r.left > 0) return null
  return { epoch, number, replacesUsers: flag === 1, commands, features }
}
