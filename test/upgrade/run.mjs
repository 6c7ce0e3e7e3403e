// `npm run test:upgrade -- [--protocol raft|pbft] [--only NAME] [--from VERSION [--built FOLDER]]`: replaces the nodes of
// each earlier release one by one by this build, goes back, and upgrades again.
// `--built`: a checkout of that release that is already built.
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { createCluster } from '../released/clusters.mjs'
import { upgradeEmbedded } from './embedded.mjs'
import { addAfterUpgrade } from './new-members.mjs'
import { replaceDuringUpgrade } from './replacement.mjs'
import { rollingUpgrade } from './rolling.mjs'
import { upgradeWithUsers } from './users.mjs'

const COMMITS = {
  '0.1.0': '7e933eec8527ac7537c01e7f243ae33eec7936ed',
  '0.2.0': 'd861d744cdb781110c85a2d51baefd070e2c74e8',
  '0.3.0': '93c17779fa9eedcd9a0b92dab6415472d2c5de45',
}
const ALL = Object.keys(COMMITS)
const BOTH = ['raft', 'pbft']
const CASES = [
  { name: 'rolling', work: rollingUpgrade, versions: ALL, protocols: BOTH },
  { name: 'replacement', work: replaceDuringUpgrade, versions: ['0.1.0'], protocols: ['raft'] },
  { name: 'new-members', work: addAfterUpgrade, versions: ALL.slice(2), protocols: BOTH },
  { name: 'users', work: upgradeWithUsers, versions: ALL.slice(1), protocols: BOTH },
  { name: 'embedded', work: upgradeEmbedded, versions: ALL.slice(1), protocols: BOTH },
]
const ROOT = resolve(import.meta.dirname, '../..')
/** A node that is down soon needs a snapshot of the other build. */
const FLAGS = ['--snapshot-count', '300']

const text = { type: 'string' }
const { values } = parseArgs({ options: { protocol: text, only: text, from: text, built: text } })
const runs = CASES.flatMap(({ versions, protocols, ...rest }) =>
  versions.flatMap((version) => protocols.map((protocol) => ({ version, protocol, ...rest }))),
).filter(
  ({ name, protocol, version }) =>
    [undefined, name].includes(values.only) &&
    [undefined, protocol].includes(values.protocol) &&
    [undefined, version].includes(values.from),
)
if (runs.length === 0) {
  console.error(`upgrade: no run matches; there are ${CASES.map(({ name }) => name)} from ${ALL}`)
  process.exit(2)
}
const built = new Map(values.built === undefined ? [] : [[values.from, resolve(values.built)]])
const checkouts = mkdtempSync(join(tmpdir(), 'quorate-releases-'))
let failed = 0
try {
  for (const { version, name, protocol, work } of runs) {
    if (!built.has(version)) built.set(version, buildRelease(version))
    const before = built.get(version)
    const began = performance.now()
    const root = mkdtempSync(join(tmpdir(), 'quorate-upgrade-'))
    const cluster = await createCluster(before, { protocol, root, flags: FLAGS })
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

/** Returns the folder. Throws if the repository has no history. */
function buildRelease(version) {
  console.log(`building ${version}`)
  const [commit, folder] = [COMMITS[version], join(checkouts, version)]
  mkdirSync(folder)
  const archive = spawnSync('git', ['archive', commit], { cwd: ROOT, maxBuffer: 2 ** 30 })
  if (archive.status !== 0) throw new Error(`git does not have ${commit}: ${archive.stderr}`)
  execFileSync('tar', ['-x', '-C', folder], { input: archive.stdout })
  // The `prepare` script builds it.
  const install = spawnSync('npm', ['ci', '--prefer-offline'], { cwd: folder, encoding: 'utf8' })
  if (install.status !== 0)
    throw new Error(`npm ci of ${version}: ${install.stdout}${install.stderr}`)
  return folder
}
