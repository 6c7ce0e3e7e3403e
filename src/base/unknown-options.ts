/** Rejects unknown options. Ignoring a misspelt one, such as `once`, could apply a write twice. */

/** Throws if a call has an unknown option. `shown` overrides the call's name in the error. */
export type OptionCheck<Call> = (call: Call, options: unknown, shown?: string) => void

/**
 * Returns a check that throws the result of `errorOf`. `all` has each call's valid options. An option
 * whose value is undefined counts as absent.
 */
export function unknownOptions<Call extends string>(
  all: Readonly<Record<Call, readonly string[]>>,
  errorOf: (text: string) => Error,
  isExempt: (name: string, options: object) => boolean = () => false,
): OptionCheck<Call> {
  return (call, options, shown = call) => {
    if (options === undefined || options === null) return
    const known = all[call]
    // A method without options may be passed as a callback, as in `keys.map(rows.get)`.
    if (known.length === 0 && options.constructor?.name !== 'Object') return
    const invalid = (what: string): Error =>
      errorOf(`${shown} has ${what}. Valid options: ${known.join(', ') || 'none'}`)
    if (typeof options !== 'object') throw invalid('options that are not an object')
    for (const name of Object.keys(options)) {
      if (known.includes(name) || Reflect.get(options, name) === undefined) continue
      if (!isExempt(name, options)) throw invalid(`the unknown option "${name}"`)
    }
  }
}
