/** Checks that each write of etcd's client happened at most once, and that each watch saw exactly those writes. */
import type { Observations, Pair } from './etcd-client.js'

/** Returns one line for each kind of violation. */
export function judgeWrites({ operations, watches, stored }: Observations): string[] {
  const last = stored.reduce((max, { revision }) => Math.max(max, revision), 0)
  const [events = [], ...others] = watches.map((all) => all.filter((one) => one.revision <= last))
  const applied = new Map<number, Pair>()
  const twice: string[] = []
  for (const event of events) {
    const first = applied.get(event.value)
    if (first === undefined) applied.set(event.value, event)
    else twice.push(`${describe(first)} and ${describe(event)}`)
  }
  const lost = operations.filter(({ value, revision }) => {
    const written = Array.isArray(value) ? value[1] : value
    return revision !== undefined && applied.get(written)?.revision !== revision
  })
  return [
    ...summary(`of ${applied.size} writes were applied again`, twice),
    ...summary('acknowledged writes have no event at their revision', lost),
    ...[events, ...others].flatMap((one, i) => summary(`errors in watch ${i}`, gaps(one, stored))),
    ...others.flatMap((other, i) => {
      const differing = other.filter((event, k) => describe(event) !== describe(events[k]))
      return summary(`events of watch ${i + 1} differ from watch 0`, differing)
    }),
  ]
}

/** A key's versions count its writes, so they show a lost or repeated event without a second watch. */
function gaps(events: readonly Pair[], stored: readonly Pair[]): string[] {
  const found: string[] = []
  const newest = new Map<string, Pair>()
  for (const [i, event] of events.entries()) {
    const before = newest.get(event.key)
    if (event.revision <= (events[i - 1]?.revision ?? 0))
      found.push(`${describe(event)} arrived after ${describe(events[i - 1])}`)
    else if (event.version !== (before?.version ?? 0) + 1)
      found.push(`${describe(event)} follows ${describe(before)}`)
    newest.set(event.key, event)
  }
  for (const pair of stored)
    if (describe(pair) !== describe(newest.get(pair.key)))
      found.push(`${describe(pair)} is stored, after ${describe(newest.get(pair.key))}`)
  return found
}

function describe(pair: Pair | undefined): string {
  if (pair === undefined) return 'no event'
  return `${pair.key}=${pair.value} (version ${pair.version}, revision ${pair.revision})`
}

function summary(what: string, cases: readonly unknown[]): string[] {
  return cases.length === 0 ? [] : [`${cases.length} ${what}, first: ${JSON.stringify(cases[0])}`]
}
