// Records the code blocks of a release's user docs, and checks them against this build.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { quorateProblems } from './commands.mjs'
import { isCode, isRunBySuite, typeProblems } from './compile.mjs'
import { jsonProblems, yamlProblems } from './data.mjs'
import { readBlocks } from './read.mjs'

const USER_PAGE = /^README\.md$|^docs\/(?!internals\/|reference\/(api\/|cli\.md|flags\.md))/
const CHECKS = {
  indented: quorateProblems,
  sh: quorateProblems,
  console: quorateProblems,
  json: jsonProblems,
  yaml: yamlProblems,
}

/** Returns the blocks of a checkout, with everything that compiling them needs. */
export function recordBlocks(checkout) {
  const blocks = readBlocks(checkout)
    .filter((block) => USER_PAGE.test(block.page) && (isCode(block) || block.language in CHECKS))
    .map((block, _, all) => ({ ...block, isInSuite: isRunBySuite(block, all) }))
  return { context: readFileSync(join(checkout, 'scripts/blocks/context.ts'), 'utf8'), blocks }
}

/**
 * Returns a line for each break that `breaks` does not list, and for each wrong item of that list.
 * `changes` is the text of the changelog since the release.
 */
export async function releasedProblems({ context, blocks }, breaks, changes) {
  const found = typeProblems(blocks.filter(isCode), context)
  for (const block of blocks.filter((one) => !isCode(one)))
    for (const problem of await CHECKS[block.language](block))
      found.push(`${block.page}:${block.line}: ${problem}`)

  const isAt = (problem, where) => problem.startsWith(`${where}: `)
  const listed = breaks.flatMap(({ at }) => at)
  const unwrapped = changes.replace(/\s+/g, ' ')
  return [
    ...found.filter((problem) => !listed.some((where) => isAt(problem, where))),
    ...listed
      .filter((where) => !found.some((problem) => isAt(problem, where)))
      .map((where) => `${where}: is listed as a break, but works`),
    ...breaks
      .filter(({ changelog }) => !changelog || !unwrapped.includes(changelog))
      .map(({ changelog }) => `CHANGELOG.md: has no entry with "${changelog}" since the release`),
  ]
}
