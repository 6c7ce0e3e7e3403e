// `npm run test:upgrade -- [--protocol raft|pbft] [--only NAME] [--list]`: replaces the nodes of the last release one by
// one by this build, goes back, and upgrades again.
//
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
import { forceUnfinished } from './forced.mjs'
import { upgradeFullSession } from './full-session.mjs'
import { buildLastRelease } from './last-release.mjs'
import { addAfterUpgrade } from './new-members.mjs'
import { FINISHED } from './rolling.mjs'
import { STARTS } from './starts.mjs'
import { TRANSFER_OPTIONS, transferBetweenBuilds } from './state-transfer.mjs'
import { deposeStolenRoot } from './stolen-root.mjs'
import { upgradeTables } from './tables.mjs'
import { createUnfinished, UNFINISHED } from './unfinished.mjs'
import { upgradeWithUsers } from './users.mjs'

/** By default a case runs over both protocols, on a new cluster. */
const CASES = [
  ...FINISHED,
  ...UNFINISHED,
  { name: 'new-members', work: addAfterUpgrade },
  { name: 'forced', work: forceUnfinished, protocols: ['raft'] },
  { name: 'users', work: upgradeWithUsers },
  { name: 'full-session', work: upgradeFullSession, protocols: ['pbft'] },
  { name: 'embedded', work: upgradeEmbedded },
  { name: 'tables', work: upgradeTables },
  { name: 'archive', work: upgradeArchived, flagsOf: archiveFlags },
  { name: 'auto-join', work: upgradeHealed, protocols: ['raft'], options: AUTO_JOIN },
  {
    name: 'state-transfer',
    work: transferBetweenBuilds,
    protocols: ['pbft'],
    options: TRANSFER_OPTIONS,
  },
  {
    name: 'stolen-root',
    work: deposeStolenRoot,
    protocols: ['pbft'],
    create: createUnfinished,
    options: { isKeyless: true },
  },
  ...STARTS.map((start) => ({ ...start, protocols: ['raft'] })),
]
const ROOT = resolve(import.meta.dirname, '../../..')
/** A node that is down soon needs a snapshot of the other build. */
const FLAGS = ['--snapshot-count', '300']

const text = { type: 'string' }
const { values } = parseArgs({ options: { protocol: text, only: text, list: { type: 'boolean' } } })
const runs = CASES.filter(({ name }) => name.startsWith(values.only ?? ''))
  .flatMap(({ protocols = ['raft', 'pbft'], ...rest }) =>
    protocols.map((protocol) => ({ protocol, ...rest })),
  )
  .filter(({ protocol }) => [undefined, protocol].includes(values.protocol))
if (runs.length === 0) {
  console.error(`upgrade: no run matches; there are ${CASES.map(({ name }) => name)}`)
  process.exit(2)
}
if (values.list) {
  for (const { protocol, name } of runs) console.log(`${protocol}, ${name}`)
  process.exit(0)
}
const checkouts = mkdtempSync(join(tmpdir(), 'quorate-release-'))
let failed = 0
try {
  const before = buildLastRelease(checkouts)
  for (const { name, protocol, work, create = createCluster, options, flagsOf } of runs) {
    const began = performance.now()
    const root = mkdtempSync(join(tmpdir(), 'quorate-upgrade-'))
    const flags = [...FLAGS, ...(flagsOf?.({ root, protocol }) ?? [])]
    const cluster = await create(before, { protocol, root, flags, ...options })
    const faults = []
    await work(cluster, { before, now: ROOT }).catch((error) => faults.push(error.stack))
    await cluster.close()
    faults.push(...cluster.failures)
    const seconds = ((performance.now() - began) / 1000).toFixed(0)
    console.log(`${faults.length === 0 ? 'ok' : 'FAILED'} ${protocol}, ${name} (${seconds} s)`)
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
