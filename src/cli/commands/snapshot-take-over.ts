/**
 * `snapshot take-over`: converts a stopped etcd member's directory into the first member of a
 * Quorate cluster. The other members are listed as added, so they join without data.
 */
import { statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { clusterIdOf } from '../../crypto/cluster-id.js'
import { AlarmType } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { alarmName } from '../../machine/kv/alarms.js'
import type { InitialMember } from '../../node/config.js'
import { shellQuote } from '../../node/directory/etcd-directory.js'
import { IDENTITY_FILE } from '../../node/directory/files.js'
import { urlsOf } from '../../node/directory/known.js'
import { setOwnFilesAside } from '../../node/directory/own-files.js'
import { pathExists } from '../../node/host/small-file.js'
import { checkTakeOver, writeRestored } from '../../node/restore/data-dir.js'
import {
  type EtcdData,
  findEtcdDirectory,
  readEtcdDirectory,
} from '../../node/restore/etcd-member.js'
import type { EtcdMember } from '../../node/restore/etcd-membership.js'
import type { SeededCluster } from '../../node/restore/growing.js'
import { dataRefused } from '../../replica/errors.js'
import { complain, usageError } from '../errors.js'
import { print } from '../output.js'
import { parseInitialCluster } from '../parse/urls.js'
import { warnIfNotServed } from '../serve/directory.js'
import { settingOf, valuesOf } from '../serve/values.js'
import { gatherSettings } from '../serve/written.js'

interface TakeOverFlags {
  readonly walDir?: string
  readonly dryRun?: boolean
  readonly undo?: boolean
}

type Listed = SeededCluster['listed']

/** Converts the etcd directory at `path`, or with `--undo` sets Quorate's files aside again. */
export async function takeOver(
  path: string,
  {
    walDir,
    dryRun = false,
    undo = false,
    ...options
  }: Readonly<Record<string, unknown>> & TakeOverFlags,
  sourceOf: (option: string) => string,
): Promise<void> {
  const { values } = valuesOf(gatherSettings(options, sourceOf))
  const from = findEtcdDirectory(resolve(path))
  const dataDir = resolve(values['data-dir'] ?? from)
  if (undo) return await undoTakeOver(dataDir)
  if (pathExists(join(dataDir, IDENTITY_FILE)))
    throw dataRefused(
      `${dataDir} has Quorate's data already: start the member on it. If etcd has run since, set that data aside with --undo`,
    )
  const data = await readEtcdDirectory(from, walDir === undefined ? {} : { walDir })
  describe(data)
  requireNotCorrupt(data, from)
  await checkTakeOver(data.store, dataDir)

  const own = data.members.get(data.log.memberId)
  const given = values['initial-cluster']
  if (given === undefined && (own === undefined || own.isLearner || own.name === '')) {
    const what = own?.isLearner ? 'is a learner' : 'was removed or has not finished joining'
    throw dataRefused(
      `${from}: this member ${what}. Take over a voter; if none is left, give --name and --initial-cluster`,
    )
  }
  const listed = listedOf([...data.members.values()], given)
  const names = listed.map((member) => member.name).filter((one) => one !== '')
  const name = values.name ?? own?.name ?? ''
  if (!names.includes(name))
    throw usageError(`--name: expected one of ${names.join(', ')}, got ${JSON.stringify(name)}`)
  const token = settingOf(values, 'initial-cluster-token')
  const owner = { clusterId: clusterIdOf(token, names), nodeId: name, protocol: 'raft' } as const
  if (dryRun) print('Nothing was written. After the take-over of this directory:')
  else
    await writeRestored(data.store, { dataDir, members: [name], owner, growing: { token, listed } })
  printSteps(listed, name, dataDir)
  warnIfNotServed(dataDir)
  const { uid } = statSync(from)
  if (process.getuid?.() === 0 && uid !== 0)
    complain(
      `the new files ${dryRun ? 'would ' : ''}belong to root; for etcd's user, run: chown -R ${uid} ${shellQuote(dataDir)}`,
    )
}

async function undoTakeOver(dataDir: string): Promise<void> {
  const aside = await setOwnFilesAside(dataDir)
  if (aside === null) print(`${dataDir} has no files of Quorate.`)
  else print(`Moved Quorate's files to ${aside}. etcd has none of the writes to Quorate.`)
}

/**
 * Rejects a member that etcd suspects of corruption, because all members would copy its data. An
 * alarm with the member id 0 does not say which member differs.
 */
function requireNotCorrupt({ alarms, log }: EtcdData, dir: string): void {
  const suspects = alarms
    .filter(({ alarm }) => alarm === AlarmType.CORRUPT)
    .map(({ memberID }) => BigInt(memberID).toString(16))
  if (!suspects.includes(log.memberId) && !suspects.includes('0')) return
  throw dataRefused(
    `${dir}: etcd's CORRUPT alarm may concern this member. Take over a voter that the alarm does not name; or start etcd, find an intact member with \`etcdctl endpoint hashkv --cluster\`, run \`etcdctl alarm disarm\`, and take over that member`,
  )
}

function describe({ store, members, alarms, log }: EtcdData): void {
  const keys = store.versions.existing
  const users = store.auth.capture().users.length
  print(`etcd's log ends at term ${log.last.term}, index ${log.last.index}`)
  print(`Revision ${store.revision}, keys: ${keys}, leases: ${store.leases.size}, users: ${users}`)
  const lines = [...members].map(([id, { name, peerURLs, isLearner }]) => {
    const role = `${isLearner ? 'learner' : 'voter'}${id === log.memberId ? ', this directory' : ''}`
    return `Member ${name === '' ? '(unstarted)' : name} at ${peerURLs.join()}: ${role}`
  })
  for (const line of lines.sort()) print(line)
  for (const { alarm, memberID } of alarms) {
    const id = BigInt(memberID).toString(16)
    complain(
      `the alarm ${alarmName(alarm)} of member ${members.get(id)?.name ?? id} is not taken over`,
    )
  }
}

/**
 * Prints the flags to start each member with. Its old flags may be stale, because etcd reads
 * `--initial-*` only at the first start.
 */
function printSteps(listed: Listed, first: string, dataDir: string): void {
  const named = listed.filter(({ name }) => name !== '')
  const flagOf = ({ peerUrls }: Listed[number]) =>
    `--initial-advertise-peer-urls ${shellQuote(peerUrls.join())}`
  for (const one of named.filter(({ name }) => name === first))
    print(`Start ${first} with ${flagOf(one)} --data-dir ${shellQuote(dataDir)}`)
  for (const one of named.filter(({ name }) => name !== first))
    print(`Start ${one.name} with ${flagOf(one)} --initial-cluster-state existing`)
  const cluster = named.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`))
  print(`Give each --initial-cluster ${shellQuote(cluster.join())}`)
  if (named.length > 1) print('Take over no other directory: it would create a second cluster.')
}

/** Returns the members of the new cluster: those of `--initial-cluster`, or all of etcd's. */
function listedOf(
  members: readonly EtcdMember[],
  given: readonly InitialMember[] | undefined,
): Listed {
  const named = (given ?? clusterOf(members)).map((member) => ({
    name: member.name,
    peerUrls: urlsOf(member),
    isLearner: members.some((one) => one.name === member.name && one.isLearner),
  }))
  const unstarted = given === undefined ? members.filter(({ name }) => name === '') : []
  return [...named, ...unstarted.map(({ peerURLs, ...rest }) => ({ ...rest, peerUrls: peerURLs }))]
}

/** Converts etcd's members, except unstarted ones, which have no name. Throws CliError. */
function clusterOf(members: readonly EtcdMember[]): InitialMember[] {
  const started = members.filter(({ name }) => name !== '')
  const text = started.flatMap(({ name, peerURLs }) => peerURLs.map((url) => `${name}=${url}`))
  const parsed = parseInitialCluster(text.sort().join())
  if ('value' in parsed && parsed.value.length === started.length) return parsed.value
  const problem = 'problem' in parsed ? parsed.problem : 'two have the same name'
  throw usageError(`etcd's members cannot be used (${problem}): give --name and --initial-cluster`)
}
