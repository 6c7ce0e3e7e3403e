// `npm run test:upgrade -- [--all] [--protocol raft|pbft] [--only NAME] [--from VERSION [--built FOLDER]] [--list]`:
// replaces the nodes of an earlier release one by one by this build, goes back, and upgrades again.
//
// By default every case starts from the last release. Older releases run only `rolling` and the cases written for them.
//   --all     every case from every release that supports it. QUORATE_UPGRADES=all does the same
//   --from    every case from this release. `--built` names a checkout of it that is already built
//   --only    the cases whose names begin with NAME
//   --list    prints the selected runs, and runs nothing
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { AUTO_JOIN, createCluster } from '../../released/clusters.mjs'
import { archiveFlags, upgradeArchived } from './archive.mjs'
import { upgradeHealed } from './auto-join.mjs'
import { upgradeEmbedded } from './embedded.mjs'
import { MAINTAINED } from './maintenance.mjs'
import { addAfterUpgrade } from './new-members.mjs'
import { buildRelease, COMMITS } from './releases.mjs'
import { replaceDuringUpgrade } from './replacement.mjs'
import { rollingUpgrade } from './rolling.mjs'
import { STARTS } from './starts.mjs'
import { TRANSFER_OPTIONS, transferBetweenBuilds } from './state-transfer.mjs'
import { deposeStolenRoot } from './stolen-root.mjs'
import { upgradeTables } from './tables.mjs'
import { upgradeWithUsers } from './users.mjs'

const ALL = Object.keys(COMMITS)
const BOTH = ['raft', 'pbft']
const CASES = [
  { name: 'rolling', work: rollingUpgrade, versions: ALL, protocols: BOTH },
  { name: 'replacement', work: replaceDuringUpgrade, versions: ['0.1.0'], protocols: ['raft'] },
  { name: 'new-members', work: addAfterUpgrade, versions: ALL.slice(2), protocols: BOTH },
  { name: 'users', work: upgradeWithUsers, versions: ALL.slice(1), protocols: BOTH },
  { name: 'embedded', work: upgradeEmbedded, versions: ALL.slice(1), protocols: BOTH },
  { name: 'tables', work: upgradeTables, versions: ALL.slice(3), protocols: BOTH },
  {
    name: 'archive',
    work: upgradeArchived,
    versions: ALL.slice(4),
    protocols: BOTH,
    flagsOf: archiveFlags,
  },
  {
    name: 'auto-join',
    work: upgradeHealed,
    versions: ALL.slice(3),
    protocols: ['raft'],
    options: AUTO_JOIN,
  },
  {
    name: 'state-transfer',
    work: transferBetweenBuilds,
    versions: ALL.slice(5),
    protocols: ['pbft'],
    options: TRANSFER_OPTIONS,
  },
  {
    name: 'stolen-root',
    work: deposeStolenRoot,
    versions: ['0.6.0'],
    protocols: ['pbft'],
    options: { isKeyless: true, pkiFlags: ['--root', 'door'] },
  },
  ...MAINTAINED.map((setUp) => ({ ...setUp, versions: ['0.5.0'], protocols: ['pbft'] })),
  ...STARTS.map((start) => ({ ...start, versions: ALL.slice(3), protocols: ['raft'] })),
]
const ROOT = resolve(import.meta.dirname, '../../..')
/** A node that is down soon needs a snapshot of the other build. */
const FLAGS = ['--snapshot-count', '300']

const [text, flag] = [{ type: 'string' }, { type: 'boolean' }]
const { values } = parseArgs({
  options: { protocol: text, only: text, from: text, built: text, all: flag, list: flag },
})
const runs = CASES.filter(({ name }) => name.startsWith(values.only ?? ''))
  .flatMap(({ protocols, ...rest }) =>
    selectedVersions(rest).flatMap((version) =>
      protocols.map((protocol) => ({ version, protocol, ...rest })),
    ),
  )
  .filter(({ protocol }) => [undefined, protocol].includes(values.protocol))
if (runs.length === 0) {
  console.error(`upgrade: no run matches; there are ${CASES.map(({ name }) => name)} from ${ALL}`)
  process.exit(2)
}
if (values.list) {
  for (const { version, protocol, name } of runs)
    console.log(`from ${version}: ${protocol}, ${name}`)
  process.exit(0)
}
const built = new Map(values.built === undefined ? [] : [[values.from, resolve(values.built)]])
const checkouts = mkdtempSync(join(tmpdir(), 'quorate-releases-'))
let failed = 0
try {
  for (const { version, name, protocol, work, options, flagsOf } of runs) {
    if (!built.has(version)) built.set(version, buildRelease(version, checkouts))
    const before = built.get(version)
    const began = performance.now()
    const root = mkdtempSync(join(tmpdir(), 'quorate-upgrade-'))
    const flags = [...FLAGS, ...(flagsOf?.({ root, protocol }) ?? [])]
    const cluster = await createCluster(before, { protocol, root, flags, ...options })
    const faults = []
    await work(cluster, { before, now: ROOT, version }).catch((error) => faults.push(error.stack))
    await cluster.close()
    faults.push(...cluster.failures)
    const seconds = ((performance.now() - began) / 1000).toFixed(0)
    console.log(
      `${faults.length === 0 ? 'ok' : 'FAILED'} from ${version}: ${protocol}, ${name} (${seconds} s)`,
    )
    if (faults.length === 0) rmSync(root, { recursive: true })
    else {
      failed++
      for (const line of [...faults, `evidence: ${root}`]) console.log(`  ${line}`)
    }
  }
} finally {
  rmSync(checkouts, { recursive: true, force: true })
}
console.log(`upgrade: ${runs.length - failed} passed, ${failed} failed, 0 skipped`)
process.exit(failed === 0 ? 0 : 1)

/** The newest version of a case is the last release, unless the case was written for an older one. */
function selectedVersions({ name, versions }) {
  if (values.from !== undefined) return versions.filter((version) => version === values.from)
  const isAll = values.all || process.env.QUORATE_UPGRADES === 'all'
  return isAll || name === 'rolling' ? versions : versions.slice(-1)
}
