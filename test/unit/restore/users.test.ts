import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { type Genesis, newGenesis } from '../../../src/consensus/genesis.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import type { Store } from '../../../src/machine/kv/store.js'
import { restoreMember } from '../../../src/node/start/restore-member.js'
import { backupOf } from '../backup/helpers.js'
import { enabled } from '../machine/auth/helpers.js'

const KEY = 'ab'.repeat(32)

async function restore(machine: KvMachine, genesis?: Genesis) {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-restore-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const [file, dataDir] = [join(folder, 'backup.db'), join(folder, 'n1')]
  writeFileSync(file, backupOf(machine))
  const owner = { clusterId: 'new', nodeId: 'n1', protocol: 'pbft', genesis } as const
  const warnings: string[] = []
  const options = { skipHashCheck: true, warn: (text: string) => void warnings.push(text) }
  const target = { dataDir, owner, members: ['n1', 'n2', 'n3', 'n4'] }
  const { auth } = (await restoreMember(file, target, options)) as Store
  const snapshot = readFileSync(join(dataDir, 'snap', 'snap-00000000000000.snap'), 'latin1')
  return { auth, warnings, snapshot }
}

describe('a restore over PBFT', () => {
  test('keeps users and roles if the cluster file names root', async () => {
    const { auth } = await restore(enabled().machine, newGenesis(KEY))
    expect(auth.user('ann')?.roles).toEqual(['some'])
    expect(auth.role('some')).not.toBeNull()
  })

  test('installs that root, also in a store that had no users', async () => {
    const { auth, warnings } = await restore(new KvMachine(), newGenesis(KEY))
    expect([auth.enabled, auth.user(KEY)?.roles, warnings]).toEqual([true, ['root'], []])
  })

  test('keeps users and revokes root if the file enables authentication without one', async () => {
    const { auth, warnings } = await restore(enabled().machine, newGenesis(undefined, true))
    expect(auth.enabled).toBe(true)
    expect([auth.user('ann')?.roles, auth.user('root')?.roles]).toEqual([['some'], []])
    expect(warnings).toEqual([expect.stringContaining('loses the role root')])
  })

  test('enables authentication with such a file, also in a store that had no users', async () => {
    const { auth } = await restore(new KvMachine(), newGenesis(undefined, true))
    expect([auth.enabled, auth.untouched]).toEqual([true, false])
  })

  test.each([undefined, newGenesis()])(
    'rejects users if the file has no authentication',
    (genesis) =>
      expect(restore(enabled().machine, genesis)).rejects.toMatchObject({
        exitCode: 2,
        message: expect.stringContaining('--enable-auth or --root'),
      }),
  )

  test.each([undefined, newGenesis()])(
    'restores a store without users with such a file, and has the features of the file',
    async (genesis) => {
      const { auth, warnings, snapshot } = await restore(new KvMachine(), genesis)
      expect([auth.untouched, warnings]).toEqual([true, []])
      expect(snapshot.includes('confirmedBackups')).toBe(genesis !== undefined)
    },
  )
})
