// Gives each block to the check of its language.
import { commandProblems } from './commands.mjs'
import { codeProblems, isCode } from './compile.mjs'
import { jsonProblems, yamlProblems } from './data.mjs'

const CHECKS = {
  indented: ['of commands', commandProblems],
  sh: ['of commands', commandProblems],
  console: ['of commands', commandProblems],
  json: ['of data', jsonProblems],
  yaml: ['of data', yamlProblems],
  mermaid: ['of diagrams', () => []],
  text: ['of text', () => []],
}

/** The references copy these from the compiler's output and from the definitions of the commands. */
const isSignature = ({ page, language }) =>
  language.endsWith(' signature') && /^docs\/reference\/(api\/|cli\.md)/.test(page)

/** Returns a line for each problem, and the number of blocks of each kind. */
export async function checkBlocks(blocks) {
  const problems = codeProblems(blocks.filter(isCode))
  const counts = new Map()
  const count = (how) => counts.set(how, (counts.get(how) ?? 0) + 1)
  for (const block of blocks) {
    const report = (problem) => problems.push(`${block.page}:${block.line}: ${problem}`)
    if (isCode(block)) count('compiled')
    else if (isSignature(block)) count('generated signatures')
    else if (!Object.hasOwn(CHECKS, block.language))
      report(`nothing checks a block in "${block.language}": see scripts/blocks.mjs`)
    else {
      const [how, check] = CHECKS[block.language]
      count(how)
      if (block.prints !== undefined) report('only ts and js blocks are run')
      for (const problem of await check(block)) report(problem)
    }
  }
  return { problems, counts }
}
