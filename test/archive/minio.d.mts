export function startMinio(): Promise<{ readonly root: string; close(): void }>
