export interface StoredFile {
  readonly name: string
  readonly hex: string
  readonly size?: number
}

export const LAST_RELEASE: string
export function isBefore(version: string, other: string): boolean
export function releasesWith(name: string): string[]
export function sampleOf<T>(release: string, name: string): T
export function unpackFiles(files: readonly StoredFile[], root: string): void
