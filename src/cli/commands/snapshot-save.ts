/** `snapshot save`: writes a backup to a file, into a folder, or to stdout. */
import { resolve, sep } from 'node:path'
import { present } from '../../base/assert.js'
import type { ClientError } from '../../client/errors.js'
import { EtcdClient } from '../../client/etcd/client.js'
import { isUrl, locationOf, parentOf } from '../../node/archive/location.js'
import { isFolder, saveInFolder } from '../../node/restore/backup-folder.js'
import { checked, writeBackup } from '../../node/restore/write-backup.js'
import { CliError, complain, EXIT, exitCodeOf, lineOf, usageError } from '../errors.js'
import { print } from '../output.js'
import { type ClientFlags, endpointsOf, withMember } from '../session.js'

/** Throws ClientError if the next endpoint may be asked. */
type Save = (client: EtcdClient, endpoint: string) => Promise<void>

type SaveFlags = ClientFlags & { readonly keep?: number }

const REPORTED = { reports: true }

export async function save(path: string, flags: SaveFlags): Promise<void> {
  if (path === '-' && process.stdout.isTTY)
    throw usageError('stdout is a terminal: redirect it, or name a file')
  await withMember(flags, async (client) => {
    const source = await saveFromAny(client, path, flags).catch(async (error: unknown) => {
      await report(client, flags, { error: lineOf(error) })
      throw error
    })
    await report(client, flags, { source })
  })
}

/** Returns the endpoint that has given the backup. */
async function saveFromAny(client: EtcdClient, path: string, flags: SaveFlags): Promise<string> {
  const saveFrom = saverFor(path, flags.keep)
  const endpoints = endpointsOf(flags)
  for (let i = 0; ; i++) {
    const endpoint = present(endpoints[i])
    try {
      await saveFrom(client, endpoint)
      return endpoint
    } catch (error) {
      if (i === endpoints.length - 1 || !isClientError(error)) throw error
      complain(`${lineOf(error)}; asking ${endpoints[i + 1]}`)
    }
  }
}

/**
 * A member cannot see whether what it has sent was saved. All endpoints are told, since any may be
 * down. That changes no exit code: etcd and earlier releases do not know the call.
 */
async function report(
  client: EtcdClient,
  flags: SaveFlags,
  { error = '', source }: { readonly error?: string; readonly source?: string },
): Promise<void> {
  const options = { timeoutMs: Math.min(flags.commandTimeout, flags.dialTimeout) }
  await Promise.allSettled(
    endpointsOf(flags).map((endpoint) =>
      EtcdClient.reportBackup(client, endpoint, { error, isSource: endpoint === source }, options),
    ),
  )
}

function saverFor(path: string, keep: number | undefined): Save {
  if (isUrl(path)) return toBucket(path, keep)
  if (path !== '-' && isFolder(path)) return toFolder(path, keep)
  if (keep !== undefined) throw usageError(`--keep needs a folder, and there is none at ${path}`)
  if (path.endsWith('/') || path.endsWith(sep)) throw usageError(`there is no folder ${path}`)
  return path === '-' ? toStdout : toFile(path)
}

/**
 * After a linearizable read the member has every acknowledged write. One that is cut off would give the
 * same old state night after night.
 */
async function requireCurrent(client: EtcdClient, endpoint: string): Promise<void> {
  await client.ping(endpoint).catch((error: unknown) => {
    const isDenied = isClientError(error) && error.kind === 'NotPermitted'
    const why = isDenied
      ? 'gives backups only to a user with the role root'
      : 'has not confirmed that its state is current'
    complain(`${endpoint} ${why}`)
    throw error
  })
}

function toBucket(url: string, keep: number | undefined): Save {
  const location = locationOf(url, 'the place to save to')
  if (location.type === 'Folder') return saverFor(location.url, keep)
  const object = /^[^?]*\/(\?|$)/.test(url) ? null : parentOf(location)
  if (object !== null && keep !== undefined)
    throw usageError(`--keep needs a folder: end ${location.url} with a slash`)
  return async (client, endpoint) => {
    const { saveInBucket } = await import('../../node/archive/save.js')
    if (object === null) await requireCurrent(client, endpoint)
    const pieces = () => checked(client.snapshot(endpoint, REPORTED), endpoint)
    const options = { name: object?.[1], keep, warn: complain }
    const saved = await saveInBucket(object?.[0] ?? location, pieces, options)
    if (object !== null) await warnWithoutLeader(client, endpoint)
    print(`Snapshot saved at ${saved}`)
  }
}

function toFolder(folder: string, keep: number | undefined): Save {
  return async (client, endpoint) => {
    await requireCurrent(client, endpoint)
    const options = { keep, warn: complain }
    const file = await saveInFolder(folder, endpoint, client.snapshot(endpoint, REPORTED), options)
    print(`Snapshot saved at ${file}`)
  }
}

function toFile(file: string): Save {
  return async (client, endpoint) => {
    await writeBackup(resolve(file), endpoint, client.snapshot(endpoint, REPORTED))
    await warnWithoutLeader(client, endpoint)
    print(`Snapshot saved at ${file}`)
  }
}

async function toStdout(client: EtcdClient, endpoint: string): Promise<void> {
  // Other commands end with 0 when their reader leaves. Here a failed write has to be an error.
  process.stdout.removeAllListeners('error').on('error', () => {
    process.exitCode = EXIT.disk
  })
  let hasBegun = false
  try {
    for await (const piece of checked(client.snapshot(endpoint, REPORTED), endpoint)) {
      hasBegun = true
      const failure = await new Promise((done) => process.stdout.write(piece, done))
      if (failure) throw new CliError(EXIT.disk, `stdout cannot be written: ${lineOf(failure)}`)
    }
  } catch (error) {
    if (!hasBegun) throw error
    // Another member's bytes must not follow these.
    throw new CliError(exitCodeOf(error), `the backup is incomplete: ${lineOf(error)}`)
  }
  await warnWithoutLeader(client, endpoint)
}

async function warnWithoutLeader(client: EtcdClient, endpoint: string): Promise<void> {
  const hasNone = await client.status(endpoint).then(
    ({ leader }) => leader === '0',
    (error: unknown) => isClientError(error) && error.kind === 'NoLeader',
  )
  if (hasNone) complain(`${endpoint} has no leader, so the backup may lack acknowledged writes`)
}

function isClientError(error: unknown): error is ClientError {
  return error instanceof Error && error.name === 'ClientError'
}
