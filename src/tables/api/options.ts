/** Warns of options that tables do not know. Programs have run with them, so they are not refused. */

const ATTEMPTS = ['attempts', 'claimMs', 'timeoutMs', 'backoffMs', 'jitter', 'deadTtlMs']
const RANGE = ['equals', 'prefix', 'gt', 'gte', 'lt', 'lte']
const KNOWN = {
  openTables: ['prefix', 'onError'],
  write: ['signal', 'timeoutMs', 'once', 'onceTtlMs'],
  read: ['signal', 'timeoutMs', 'consistency'],
  watch: ['signal', 'share'],
  work: ['concurrency', ...ATTEMPTS],
  cron: ['timezone', ...ATTEMPTS],
  close: ['graceMs'],
  set: ['ttlMs'],
  update: ['ttlMs'],
  list: [...RANGE, 'after', 'limit', 'reverse'],
  count: RANGE,
  each: [...RANGE, 'reverse', 'raw', 'signal', 'timeoutMs'],
  'list of a queue': ['state', 'after', 'limit'],
  verifyIndex: ['repair', 'signal', 'timeoutMs'],
  add: ['id', 'at'],
}
const WARNINGS_MAX = 100

export type CheckOptions = (call: keyof typeof KNOWN, options: unknown) => void

/** Returns a check that warns once of each name. */
export function optionCheck(): CheckOptions {
  const warned = new Set<string>()
  return (call, options) => {
    if (options === undefined || options === null) return
    const known = KNOWN[call]
    for (const name of typeof options === 'object' ? Object.keys(options) : [null]) {
      if (name !== null && known.includes(name)) continue
      const what = name === null ? 'options that are not an object' : `the unknown option "${name}"`
      const text = `tables: ${call} ignores ${what}. It knows ${known.join(', ')}`
      if (warned.has(text) || warned.size === WARNINGS_MAX) continue
      warned.add(text)
      process.emitWarning(text, 'QuorateWarning')
    }
  }
}
