import type { LocalCluster } from '../../src/cli/local/cluster.js'

export const AUTO_JOIN: { readonly secret: true; readonly flags: readonly string[] }
export function formatsOf(version: string): string
export function runTables(build: string, step: 'write' | 'resume', place: string): Promise<void>
export function runIndexes(build: string, step: 'write' | 'resume', options: object): Promise<void>
export function voters(cluster: LocalCluster): Promise<string[]>
export function loseDisk(cluster: LocalCluster, name: string, build: string): Promise<string[]>
