export function startMinio(): Promise<{
  readonly root: string
  readonly port: number
  close(): void
}>
