import { distance } from 'fastest-levenshtein'

/** Returns the known word that is most similar to a mistyped one, or null if none is. */
export function suggest(word: string, known: readonly string[]): string | null {
  let best: string | null = null
  let least = Math.max(2, Math.floor(word.length / 3)) + 1
  for (const candidate of known) {
    const away = distance(word, candidate)
    if (away < least) {
      least = away
      best = candidate
    }
  }
  return best
}
