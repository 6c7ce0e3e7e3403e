export function withSummary(readme: string, page: string): string
