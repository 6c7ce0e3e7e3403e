/**
 * Delta debugging (Zeller and Hildebrandt, 2002): finds a smaller list that still fails by removing
 * parts.
 */

/** Returns a smaller list for which `fails` is true. `fails` may return false to stop early. */
export function ddmin<T>(all: readonly T[], fails: (some: readonly T[]) => boolean): readonly T[] {
  if (all.length === 0 || fails([])) return []
  let kept = all
  let parts = 2
  while (kept.length >= 2) {
    const without = someComplement(kept, parts, fails)
    if (without !== null) {
      kept = without
      parts = Math.max(2, parts - 1)
    } else if (parts >= kept.length) break
    else parts = Math.min(kept.length, 2 * parts)
  }
  return kept
}

function someComplement<T>(
  kept: readonly T[],
  parts: number,
  fails: (some: readonly T[]) => boolean,
): readonly T[] | null {
  for (let part = parts - 1; part >= 0; part--) {
    const from = Math.floor((part * kept.length) / parts)
    const to = Math.floor(((part + 1) * kept.length) / parts)
    const without = [...kept.slice(0, from), ...kept.slice(to)]
    if (fails(without)) return without
  }
  return null
}
