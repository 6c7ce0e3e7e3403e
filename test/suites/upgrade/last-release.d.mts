export function buildLastRelease(parent: string): string
