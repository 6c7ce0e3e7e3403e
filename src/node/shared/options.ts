/** Compares the options with which several processes open one directory. */
import { createHash } from 'node:crypto'

/** The options that may differ between processes, as they concern only one process or startup. */
const UNCOMPARED = [
  ...['dataDir', 'log', 'signal', 'machine', 'forward', 'joinToken', 'clusterState', 'firstStart'],
  ...['bootstrap', 'forceNewCluster', 'restoreFrom', 'restoreBumpRevision'],
  ...['restoreAt', 'restoreRevision', 'restoreBranch', 'acceptReplayedState'],
]

export function digestsOf(options: object): Record<string, string> {
  const digests = Object.entries(options)
    .filter(([name, value]) => value !== undefined && !UNCOMPARED.includes(name))
    .map(([name, value]) => [name, createHash('sha256').update(textOf(value)).digest('base64')])
  return Object.fromEntries(digests)
}

export function differingOptions(
  own: Readonly<Record<string, string>>,
  other: Readonly<Record<string, string>>,
): string[] {
  return Object.keys({ ...own, ...other }).filter((name) => own[name] !== other[name])
}

/** Serializes with sorted fields. The depth is limited, since unknown options may be anything. */
function textOf(value: unknown, depth = 3): string {
  // Ignore a function's source, which differs between bundlers.
  if (typeof value === 'function') return 'function'
  if (typeof value !== 'object' || value === null) return String(value)
  const fields = depth === 0 ? [] : Object.entries(value).filter(([, one]) => one !== undefined)
  return JSON.stringify(fields.map(([name, one]) => `${name}=${textOf(one, depth - 1)}`).sort())
}
