export function programsOf(release: string): { name: string; file: string; printed: string }[]
export function outputOf(build: string, file: string): Promise<string>
