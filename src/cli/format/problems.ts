/** The problems with which `status` begins. */
import colors from 'picocolors'
import type { Problem } from '../../gen/quorate/v1/quorate.js'
import {
  isProblemKind,
  mergeProblems,
  problemsIn,
  type SharedProblem,
} from '../../replica/problems.js'
import { MemberNames, type Seen } from '../cluster-view.js'
import { escapedFor } from '../output.js'

const PAGE = 'docs/something-is-wrong.md'

export function problemsOf(one: Seen): readonly Problem[] {
  return 'status' in one ? problemsIn(one.status) : (one.diagnosed?.problems ?? [])
}

export function problemsSeen(seen: readonly Seen[]): SharedProblem[] {
  const names = new MemberNames(seen)
  return mergeProblems(
    seen.map((one) => ({
      name: 'status' in one ? names.of(one.status.name) : (one.diagnosed?.name ?? one.endpoint),
      problems: problemsOf(one),
    })),
  )
}

/** Each is followed by an empty line. */
export function printProblems(problems: readonly SharedProblem[]): void {
  const { stdout, env } = process
  const { bold, red, yellow } = colors.createColors(stdout.isTTY === true && !env.NO_COLOR)
  for (const { kind, severity, what, cause, next, seenBy } of problems) {
    const label = severity === 'critical' ? red('CRITICAL') : yellow('WARNING')
    const details = [
      ['cause', cause],
      ['next', next],
      ['seen by', seenBy.join(', ')],
      ['more', isProblemKind(kind) || kind === NO_ANSWER ? `${PAGE}#${kind}` : ''],
    ].filter(([, text]) => text !== '')
    stdout.write(`${bold(`${label}: ${escapedFor(stdout, what)}`)}\n`)
    for (const [name, text = ''] of details)
      stdout.write(`  ${`${name}:`.padEnd(9)}${escapedFor(stdout, text)}\n`)
    stdout.write('\n')
  }
}

/** The one problem that no node can report. */
const NO_ANSWER = 'no-answer'

export function noAnswer(cause: string, next: string): SharedProblem {
  const what = 'no node reports its status'
  return { kind: NO_ANSWER, severity: 'critical', what, cause, next, member: '', seenBy: [] }
}
