/** Reads and writes the file in which a PBFT change collects its signatures. Throws CliError. */
import { z } from 'zod'
import { toHex } from '../base/bytes.js'
import { messageOf } from '../base/error-code.js'
import {
  ADMIN_CHANGE_BYTES_MAX,
  ADMIN_COMMANDS_MAX,
  type AdminChange,
  decodeAdminChange,
  encodeAdminChange,
} from '../consensus/admin-change.js'
import type { ClusterKeys } from '../crypto/cluster-file.js'
import {
  formatPendingKeyChange,
  type PendingKeyChange,
  parsePendingKeyChange,
  SignaturesJson,
  signaturesFromJson,
  signaturesToJson,
} from '../crypto/key-change-file.js'
import { replaceFileSync } from '../node/host/small-file.js'
import { readTextFile } from '../os/text-file.js'
import { CliError, EXIT, usageError } from './errors.js'
import { encodeAdminCommands, joinWords, splitWords, type Words } from './parse/admin-command.js'

const FILE_MODE = 0o644

/**
 * The schema of a file that changes users or roles. It is strict, so that no file is also valid as
 * a change of the replicas.
 */
const AdminJson = z.strictObject({
  cluster: z.string(),
  epoch: z.int().min(0),
  number: z.int().min(1),
  replaceUsers: z.boolean(),
  commands: z.array(z.string()),
  signatures: SignaturesJson,
  replicas: z.record(z.string(), z.string()),
})

export interface PendingAdmin extends Omit<PendingKeyChange, 'change'> {
  readonly change: AdminChange
  /** The text from which the change's commands were encoded. */
  readonly lines: readonly Words[]
}

export type ChangeFile = PendingKeyChange | PendingAdmin

/** Returns the cluster id and replica keys, which tell signers of a change file who may sign. */
export function signersOf({ clusterId, replicas }: ClusterKeys): Omit<PendingKeyChange, 'change'> {
  const keys = replicas.map(({ name, publicKey }) => [name, toHex(publicKey)])
  return { clusterId, replicas: Object.fromEntries(keys) }
}

export function adminChangeOf(
  lines: readonly Words[],
  rest: Omit<AdminChange, 'commands' | 'features'>,
): AdminChange {
  const change = { ...rest, ...encodeAdminCommands(lines) }
  if (decodeAdminChange(encodeAdminChange({ ...change, signatures: [] })) !== null) return change
  throw usageError(
    `a change is limited to ${ADMIN_COMMANDS_MAX} commands and ${ADMIN_CHANGE_BYTES_MAX / 1024} KiB: split it`,
  )
}

export function readChangeFile(file: string): ChangeFile {
  let text: string
  try {
    text = readTextFile(file)
  } catch (error) {
    throw usageError(`${file} cannot be read: ${messageOf(error)}`)
  }
  const pending = parsePendingKeyChange(text) ?? parseAdmin(text)
  if (pending !== null) return pending
  throw usageError(
    `${file} is not a change file: create one with quorate member propose, replace, add or remove`,
  )
}

export function writeChangeFile(file: string, pending: ChangeFile): void {
  try {
    replaceFileSync(
      file,
      'lines' in pending ? adminText(pending) : formatPendingKeyChange(pending),
      FILE_MODE,
    )
  } catch (error) {
    throw new CliError(EXIT.generic, `${file} cannot be written: ${messageOf(error)}`)
  }
}

function parseAdmin(text: string): PendingAdmin | null {
  let json: z.infer<typeof AdminJson>
  try {
    json = AdminJson.parse(JSON.parse(text))
  } catch {
    return null
  }
  const { cluster: clusterId, epoch, number, replaceUsers: replacesUsers, replicas } = json
  const lines = json.commands.map(splitWords)
  const signatures = signaturesFromJson(json.signatures)
  const change = adminChangeOf(lines, { epoch, number, replacesUsers, signatures })
  return { change, lines, clusterId, replicas }
}

function adminText({ change, lines, clusterId, replicas }: PendingAdmin): string {
  const json: z.infer<typeof AdminJson> = {
    cluster: clusterId,
    epoch: change.epoch,
    number: change.number,
    replaceUsers: change.replacesUsers,
    commands: lines.map(joinWords),
    signatures: signaturesToJson(change.signatures),
    replicas,
  }
  return `${JSON.stringify(json, null, 2)}\n`
}
