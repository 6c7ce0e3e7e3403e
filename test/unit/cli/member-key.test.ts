import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { toHex } from '../../../src/base/bytes.js'
import { unknownOutcomeError } from '../../../src/cli/commands/await-change.js'
import { replicasAt } from '../../../src/cli/commands/member-key.js'
import { ClientError } from '../../../src/client/errors.js'
import { encodeClusterFile } from '../../../src/crypto/cluster-file.js'
import { StatusResponse } from '../../../src/gen/quorate/v1/quorate.js'
import { named, signerOf } from '../../support/keys.js'
import { runHere } from './run.js'

it('a replica without its state does not count for the next change of a key', () => {
  const at = (name: string, appliedIndex: number) => {
    const status = { ...StatusResponse.decode(new Uint8Array(0)), name, appliedIndex }
    return { endpoint: `${name}:1`, status }
  }
  const seen = [at('n1', 0), at('n2', 40), at('n3', 41)]
  expect(replicasAt(seen, 40)).toEqual(['n2', 'n3'])
  expect(replicasAt(seen, null)).toEqual([])
})

it('a change of a key whose outcome is unknown exits with 4, and says to repeat the command', () => {
  expect(
    unknownOutcomeError(new ClientError('Indeterminate', 'the deadline passed')),
  ).toMatchObject({
    exitCode: 4,
    message: 'the deadline passed; repeat the command to resume',
  })
})

it.each<[string, string[], string]>([
  ['add n2', [], 'n2 is already a replica'],
  ['add alice', [], 'the name of a client'],
  ['add n/5', [], 'a name has'],
  ['add n5', ['--public-key', toHex(signerOf(20).publicKey)], 'belongs to a client'],
  ['add n5', ['--peer-urls', '10.0.0.5:2380'], '--peer-urls: expected'],
  ['add n5', ['--client-url', '10.0.0.5'], '--client-url: expected'],
  ['add n5', ['--learner'], 'does not support learners'],
  ['remove n4', [], 'at least 4 replicas'],
  ['remove n9', [], 'has no replica n9'],
])('member %s %j is refused before anybody signs', async (words, more, why) => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-member-'))
  const [file, changeFile] = [join(dir, 'cluster.json'), join(dir, 'change.json')]
  const nodes = [1, 2, 3, 4].map((n) => named(`n${n}`, signerOf(n)))
  const clients = [named('alice', signerOf(20))]
  writeFileSync(
    file,
    encodeClusterFile({ token: 't', nodes, clients, allowAnonymousClients: true }),
  )
  const added = [
    ...['--public-key', toHex(signerOf(5).publicKey)],
    ...['--peer-urls', 'http://10.0.0.5:2380', '--client-url', '10.0.0.5:2379'],
  ]
  const ran = await runHere([
    ...['member', ...words.split(' '), '--cluster-file', file, '--change-file', changeFile],
    ...(words.startsWith('add') ? added : []),
    ...more,
  ])
  const isWritten = existsSync(changeFile)
  rmSync(dir, { recursive: true })
  expect(ran).toMatchObject({ code: 2, stderr: expect.stringContaining(why) })
  expect(isWritten).toBe(false)
})
