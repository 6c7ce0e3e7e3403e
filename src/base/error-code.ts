/** What a thrown value says. */

/**
 * Returns the code of a system error, such as `ENOENT`, or null. Not `instanceof Error`: Jest runs
 * tests in a context of its own, where errors of Node's modules are no instances of it.
 */
export function systemCode(error: unknown): string | null {
  const has = typeof error === 'object' && error !== null && 'code' in error
  return has ? String(error.code) : null
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
