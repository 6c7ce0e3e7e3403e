import { expect } from 'vitest'
import { quorate } from '../../process/support/cluster.js'

/** Writes keys and certificates for four members. The default token makes them fit Raft too. */
export async function createPki(dir: string): Promise<void> {
  const names = ['--nodes', 'n1,n2,n3,n4', '--clients', 'app,admin', '--root', 'admin']
  const flags = ['--protocol', 'pbft', '--token', 'quorate-cluster', '--dir', dir]
  expect((await quorate(['pki', ...names, ...flags])).code).toBe(0)
}
