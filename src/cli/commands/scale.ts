/** `scale`: sets the members that a cluster with auto-join should have. */
import { setTimeout as sleep } from 'node:timers/promises'
import { ClientError } from '../../client/errors.js'
import { CliError, complain, EXIT, lineOf, usageError } from '../errors.js'
import { note, print } from '../output.js'
import { type ClientFlags, withClient, withMember } from '../session.js'

const PAUSE_MS = 500
const PASSING: readonly ClientError['kind'][] = ['NoLeader', 'Unavailable', 'Indeterminate']

interface ScaleFlags extends ClientFlags {
  readonly from?: string
  readonly ifDeployed?: boolean
  readonly growOnly?: boolean
}

export async function scale(given: readonly string[], flags: ScaleFlags): Promise<void> {
  if (flags.ifDeployed === true && !flags.from)
    return print('No members are deployed yet, so nothing was changed.')
  const names = namesIn(given)
  const isUnchanged =
    namesIn([flags.from ?? ''])
      .sort()
      .join() === names.toSorted().join()
  try {
    await scaleTo(names, flags)
  } catch (error) {
    // Do not fail a deployment that keeps the members: it may be repairing a cluster that is down.
    if (!isUnchanged || !(error instanceof ClientError)) throw error
    complain(lineOf(error))
    note('The members stay the same, so this does not count as a failure.')
  }
}

function namesIn(lists: readonly string[]): string[] {
  return lists.flatMap((one) => one.split(',')).flatMap((one) => one.trim() || [])
}

async function scaleTo(names: readonly string[], flags: ScaleFlags): Promise<void> {
  const text = names.join()
  const isSize = /^[\d.+-]*$/.test(text)
  if (isSize && !/^[1-9]\d{0,8}$/.test(text))
    throw usageError(`expected a member count of at least 1, or member names, got "${text}"`)
  if (flags.growOnly === true) {
    if (isSize) throw usageError('--grow-only needs the names of the members, not their number')
    await requireAllStay(names, flags)
  }
  const { wanted, missing } = await withClient(flags, (client) =>
    untilDone(
      (timeoutMs) => client.scale(isSize ? Number(text) : names, { timeoutMs }),
      flags.commandTimeout,
    ),
  )
  print(`Wanted members: ${wanted.join(', ')}`)
  if (missing.length > 0) print(`These join as soon as they run: ${missing.join(', ')}`)
  if (wanted.length % 2 === 0)
    note(`${wanted.length} members survive no more failures than ${wanted.length - 1}`)
}

async function requireAllStay(names: readonly string[], flags: ClientFlags): Promise<void> {
  const { members } = await withMember(flags, (client) =>
    untilDone(
      (timeoutMs) => client.memberList({ linearizable: true, timeoutMs }),
      flags.commandTimeout,
    ),
  )
  const leaving = members.map(({ name }) => name).filter((name) => !names.includes(name))
  if (leaving.length === 0) return
  throw new CliError(
    EXIT.generic,
    `this would remove ${leaving.join(', ')}. To shrink the cluster, first run: quorate scale ${names.join()}`,
  )
}

/** Retries an idempotent call, since a job may run while the nodes are still starting. */
async function untilDone<T>(
  call: (timeoutMs: number) => Promise<T>,
  timeoutMs: number,
): Promise<T> {
  for (const until = performance.now() + timeoutMs; ; await sleep(PAUSE_MS))
    try {
      return await call(Math.max(1, until - performance.now()))
    } catch (error) {
      const mayPass = error instanceof ClientError && PASSING.includes(error.kind)
      if (!mayPass || performance.now() + 2 * PAUSE_MS >= until) throw error
    }
}
