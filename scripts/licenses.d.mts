export function licensesOf(modules: readonly string[]): string
