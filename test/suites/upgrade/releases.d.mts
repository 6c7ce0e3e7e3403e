export function buildRelease(version: string, checkouts: string): string
