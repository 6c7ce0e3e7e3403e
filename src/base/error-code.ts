/** Extracts the code and the message of a thrown value. */

/**
 * Returns the code of a system error, such as `ENOENT`, or null. It avoids `instanceof Error`,
 * which is false for errors of Node's modules inside Jest's test context.
 */
export function systemCode(error: unknown): string | null {
  const has = typeof error === 'object' && error !== null && 'code' in error
  return has ? String(error.code) : null
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
