/** Keys in text form: `42` is a number, `["a",1]` a tuple, and `"42"` and `ada` are strings. */
import type { Key } from '../api/api.js'

const isPart = (part: unknown): boolean => typeof part === 'string' || Number.isSafeInteger(part)

export function keyOfText(text: string): Key {
  if (!/^(["[]|(0|-?[1-9]\d*)$)/.test(text)) return text
  try {
    const key = JSON.parse(text)
    return isPart(key) || (Array.isArray(key) && key.length > 0 && key.every(isPart)) ? key : text
  } catch {
    return text
  }
}

/** Quotes a string if it would parse as another key, or contains invisible characters. */
export function textOfKey(key: Key): string {
  const isPlain = typeof key === 'string' && /^[^\s\p{C}]+$/u.test(key) && keyOfText(key) === key
  return isPlain ? key : JSON.stringify(key)
}
