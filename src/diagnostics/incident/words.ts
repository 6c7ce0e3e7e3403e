/** Times, numbers and lists in the sentences about an incident. */

export function duration(ms: number): string {
  if (ms < 950) return `${Math.max(0, Math.round(ms))} ms`
  return ms < 120_000 ? `${(ms / 1_000).toFixed(1)} s` : `${(ms / 60_000).toFixed(1)} min`
}

/** Returns the time of day in UTC, with `digits` decimal places. */
export function timeOfDay(wallMs: number, digits = 0): string {
  const part = (unitMs: number, of: number, length = 2) =>
    String(((Math.floor(wallMs / unitMs) % of) + of) % of).padStart(length, '0')
  const fraction = digits === 0 ? '' : `.${part(1, 1_000, 3).slice(0, digits)}`
  return `${part(3_600_000, 24)}:${part(60_000, 60)}:${part(1_000, 60)}${fraction}`
}

export function listed(names: readonly string[]): string {
  return names.length < 2 ? names.join() : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`
}

export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}
