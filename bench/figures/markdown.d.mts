export function blocksOf(page: string): string[]
export function blockOf(page: string, name: string): string
export function withBlock(page: string, name: string, text: string): string
export function duration(ms: number | null): string
