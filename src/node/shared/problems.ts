/** The problems of a directory's node, for `db.metrics()` in each of its processes. */
import type { DirectoryConnection } from '../../client/directory.js'
import { STATUS } from '../../client/methods.js'
import { PROBLEM_KINDS, problemsIn } from '../../diagnostics/problems.js'

/** Formats problems as the `quorate_problem` series, exactly as in the node's own metrics. */
export function problemsText(problems: readonly { readonly kind: string }[]): string {
  // Include unknown kinds of problem: the process that runs the node may have a later release.
  const found = new Set(problems.map(({ kind }) => kind))
  const lines = [...new Set([...Object.keys(PROBLEM_KINDS), ...found])].map(
    (kind) => `quorate_problem{kind=${JSON.stringify(kind)}} ${Number(found.has(kind))}\n`,
  )
  return `# HELP quorate_problem Whether this node reports a problem of this kind.\n# TYPE quorate_problem gauge\n${lines.join('')}`
}

/**
 * Fetches the problem metrics from the process that runs the node. Returns no series if it does not
 * respond, since zeros would suggest good health.
 */
export async function problemsOfHolder(
  { clientOptions: { dial, endpoints } }: DirectoryConnection,
  timeoutMs: number,
): Promise<string> {
  const channel = dial(endpoints.join())
  try {
    return problemsText(problemsIn(await channel.unary(STATUS, {}, { timeoutMs })))
  } catch {
    return ''
  } finally {
    channel.close()
  }
}
