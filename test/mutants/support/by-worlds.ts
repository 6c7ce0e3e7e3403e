/**
 * Searches a tree's small worlds and Twins for a planted bug. `npm run test:worlds` and `npm run test:twins` show
 * that the unchanged sources pass them.
 */
import { execFile } from 'node:child_process'
import type { Verdict } from './mutant.js'

const STATES_MAX = 2_000_000
const TWINS_SCENARIOS = 2_000

interface Explored {
  readonly states: number
  readonly found: { states: number; path: unknown[]; broken: string } | null
}

export async function byWorld(root: string, world: string): Promise<Verdict> {
  const [protocol, name] = world.split('/')
  const flags = `--protocol ${protocol} --world ${name} --states ${STATES_MAX} --json`
  const { states, found }: Explored = JSON.parse(
    await output(root, `dist/cli/main.js explore ${flags}`),
  )
  if (found === null) return { passed: false, line: `not in ${states} states of ${world}` }
  const line = `${world} after ${found.states} states, in ${found.path.length} moves: ${found.broken}`
  return { passed: true, line }
}

export async function byTwins(root: string): Promise<Verdict> {
  const printed = await output(
    root,
    `test/suites/twins/run.mjs --count ${TWINS_SCENARIOS} --jobs 1`,
  )
  const violations = /^violations: (.*)/m.exec(printed)?.[1]
  const line = `${TWINS_SCENARIOS} scenarios of Twins: ${violations ?? 'no violation'}`
  return { passed: violations !== undefined, line }
}

/** Ignores the exit code, which is 1 after a violation. */
function output(cwd: string, command: string): Promise<string> {
  return new Promise((resolve, reject) =>
    execFile(process.execPath, command.split(' '), { cwd, maxBuffer: 2 ** 26 }, (error, stdout) =>
      stdout === '' ? reject(error) : resolve(stdout),
    ),
  )
}
