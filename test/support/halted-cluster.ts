/**
 * The files of a PBFT cluster that one faulty backup halted under 0.6.0, which cannot open them.
 * test/released/write.mjs does not write this sample. It was made as follows:
 *
 * 1. Four replicas of 0.6.0 ran as in docs/pbft.md, without TLS. `root` put `before` = `x`.
 * 2. While `root` wrote `k0` to `k3`, a behaviour added to the fault injection of n4 sent five pairs of
 *    Forwards. One had MALFORMED_COMMAND without a session or `enables`, signed by a listed client. The
 *    other had a valid maintenance vote.
 * 3. The first malformed request was committed at index 4, in a batch without a vote. Then each primary
 *    in turn logged the others together with votes, in a batch that no backup could decode.
 * 4. n4 was killed. After 25 s, n1 to n3 were stopped, and each failed to restart.
 *
 * The sample has the directories and keys of n1 to n3, the key of `root`, and the cluster file without
 * its endpoints. They are packed as `filesOf` in write.mjs does.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { brotliDecompressSync } from 'node:zlib'
import { onTestFinished } from 'vitest'

export const CORRECT_REPLICAS = ['n1', 'n2', 'n3']
export const MALFORMED_COMMAND = Uint8Array.of(200, 200, 200)

const SAMPLE = join(import.meta.dirname, '../released/0.6.0/pbft-malformed-batch.json.br')

/** Returns a folder with `n1` to `n3` and `pki`, which is deleted after the test. */
export function unpackHaltedCluster(): string {
  const root = mkdtempSync(join(tmpdir(), 'quorate-halted-'))
  onTestFinished(() => rmSync(root, { recursive: true, force: true }))
  const { files } = JSON.parse(brotliDecompressSync(readFileSync(SAMPLE)).toString())
  for (const { name, hex, size } of files) {
    const path = join(root, name)
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
    writeFileSync(path, hex, { encoding: 'hex', mode: 0o600 })
    truncateSync(path, size)
  }
  return root
}
