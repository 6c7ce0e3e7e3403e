/** Warns about unknown options. Rejecting them would break existing applications. */

const WARNINGS_MAX = 100

/** Warns about a call's unknown options. `shown` overrides the call's name in the warning. */
export type OptionCheck<Call> = (call: Call, options: unknown, shown?: string) => void

/** Returns a check that warns once per unknown option. `all` has each call's valid options. */
export function unknownOptions<Call extends string>(
  all: Readonly<Record<Call, readonly string[]>>,
  warn: (text: string) => void,
  isExempt: (name: string, options: object) => boolean = () => false,
): OptionCheck<Call> {
  const warned = new Set<string>()
  return (call, options, shown = call) => {
    if (options === undefined || options === null) return
    const known = all[call]
    // A method without options may be passed as a callback, as in `keys.map(rows.get)`.
    if (known.length === 0 && options.constructor?.name !== 'Object') return
    for (const name of typeof options === 'object' ? Object.keys(options) : [null]) {
      if (name !== null && (known.includes(name) || isExempt(name, options))) continue
      const what = name === null ? 'options that are not an object' : `the unknown option "${name}"`
      const text = `${shown} ignores ${what}. Valid options: ${known.join(', ') || 'none'}`
      if (warned.has(text) || warned.size === WARNINGS_MAX) continue
      warned.add(text)
      warn(text)
    }
  }
}
