/** Real members that share a secret, and one that has a different secret. */
import { writeFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { generateSecret } from '../../src/crypto/cluster-secret.js'
import { testCluster } from './support/cluster.js'

it('a member with a wrong cluster secret is rejected until it starts with the right one', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-secrets-'))
  const flagsOf = (name: string) => {
    const file = join(folder, name)
    writeFileSync(file, generateSecret(), { mode: 0o600 })
    return ['--cluster-secret-file', file]
  }
  const cluster = await testCluster({ flags: flagsOf('right') })
  try {
    await cluster.client.put('a', '1')
    await cluster.converged()
    await cluster.node('n3').stop('SIGKILL')
    cluster.node('n3').start({ flags: flagsOf('another') })
    const refusal = /"peer":"n3","code":"proof"/
    await cluster.until('n1 and n2 rejecting n3', async () =>
      ['n1', 'n2'].every((name) => refusal.test(cluster.node(name).log)) ? true : null,
    )
    await cluster.client.put('a', '2')
    // Its peers may reject it before it serves its status.
    const n3 = await cluster.until('the status of n3', () => cluster.statusOf('n3'))
    const n1 = await cluster.statusOf('n1')
    expect(n3?.lastIndex).toBeLessThan(n1?.lastIndex ?? 0)
    await cluster.node('n3').stop('SIGKILL')
    cluster.node('n3').start()
    await cluster.converged()
  } finally {
    await cluster.close()
    await rm(folder, { recursive: true })
  }
})
