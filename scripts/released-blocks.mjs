// `node scripts/released-blocks.mjs`, after `tsc -b`: fails if this build breaks a code block of the last release's user
// docs. It compiles their code, parses their `quorate` commands, and validates their settings and chart values.
// test/released/write.mjs has recorded the blocks, so the check needs neither git nor a network.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { LAST_RELEASE, sampleOf } from '../test/released/samples.mjs'
import { ROOT } from './blocks/read.mjs'
import { releasedProblems } from './blocks/released.mjs'

/**
 * The deliberate breaks since the last release. `at` has the locations that this check prints, and
 * `changelog` quotes the entry that gives the upgrade step:
 *
 *     { at: ['docs/tls.md:40'], changelog: '`--old-flag` is now `--new-flag`' }
 */
const BREAKS = []

const changelog = readFileSync(join(ROOT, 'CHANGELOG.md'), 'utf8')
const [changes] = changelog.split(`\n## ${LAST_RELEASE} `)
const recording = sampleOf(LAST_RELEASE, 'blocks')
const problems = await releasedProblems(recording, BREAKS, changes)
for (const problem of problems) console.log(problem)
if (problems.length > 0)
  console.log(
    `These are pages of ${LAST_RELEASE}. List a deliberate break in scripts/released-blocks.mjs.`,
  )
console.log(
  `blocks of ${LAST_RELEASE}: ${recording.blocks.length} checked, ${problems.length} problems`,
)
process.exitCode = problems.length === 0 ? 0 : 1
