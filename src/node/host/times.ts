export function timeText(ms: number): string {
  return new Date(ms).toISOString().replace('.000Z', 'Z')
}
