/**
 * `snapshot take-over`: makes the first member of a cluster from the directory of a stopped member of
 * etcd. The other members are listed as added, so they join without data.
 */
import { existsSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { clusterIdOf } from '../../crypto/cluster-id.js'
import type { InitialMember } from '../../node/config.js'
import { IDENTITY_FILE } from '../../node/data/data-dir.js'
import { urlsOf } from '../../node/members/known.js'
import { writeRestored } from '../../node/restore/data-dir.js'
import {
  type EtcdMember,
  findEtcdDirectory,
  readEtcdDirectory,
} from '../../node/restore/etcd-member.js'
import { dataRefused } from '../../replica/errors.js'
import { complain, usageError } from '../errors.js'
import { print } from '../output.js'
import { parseInitialCluster } from '../parse/urls.js'
import { warnIfNotServed } from '../serve-directory.js'
import { settingOf, valuesOf } from '../serve-values.js'
import { gather } from '../serve-written.js'

interface TakeOverFlags {
  readonly walDir?: string
  readonly dryRun?: boolean
}

/** `options` and `sourceOf` are the same as for `serve`. */
export async function takeOver(
  path: string,
  { walDir, dryRun = false, ...options }: Readonly<Record<string, unknown>> & TakeOverFlags,
  sourceOf: (option: string) => string,
): Promise<void> {
  const { values } = valuesOf(gather(options, sourceOf))
  const from = findEtcdDirectory(resolve(path))
  const dataDir = resolve(values['data-dir'] ?? from)
  if (!dryRun && existsSync(join(dataDir, IDENTITY_FILE)))
    throw dataRefused(`${dataDir} has Quorate's data already: start the member on it`)
  const { store, members, log } = await readEtcdDirectory(
    from,
    walDir === undefined ? {} : { walDir },
  )
  const keys = store.versions.existing
  const users = store.auth.capture().users.length
  print(`etcd's log ends at term ${log.last.term}, index ${log.last.index}`)
  print(`Revision ${store.revision}, keys: ${keys}, leases: ${store.leases.size}, users: ${users}`)
  if (dryRun) return

  const cluster = values['initial-cluster'] ?? clusterOf(members)
  const name = values.name ?? members.find(({ isOwner }) => isOwner)?.name ?? ''
  const names = cluster.map((member) => member.name)
  if (!names.includes(name))
    throw usageError(`--name: expected one of ${names.join(', ')}, got ${JSON.stringify(name)}`)
  const token = settingOf(values, 'initial-cluster-token')
  const listed = cluster.map((member) => ({
    name: member.name,
    peerUrls: urlsOf(member),
    isLearner: members.some((one) => one.name === member.name && one.isLearner),
  }))
  await writeRestored(store, {
    dataDir,
    members: [name],
    owner: { clusterId: clusterIdOf(token, names), nodeId: name, protocol: 'raft' },
    growing: { token, listed },
  })
  print(`Start ${name} with --data-dir ${dataDir}`)
  const others = listed.filter((member) => member.name !== name)
  for (const { name: other, peerUrls } of others)
    print(`Start ${other} at ${peerUrls.join()} with --initial-cluster-state existing`)
  if (others.length > 0) print('Take over no other directory: it would begin a second cluster.')
  warnIfNotServed(dataDir)
  const { uid } = statSync(from)
  if (process.getuid?.() === 0 && uid !== 0)
    complain(`the new files belong to root; for etcd's user, run: chown -R ${uid} ${dataDir}`)
}

/** Leaves out members that have never started, which have no name. Throws CliError. */
function clusterOf(members: readonly EtcdMember[]): InitialMember[] {
  const started = members.filter(({ name }) => name !== '')
  const text = started.flatMap(({ name, peerURLs }) => peerURLs.map((url) => `${name}=${url}`))
  const parsed = parseInitialCluster(text.sort().join())
  if ('value' in parsed && parsed.value.length === started.length) return parsed.value
  const problem = 'problem' in parsed ? parsed.problem : 'two have the same name'
  throw usageError(`etcd's members cannot be used (${problem}): give --name and --initial-cluster`)
}
